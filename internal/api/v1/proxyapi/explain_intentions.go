package proxyapi

import (
	"fmt"
	"maps"
	"net/http"
	"slices"
	"strings"

	"github.com/lictor/lictor/internal/lib/shellquote"
	"github.com/lictor/lictor/internal/mesh/intention"
	"github.com/lictor/lictor/internal/mesh/pathrules"
	"github.com/lictor/lictor/internal/mesh/proxycfg"
	"github.com/lictor/lictor/internal/model/acl"
	"github.com/lictor/lictor/internal/model/configentry"
	"github.com/lictor/lictor/internal/model/finding"
	"github.com/lictor/lictor/internal/model/tenancy"
)

// authorize is the stage of a target's intentions, with their JWT requirements.
func (x *explainer) authorize(t *TargetExplanation) (Stage, error) {
	if t.remote != nil {
		return Stage{}, nil
	}
	to := t.service
	if !x.caller.Allowed(to.Scope, acl.IntentionRead, to.Name) {
		return stageOf(x.problem(finding.ExplainIntentionsHidden, finding.Values{"target": to})), nil
	}
	entries, _, err := x.tx.IntentionsTo(x.ws, to.Scope, to.Name)
	if err != nil {
		return Stage{}, err
	}
	intentions := intention.All(entries...)
	s := x.evaluateIntentions(t, intentions)
	t.Audit = configentry.Audits(entries, to)
	if intention.Evaluate(x.Source, to, intentions, x.Intentions.DefaultAllow()).InMode(t.Audit).Audit {
		s = t.audited(s)
	}
	if t.protocol == proxycfg.TCP {
		return s, nil
	}
	if s.Result == Bad {
		s.Status, err = x.denialStatus(to, entries)
		return s, err
	}
	if intention.NameMethods(intentions) { // the routes come after the filter with the intentions
		s = deciding([]Stage{s, stageOf(x.lowerCaseMethod(atTarget, t.request))})
	}
	if intention.NamePaths(intentions) && !t.Audit {
		s = deciding([]Stage{s, stageOf(x.hiddenDotSegment(atTarget, t.request))})
	}
	return s, nil
}

// denialStatus returns 403, or 401 if the filter for JWTs rejects the request first, since no request without one is allowed.
func (x *explainer) denialStatus(to configentry.Service, entries []*configentry.Entry) (int, error) {
	isOpen := x.Intentions.DefaultAllow() || configentry.Audits(entries, to)
	if x.JWT || isOpen || intention.AllowWithoutJWT(intention.Enforced(intention.All(entries...), false)) {
		return http.StatusForbidden, nil
	}
	var names []string
	for _, e := range entries {
		names = append(names, e.JWTProviders()...)
	}
	providers, _, err := x.tx.JWTProviders(x.ws, to.Scope, names)
	forwards := func(p *configentry.JWTProvider) bool { return p.Forwarding != nil }
	if len(providers) == 0 || len(providers) > 1 && slices.ContainsFunc(slices.Collect(maps.Values(providers)), forwards) {
		return http.StatusForbidden, err
	}
	return http.StatusUnauthorized, err
}

// audited returns the stage for a call that audit mode lets through, whatever the request.
func (t *TargetExplanation) audited(s Stage) Stage {
	t.Change = s.change()
	inAuditMode := fmt.Sprintf("; %s is in audit mode", t.service)
	switch s.Result {
	case Bad:
		t.WouldDeny = true
		return passed(intention.WouldDenyPrefix + s.Finding.What)
	case Unknown:
		return passed(s.Finding.What + inAuditMode)
	}
	return passed(s.Note + inAuditMode)
}

func (x *explainer) evaluateIntentions(t *TargetExplanation, intentions []intention.Intention) Stage {
	d := intention.Evaluate(x.Source, t.service, intentions, x.Intentions.DefaultAllow())
	decision := d.Describe(x.Source, t.service)
	values := finding.Values{"decision": decision, "target": t.service}
	switch {
	case d.Allowed:
		return passed(decision)
	case d.By == nil:
		f := x.problem(finding.ExplainDeniedByDefault, values)
		f.Command = allowCommand(x.Source, t.service) // the table has no flags for a peer, or for a name with a leading hyphen
		return stageOf(f)
	case !d.ByRequest():
		source, destination := shellquote.Command(d.By.Source().String()), shellquote.Command(d.By.Destination().String())
		values["intention"] = d.By.Origin().Label(source) + " => " + destination
		values["create_command"] = allowCommand(x.Source, t.service, "-replace")
		return stageOf(x.problem(finding.ExplainDeniedByIntention, values))
	case t.protocol == proxycfg.TCP:
		return stageOf(x.problem(finding.ExplainPermissionsNeedHTTP, values))
	}
	return x.evaluateRequest(t, intentions, decision)
}

// allowCommand returns the command for an allow intention.
func allowCommand(source, destination configentry.Service, flags ...string) string {
	if source.Peer != "" {
		flags = append(flags, "-source-peer", source.Peer)
	}
	words := append([]string{"consul", "intention", "create"}, flags...)
	return shellquote.Command(append(append(words, "-allow"), shellquote.Positional(source.String(), destination.String())...)...)
}

// evaluateRequest is evaluateIntentions for an intention with request conditions, which decision describes.
func (x *explainer) evaluateRequest(t *TargetExplanation, intentions []intention.Intention, decision string) Stage {
	evaluate := func(all []intention.Intention, tokens bool) intention.RequestDecision {
		return intention.EvaluateRequest(x.Source, t.service, all, x.Intentions.DefaultAllow(), &t.request.Request,
			func(*configentry.JWTRequirement) bool { return tokens })
	}
	d, withTokens := evaluate(intentions, x.JWT), evaluate(intentions, true)
	if i, header := t.request.firstUndecided(d); header != "" {
		rule := fmt.Sprintf("rule %d of the intention %s", i+1, intentionName(d.By))
		return stageOf(x.problem(finding.ExplainHeaderUnknown, finding.Values{"rule": rule, "header": header}))
	}

	if d.Allowed || withTokens.Allowed {
		guarded := pathrules.Guarded(intention.Enforced(intentions, x.Intentions.DefaultAllow()), x.Intentions.DefaultAllow())
		final := evaluate(guarded, x.JWT || !d.Allowed)
		rule := "the intention " + intentionName(d.By)
		if _, header := t.request.firstUndecided(final); header != "" {
			return stageOf(x.problem(finding.ExplainHeaderUnknown, finding.Values{"rule": rule, "header": header}))
		}
		if !final.Allowed && !evaluate(guarded, true).Allowed {
			return stageOf(x.pathSpelling(atTarget, t.request, rule+" denies"))
		}
		if !final.Allowed { // a wider allow does not lift the JWT of an earlier one
			d = withTokens
			d.Allowed = false
		}
	}

	if withTokens.Allowed {
		t.Tokens = withTokens.Tokens
	}
	if d.Permission >= 0 {
		decision += ": " + describeRule(d)
	} else if len(d.By.Permissions) > 0 {
		decision += ": no rule matches the request"
	}
	switch {
	case d.Allowed:
		return passed(decision)
	case withTokens.Allowed:
		return stageOf(x.missingJWT(finding.ExplainJWTMissing, t.request, decision, withTokens.Tokens...))
	}
	f := x.problem(finding.ExplainRequestDenied, finding.Values{
		"decision": decision, "intention": intentionName(d.By), "method": t.request.Method, "path": t.request.Path,
	})
	if d.By.SourceName == tenancy.Wildcard || d.By.DestinationName == tenancy.Wildcard {
		f.Remedy = "the rules of the intention " + intentionName(d.By) + " also apply to other services, so a change affects their calls too"
	}
	return stageOf(f)
}

// firstUndecided returns the first permission up to the deciding one that depends on a header with an unknown value, and that header.
func (r *request) firstUndecided(d intention.RequestDecision) (index int, header string) {
	for i, p := range d.By.Permissions {
		if header := r.undecidedPermission(p.HTTP); header != "" {
			return i, header
		}
		if i == d.Permission {
			break
		}
	}
	return 0, ""
}

func intentionName(i *intention.Intention) string {
	return i.Origin().Label(i.Source().String()) + " => " + i.Destination().String()
}

// missingJWT returns the finding with a code for a request that needs tokens, unless its Authorization header may have one.
func (x *explainer) missingJWT(code finding.Code, r request, decision string, tokens ...configentry.JWTRequirement) *finding.Finding {
	if r.Header["authorization"] != "" {
		code = finding.ExplainJWTUnverified
	}
	return x.problem(code, finding.Values{"decision": decision, "requirement": tokensText(tokens)})
}

// tokensText describes the required tokens.
func tokensText(all []configentry.JWTRequirement) string {
	var parts []string
	for _, r := range all {
		var providers []string
		for _, p := range r.Providers {
			text := "from " + p.Name
			if p.Name == "*" {
				text = "from any jwt-provider"
			}
			for _, c := range p.VerifyClaims {
				text += fmt.Sprintf(" with %s = %q", strings.Join(c.Path, "."), c.Value)
			}
			providers = append(providers, text)
		}
		parts = append(parts, strings.Join(providers, " or "))
	}
	return strings.Join(parts, ", and one ")
}

// describeRule names the permission that decided d by its number, counted from 1, and by its conditions.
func describeRule(d intention.RequestDecision) string {
	p := &d.By.Permissions[d.Permission]
	verb := "denies"
	if p.Action == configentry.Allow {
		verb = "allows"
	}
	return fmt.Sprintf("rule %d (%s) %s the request", d.Permission+1, strings.Join(conditions(p), ", "), verb)
}

// conditions summarizes what p matches. It leaves out the values of headers, which can be long or secret.
func conditions(p *configentry.Permission) (all []string) {
	if h := p.HTTP; h != nil {
		if len(h.Methods) > 0 {
			all = append(all, strings.Join(h.Methods, " or "))
		}
		switch {
		case h.PathExact != "":
			all = append(all, "path "+h.PathExact)
		case h.PathPrefix != "":
			all = append(all, "prefix "+h.PathPrefix)
		case h.PathRegex != "":
			all = append(all, "regex "+h.PathRegex)
		}
		for _, header := range h.Header {
			all = append(all, "header "+header.Name)
		}
	}
	if p.JWT != nil {
		all = append(all, "JWT")
	}
	return all
}
