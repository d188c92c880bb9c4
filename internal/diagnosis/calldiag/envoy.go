package calldiag

import (
	"slices"

	"github.com/lictor/lictor/internal/mesh/callstats"
	"github.com/lictor/lictor/internal/mesh/intention"
	"github.com/lictor/lictor/internal/mesh/proxysupport"
	"github.com/lictor/lictor/internal/model/configentry"
	"github.com/lictor/lictor/internal/model/finding"
	"github.com/lictor/lictor/internal/model/tenancy"
)

// settingCodes are the ignored settings that count as problems, and so for exit codes and alerts. All others are Advice.
var settingCodes = map[string]finding.Code{
	proxysupport.Routes:     finding.RoutesNeedEnvoy,
	proxysupport.SlowStart:  finding.SlowStartNeedsEnvoy,
	proxysupport.RateLimits: finding.RateLimitsNeedEnvoy,
}

// envoyCodes returns the settingCodes for what the built-in proxy ignores in some entries, which may be nil.
func envoyCodes(entries ...*configentry.Entry) (codes []finding.Code) {
	for _, e := range entries {
		for _, path := range proxysupport.NeedingEnvoy(proxysupport.OfEntry(e)) {
			if code := settingCodes[path]; code != "" {
				codes = append(codes, code)
			}
		}
	}
	return codes
}

// settingsThatNeedEnvoy finds the config entries of the service that its own proxies, or those of its callers, cannot apply.
func settingsThatNeedEnvoy(c *calls) (found []*problem) {
	add := func(code finding.Code, source, runs configentry.Service) {
		all := c.Service(runs).Sidecars
		builtIn := slices.DeleteFunc(slices.Clone(all), func(p *Proxy) bool { return p.Status.Proxy != callstats.BuiltInProxy })
		if len(builtIn) == 0 {
			return
		}
		tasks, ids := c.describe(builtIn)
		p := c.callerProblem(source, code, finding.Values{"runs": runs, "tasks": tasks})
		p.Instances = ids
		if source.Name == tenancy.Wildcard { // other intentions may allow a source
			p.Source, p.Key = configentry.Service{}, source.String()
		} else {
			p.Blocks = p.Severity == finding.Error && len(builtIn) == len(all)
		}
		found = append(found, p)
	}

	for _, code := range envoyCodes(c.service.Router, c.service.Resolver) {
		for _, source := range sources(c.callers) {
			add(code, source, source)
		}
	}
	for _, code := range envoyCodes(c.service.Defaults) {
		add(code, configentry.Service{}, c.to)
	}
	code := finding.IntentionNeedsEnvoy
	if c.service.Audit {
		code = finding.AuditedIntentionNeedsEnvoy
	}
	for _, source := range c.sourcesWithL7Conditions() {
		add(code, source, c.to)
	}
	return found
}

// sourcesWithL7Conditions returns the sources whose intention decides by request, unless another one takes precedence.
func (c *calls) sourcesWithL7Conditions() (found []configentry.Service) {
	for n := range c.service.Intentions {
		i := &c.service.Intentions[n]
		if !i.ByRequest() {
			continue
		}
		source := i.Source().Folded()
		if source.Peer != "" { // as in the reports of proxies
			source.Partition = i.Destination().Partition
		}
		if source.Name != tenancy.Wildcard {
			if by := intention.Evaluate(source, c.to, c.service.Intentions, false).By; by != nil && !by.ByRequest() {
				continue
			}
		}
		if !slices.Contains(found, source) {
			found = append(found, source)
		}
	}
	return found
}
