//go:build ci || release

package diagnosis

import (
	"slices"
	"strings"

	"github.com/lictor/lictor/internal/agent/routes/routestest"
	"github.com/lictor/lictor/internal/model/finding"
)

// checkReaders compares the errors about calls in the overview, on the map, on a random page and in a random explanation.
func (o *oracle) checkReaders(r *reading) {
	folded, unfolded := read[findings](o.admin(), mapPath), read[findings](o.admin(), unfoldedPath)
	o.checkHas(readersAgree, mapPath, folded, r.overview, byTexts)
	o.checkHas(readersAgree, mapPath, folded.withEffects(), r.overview.withEffects(), byCode)
	o.checkHas(readersAgree, unfoldedPath, unfolded.withEffects(), r.overview.effects(), bySince)
	o.checkHas(readersAgree, overviewPath, r.overview.withEffects(), folded.withEffects(), byCode)
	o.checkHas(readersAgree, overviewPath, r.overview.withEffects(), unfolded, byCalls)

	name := pick(o.sampler, o.services).name
	page := o.admin().problems(pagePath(name))
	ofService := unfolded.where(func(f finding.Finding) bool { return f.Name == name || f.Source.Name == name })
	o.checkHas(readersAgree, pagePath(name), page, ofService, byTexts)
	o.checkHas(readersAgree, unfoldedPath, unfolded, page, byTexts)

	calls := o.meshFlows(func(*flow) bool { return true })
	if len(calls) == 0 {
		return
	}
	call := pick(o.sampler, calls)
	explained := read[explanation](o.admin(), explainPath(call))
	ofCall := unfolded.about(call.to).where(func(f finding.Finding) bool { return f.Source.Name == "" || f.Source.Name == call.from })
	if explained.denies() {
		ofCall = ofCall.where(func(f finding.Finding) bool { return f.Cause != "denied" })
	}
	o.checkHas(readersAgree, explainPath(call), explained.Problems.withEffects(), ofCall, byCalls)
	o.checkHas(readersAgree, mapPath, slices.Concat(folded, unfolded), explained.Problems, byTexts)
}

// checkHas checks that a response has all errors about calls that another reader has got.
func (o *oracle) checkHas(p property, path string, response, other findings, key func(finding.Finding) string) {
	o.t.Helper()
	if missing := other.callErrors().without(response, key); len(missing) > 0 {
		o.violate(p, "GET %s lacks what another reader has:%v\nit has:%v", path, missing, response)
	}
}

// afterCopy compares a follower with the leader, at the instant at which its copy has no lag.
func (o *oracle) afterCopy(follower *server) {
	if o.sampler.IntN(4) > 0 {
		return
	}
	got, want := read[findings](reader{follower, routestest.Management}, unfoldedPath), read[findings](o.admin(), unfoldedPath)
	o.checkHas(followersAgree, unfoldedPath+" of a follower", got, want, byTexts)
	o.checkHas(followersAgree, unfoldedPath+" of the leader", want, got, byTexts)
}

// checkGauges accepts the overview of this round and that of the last, since one of the two has looked at calls.
func (o *oracle) checkGauges(r *reading) {
	all := o.leader.API.Attention.Gauges()
	if gauges := toJSON(all.Report); gauges != toJSON(r.alarm) {
		o.violate(gaugesAgree, "the gauges of lasting errors have %s%v", gauges, r)
	}
	if o.previous == nil {
		return
	}

	gauges := all.Findings
	check := func(code finding.Code) {
		hasCode := func(f finding.Finding) bool { return f.Code == code }
		got := gauges[code][finding.Error]
		if got != len(r.overview.errors().where(hasCode)) && got != len(o.previous.overview.errors().where(hasCode)) {
			o.violate(gaugesAgree, "the gauge of %s is %d%v\nthe overview of the last round:%v", code, got, r, o.previous.overview)
		}
	}
	for code := range gauges {
		check(code)
	}
	for _, f := range r.overview {
		check(f.Code)
	}
}

// checkAlarmTexts allows the same lag as checkGauges.
func (o *oracle) checkAlarmTexts(r *reading) {
	if o.previous == nil {
		return
	}
	for _, e := range r.alarm.Errors {
		listed := slices.Concat(r.overview, o.previous.overview).errors().about(serviceOf(e))
		same := func(f finding.Finding) bool { return f.Code == e.Code && f.Headline == e.Headline && f.What == e.What }
		if !slices.ContainsFunc(listed, same) {
			o.violate(alarmAgrees, "no error has the texts of %s%v\nthe overview of the last round:%v", e.Subject, r, o.previous.overview)
		}
	}
}

// checkRestricted reads one random route with the restricted token.
func (o *oracle) checkRestricted(r *reading) {
	restricted := reader{o.leader, o.restricted}
	path := pick(o.sampler, o.paths(isReadable))
	var response string
	var listed findings
	switch path {
	case alarmPath:
		alarm := restricted.alarm()
		response = toJSON(alarm)
		for _, e := range alarm.Errors {
			if !r.alarms(serviceOf(e)) {
				o.violate(tokenSeesSubset, "its alarm is %s%v", response, r)
			}
		}
	case overviewPath:
		listed = restricted.overview()
		response = string(restricted.get(path)) // with the resolved findings
	case mapPath, unfoldedPath:
		listed = read[findings](restricted, path)
		response = toJSON(listed)
	default:
		listed = restricted.problems(path)
		response = toJSON(listed) // without the upstreams, which are in the service's registration
	}

	o.checkHas(tokenSeesSubset, overviewPath, withRaisedCauses(r.overview.withEffects(), listed), listed.withEffects(), byCalls)
	for _, s := range o.services {
		if !isReadable(s.name) && strings.Contains(response, s.name) {
			o.violate(namesStayHidden, "GET %s names %s: %s", path, s.name, response)
		}
	}
}

// withRaisedCauses adds the causes of a restricted reader that are warnings for the admin. A cause is as severe as its effects, and the
// admin can have both as effects of a service that the reader cannot see.
func withRaisedCauses(ofAdmin, restricted findings) findings {
	for _, cause := range restricted {
		warning := cause
		warning.Severity = finding.Warning
		isKnown := len(findings{warning}.without(ofAdmin, byCalls)) == 0
		unfolded := restricted.where(func(f finding.Finding) bool { return f.Origin == cause.Subject })
		if effects := slices.Concat(findings{cause}.effects(), unfolded); isKnown && len(effects.errors()) > 0 {
			ofAdmin = append(ofAdmin, cause)
		}
	}
	return ofAdmin
}

func isReadable(service string) bool { return slices.Contains(readable, service) }

func anyService(string) bool { return true }

// paths returns all that a reader of some services can request.
func (w *world) paths(mayRead func(service string) bool) []string {
	paths := []string{overviewPath, alarmPath, mapPath, unfoldedPath}
	for _, s := range w.services {
		if mayRead(s.name) {
			paths = append(paths, pagePath(s.name))
		}
	}
	for _, f := range w.meshFlows(func(f *flow) bool { return mayRead(f.from) && mayRead(f.to) }) {
		paths = append(paths, explainPath(f))
	}
	return paths
}
