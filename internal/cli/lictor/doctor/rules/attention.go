package rules

import (
	"errors"
	"slices"
	"time"

	"github.com/lictor/lictor/internal/api/v1/attentionapi"
	"github.com/lictor/lictor/internal/cli/lictor/doctor/facts"
	"github.com/lictor/lictor/internal/cli/lictor/doctor/inspect"
	"github.com/lictor/lictor/internal/model/configentry"
	"github.com/lictor/lictor/internal/model/finding"
)

const (
	// shownItems is the number of the servers' findings that are shown for most kinds.
	shownItems = 5
	// loginRetryTime is longer than a running task waits before it retries a failed login.
	loginRetryTime = 2 * time.Minute
)

// entries reports the servers' findings about config entries. They omit those about entries that the token cannot read.
func entries(r report, f *facts.Facts, p *facts.Partition) {
	for _, c := range concernsOfKind(r, f, p.Query, attentionapi.Settings) {
		concern(r, f, withAuditModes(c, p))
	}
	var filtered []string
	for _, kind := range facts.EntryKinds {
		if err := p.Entries[kind].Err(); errors.Is(err, facts.ErrFiltered) {
			filtered = append(filtered, string(kind))
		} else if err != nil {
			r.skipUnread(err, "%s", kind)
		}
	}
	switch {
	case len(filtered) > 0:
		r.skipUnread(facts.ErrFiltered, "cannot check the entries of %s", inspect.FirstItems(filtered))
	case p.Tasks.Err() != nil:
		r.skipUnread(facts.ErrFiltered, "cannot check the entries of all services")
	case r.isEmpty():
		r.ok("the servers report no problem with config entries, in any namespace")
	}
}

// attention reports the servers' findings, except those of the checks autopilot and config entries.
func attention(r report, f *facts.Facts, p *facts.Partition) {
	concerns, err := f.Partitions.Concerns[p.Query].Get()
	if err != nil {
		r.fail(err, "cannot read the servers' findings")
		return
	}

	// The problems of the whole cluster are shown under the first partition whose findings were read.
	first := slices.IndexFunc(f.Partitions.Checked, func(p *facts.Partition) bool { return f.Partitions.Concerns[p.Query].Err() == nil })
	for i := range concerns {
		c := &concerns[i]
		if c.Kind != attentionapi.Servers && c.Kind != attentionapi.Settings && (!c.Cluster || p == f.Partitions.Checked[first]) {
			concern(r, f, c)
		}
	}
	slices.SortStableFunc(r.out.Results[r.start:], byUrgency)

	// Servers omit a finding if the token cannot read its subject.
	hidden := p.Entries[configentry.KindServiceIntentions].Err()
	if p.Tasks.Err() != nil {
		hidden = facts.ErrFiltered
	}
	if hidden != nil {
		r.skipUnread(hidden, "cannot check all nodes, services and intentions")
	}
	if r.isEmpty() {
		r.ok("the servers report no further problem")
	}
	unmeasuredCalls(r, f, p)
}

func byUrgency(a, b Result) int { return finding.CompareUrgency(a.weighed(), b.weighed()) }

// concernsOfKind returns the servers' findings of a kind that has its own check. The check attention reports the error of the request.
func concernsOfKind(r report, f *facts.Facts, partition, kind string) []attentionapi.Concern {
	concerns, err := f.Partitions.Concerns[partition].Get()
	if err != nil {
		r.skipUnread(err, "cannot read the servers' findings")
	}
	return slices.DeleteFunc(slices.Clone(concerns), func(c attentionapi.Concern) bool { return c.Kind != kind })
}

// ofServers returns the result for a finding of the servers.
func (r report) ofServers(kind string, item finding.Finding) Result {
	result := r.result(item)
	result.kind = kind
	result.origin = "partition " + r.partition
	result.fromServers = true
	return result
}

func concern(r report, f *facts.Facts, c *attentionapi.Concern) {
	if c.Cluster {
		r = r.about(thisCluster)
	}
	r.out.Resolved = append(r.out.Resolved, c.Resolved...)
	for _, item := range c.Advice {
		advice := r.ofServers(c.Kind, item)
		advice.Check = facts.Check(c.Kind)
		advice.Partition = "" // a call can concern two
		r.out.Advice = append(r.out.Advice, advice)
	}
	if c.Needs != "" {
		r.skip(finding.SkippedForToken, "cannot check for problems with %s: the token lacks %s", c.Kind, c.Needs)
	}
	readFromECS := c.Kind == attentionapi.Deployments && f.ECS.Known()
	if c.Unknown != "" && !readFromECS {
		r.skip(finding.SkippedByServers, "cannot find all problems with %s: %s", c.Kind, c.Unknown)
	}

	var open []Result
	more := c.Count
	selection := f.Selection()
	for _, item := range c.Items {
		if stopped := revokedTaskStopped(f, &item); !stopped.IsZero() {
			r.out.Resolved = append(r.out.Resolved, resolvedAt(item, stopped))
			more--
		} else {
			open = append(open, weigh(r, f, selection, c, item))
		}
	}
	slices.SortStableFunc(open, byUrgency)
	if !slices.Contains([]string{attentionapi.Calls, attentionapi.Servers, attentionapi.Settings}, c.Kind) {
		open = open[:min(len(open), shownItems)]
	}
	r.out.Results = append(r.out.Results, open...)

	if more -= len(open); more > 0 {
		code := finding.MoreProblems
		if c.Kind == attentionapi.Calls {
			code = finding.MoreFailingCalls
		}
		rest := r.result(r.finding(code, values{"kind": c.Kind, "count": more}))
		rest.fromServers = true
		r.addResult(rest)
	}
}

// weigh returns the result for a finding of the servers, which counts as a warning if it should not fail a pipeline.
func weigh(r report, f *facts.Facts, selection facts.Selection, c *attentionapi.Concern, item finding.Finding) Result {
	result := r.ofServers(c.Kind, item)
	result.Check = checkOf(c.Kind, &item)
	if idle := f.Now.Sub(item.Last); item.About == finding.AboutLogin && !item.Last.IsZero() && idle > loginRetryTime {
		result.Idle = idle // the servers list it for an hour
	}
	affectsAll := c.Cluster || slices.Contains([]string{attentionapi.Servers, attentionapi.Certificates, attentionapi.Settings}, c.Kind)
	isSelected := affectsAll || selection.HasAny(servicesIn(&item)...)
	if item.Severity == finding.Error && (!isSelected || result.Idle > 0) {
		result.Level = finding.Warning
	}
	return result
}

// servicesIn returns the services at both ends of a finding and of its effects.
func servicesIn(item *finding.Finding) (found []configentry.Service) {
	add := func(subject finding.Subject, source configentry.Service) {
		found = append(found, source)
		if subject.About == finding.AboutService {
			found = append(found, subject.Service())
		}
	}
	add(item.Subject, item.Source)
	for _, effect := range item.Effects {
		add(effect.Subject, effect.Source)
	}
	return found
}

// revokedTaskStopped returns when the revoked task of a denied login has stopped, which the servers do not know. It is zero for other
// findings, and for an attempt after the stop: somebody else has the task's credentials.
func revokedTaskStopped(f *facts.Facts, item *finding.Finding) time.Time {
	task := f.Partitions.Logins[item.Name].Value()
	if item.About != finding.AboutLogin || f.Services.Revocations.Value()[task].IsZero() {
		return time.Time{}
	}
	for _, t := range f.ECS.Stopped {
		if t.ID() == task && t.Stopped().After(item.Last) {
			return t.Stopped()
		}
	}
	return time.Time{}
}

// resolvedAt returns the entry for the list of resolved problems.
func resolvedAt(item finding.Finding, end time.Time) finding.Finding {
	item.Resolved = end
	if item.Since.IsZero() || item.Since.After(item.Last) { // the leader may have found it only after the stop
		item.Since = item.Last
	}
	return item
}

// checkOf returns the check under which scripts expect a finding of the servers.
func checkOf(kind string, item *finding.Finding) facts.Check {
	switch kind {
	case attentionapi.Calls, attentionapi.Issuers, attentionapi.Controllers, attentionapi.Deployments, attentionapi.Gateways:
		return facts.Check(kind)
	case attentionapi.Settings:
		return facts.CheckEntries
	case attentionapi.Proxies:
		if item.Cause != "" {
			return facts.Check(kind)
		}
	case attentionapi.Servers:
		if !slices.Contains([]finding.Code{finding.ServerRemoved, finding.ServerDataDiffers, finding.ServerDataRepaired}, item.Code) {
			return facts.CheckAutopilot
		}
	}
	return facts.CheckAttention
}
