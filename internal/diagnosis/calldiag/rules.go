package calldiag

import (
	"maps"
	"slices"

	"github.com/lictor/lictor/internal/diagnosis/judge"
	"github.com/lictor/lictor/internal/lib/shellquote"
	"github.com/lictor/lictor/internal/mesh/callstats"
	"github.com/lictor/lictor/internal/model/catalog"
	"github.com/lictor/lictor/internal/model/configentry"
	"github.com/lictor/lictor/internal/model/finding"
)

// rule finds problems of the calls to one service.
type rule func(*calls) []*problem

var (
	// inboundRules need only the reports of the called proxies, so they apply to the calls of a load balancer too.
	inboundRules = []rule{inboundFailures, missingPaths, slowTasks}
	// rules are those for the calls of the mesh. A caller's first error hides its findings of later rules.
	rules = slices.Concat(
		[]rule{exhaustedProxies, unroutedRequests},
		inboundRules,
		[]rule{settingsThatNeedEnvoy, denials, callerFailures, risingRejections},
	)
)

func (c *calls) apply(rules []rule) (all []*problem) {
	for _, rule := range rules {
		all = append(all, rule(c)...)
	}
	return all
}

// Findings returns the problems that the reader may read, in the order of finding.Compare. Each that follows from another one is a
// finding.Consequence, so that any part of the list names its causes. finding.Group folds them.
func Findings(f *Facts) []finding.Finding {
	g := &graph{Facts: f, calls: f.callsByService(), problems: map[configentry.Service][]*problem{}}
	g.indexSuspects()
	for to, c := range g.calls {
		if !f.mayReadCalls(to) {
			continue
		}
		all := c.visible(c.apply(rules))
		g.problems[to] = slices.DeleteFunc(all, func(p *problem) bool { return p.Source.Name != "" && !f.mayRead(p.Source) })
		g.problems[to] = append(g.problems[to], c.loadBalancerProblems()...)
	}

	g.splitByUpstreams()
	for _, problems := range g.problems {
		for _, p := range problems {
			p.compareTasks()
			p.rateClientErrors()
			p.rateAsDeclared()
		}
	}
	g.findStarvedCallers()
	for to, problems := range g.problems {
		g.problems[to] = append(problems, g.calls[to].declaredProblems(problems)...)
	}
	var all []*problem
	for _, to := range sources(g.problems) {
		all = append(all, mergeLoadBalancers(g.problems[to])...)
	}
	roots := g.withoutEffects(all)
	for _, p := range roots {
		p.nameClientError()
		g.suspectRoutes(p)
		g.suspectUpstreams(p)
	}

	found := []finding.Finding{}
	for _, p := range namePlaces(roots) {
		found = append(found, p.withConsequences()...)
	}
	slices.SortStableFunc(found, finding.Compare)
	return found
}

// problem is a finding with its evidence.
type problem struct {
	finding.Finding
	calls    *calls
	failures failures // that the called proxies have reported, or the failed attempts of a caller at them

	revision, zone judge.Difference // what the affected tasks have in common
	differs        bool             // other tasks of the service are not affected

	upstreams    []configentry.Service // whose problems account for the failures
	unexplained  int64                 // failures beyond the failed calls to upstreams
	starved      []*problem            // of the caller, if only its calls fail, as those to its other upstreams do
	consequences []*problem

	counted  judge.Sample // of a finding.DeclaredFailures
	causes   []*problem   // the same: the warnings that explain it
	raisedBy *problem     // the effect for whose sake a warning has become an error
}

func (p *problem) is(causes ...callstats.Cause) bool {
	return slices.Contains(causes, callstats.Cause(p.Cause))
}

// rate lowers the severity if few calls are affected.
func (p *problem) rate(health callstats.Health) {
	if health == callstats.Degraded {
		p.Severity = finding.Warning
	}
}

// warn makes a problem and the effects that it lists warnings.
func (p *problem) warn() {
	p.Severity = finding.Warning
	for i := range p.Effects {
		p.Effects[i].Severity = finding.Warning
	}
}

// problem returns a problem of the calls of all callers.
func (c *calls) problem(code finding.Code, values finding.Values) *problem {
	all := finding.Values{"service": c.to}
	maps.Copy(all, values)
	p := &problem{Finding: finding.New(code, finding.OfService(c.to), all), calls: c}
	p.LoadBalancer = c.isFromLoadBalancer()
	return p
}

// callerProblem returns a problem of the calls of one caller.
func (c *calls) callerProblem(source configentry.Service, code finding.Code, values finding.Values) *problem {
	all := finding.Values{"source": source}
	maps.Copy(all, values)
	p := c.problem(code, all)
	p.Source = source.Folded()
	if p.Command != "" {
		p.Command = explainCommand(source, c.to)
	}
	return p
}

// explainCommand adds what a row of the table cannot express: the peers, and "--" before a name that looks like a flag.
func explainCommand(source, to configentry.Service) string {
	words := []string{"lictor", "explain"}
	if source.Peer != "" {
		words = append(words, "-source-peer", source.Peer)
	}
	if to.Peer != "" {
		words = append(words, "-destination-peer", to.Peer)
	}
	return shellquote.Command(append(words, shellquote.Positional(source.String(), to.String())...)...)
}

// likelyCause returns a problem of the called proxies with enough failures for a caller's errors without a cause, or nil. Their reports
// may lack the last quarter of the caller's minute.
func (c *calls) likelyCause(inbound []*problem, p *problem) *problem {
	if !p.is(callstats.Errors) || p.Blocks {
		return nil
	}
	failed, total := c.callers[p.Source][callstats.Errors].sum()
	for _, in := range inbound {
		if n := in.failures.failed(); n > 0 && n+total/4 >= failed {
			return in
		}
	}
	return nil
}

func (f *Facts) isTerminating(s configentry.Service) bool {
	return f.Service(s).kind() == catalog.KindTerminatingGateway
}
