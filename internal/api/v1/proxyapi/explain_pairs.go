package proxyapi

import (
	"cmp"
	"maps"
	"slices"
	"sync"

	"github.com/lictor/lictor/internal/api/proxyfeed"
	"github.com/lictor/lictor/internal/api/v1/configapi"
	"github.com/lictor/lictor/internal/cluster/state"
	"github.com/lictor/lictor/internal/mesh/intention"
	"github.com/lictor/lictor/internal/mesh/tasknames"
	"github.com/lictor/lictor/internal/model/acl"
	"github.com/lictor/lictor/internal/model/configentry"
	"github.com/lictor/lictor/internal/model/finding"
	"github.com/lictor/lictor/internal/model/observed"
	"github.com/lictor/lictor/internal/model/tenancy"
)

// pair is a caller and a called service of this cluster, with names in lower case.
type pair struct{ source, destination configentry.Service }

func (p pair) compare(o pair) int {
	return cmp.Or(p.source.Compare(o.source), p.destination.Compare(o.destination))
}

// isExact reports whether the pair is two different services of this cluster.
func (p pair) isExact() bool {
	for _, s := range []configentry.Service{p.source, p.destination} {
		if s.Peer != "" || s.Name == tenancy.Wildcard || s.Namespace == tenancy.Wildcard {
			return false
		}
	}
	return p.source != p.destination
}

// evidence is why a pair is expected to make calls.
type evidence struct {
	allowed bool // an intention names both services
	oldPath bool // it was seen to call past the mesh
}

// verdict is what the configuration does with the calls of a pair, whatever the request and the health of the instances.
type verdict struct {
	problem *finding.Finding    // nil if they arrive
	missing *missingAddress     // set if that is the problem
	behind  *finding.Finding    // with missing, the problem that the calls would have with an address
	absent  bool                // the destination has no instance
	hidden  bool                // the token cannot read enough to tell
	called  configentry.Service // the entrance that was explained
}

// isWorseThan reports whether a verdict with a problem replaces one whose calls arrive, or may arrive where they now cannot.
func (v verdict) isWorseThan(old verdict) bool {
	if old.problem == nil {
		return !old.hidden
	}
	return old.problem.Code.Definition().Unknown && !v.problem.Code.Definition().Unknown
}

// survey explains many pairs in one state.
type survey struct {
	proxies *proxyfeed.Proxies
	caller  acl.Caller
	tx      *state.Tx
	view    *proxyfeed.View
	list    *observed.List
	anyNode bool // see Explain

	reports func() (map[configentry.Service]observed.Sockets, error)
	sources map[configentry.Service]*sourceTasks
	rules   map[configentry.Service]*configapi.DestinationRules
	names   map[tenancy.Scope]*configentry.NameIndex
	callers map[observed.DirectCall][]configentry.Service // caches directCallers; the keys have no port
	// arriving has the routes that lead to instances, each with the result of destinationPort. Problems are not cached, since they name
	// their source.
	arriving map[routeKey]int
}

// routeKey has all that decides where a call goes once it has reached its sidecar.
type routeKey struct {
	from                  tenancy.Scope
	to                    configentry.Service
	protocol, gatewayMode string
}

func (a *API) newSurvey(caller acl.Caller, tx *state.Tx, list *observed.List) (*survey, error) {
	view, err := a.Proxies.NewView(caller, tx, nil)
	s := a.surveyOf(caller, tx, view, func() ([]observed.Sockets, error) { return list.Sockets, nil })
	s.list = list
	return s, err
}

// surveyOf returns a survey without a list of calls. It reads the sockets at most once.
func (a *API) surveyOf(caller acl.Caller, tx *state.Tx, view *proxyfeed.View, sockets func() ([]observed.Sockets, error)) *survey {
	return &survey{
		proxies: a.Proxies, caller: caller, tx: tx, view: view,
		sources: map[configentry.Service]*sourceTasks{}, rules: map[configentry.Service]*configapi.DestinationRules{},
		names: map[tenancy.Scope]*configentry.NameIndex{}, arriving: map[routeKey]int{},
		reports: sync.OnceValues(func() (map[configentry.Service]observed.Sockets, error) {
			list, err := sockets()
			byService := map[configentry.Service]observed.Sockets{}
			for _, report := range list {
				byService[report.Service] = report
			}
			return byService, err
		}),
	}
}

// allowedPairs returns the pairs that an intention allows by name, at least for some requests. A wildcard, the default policy and
// audit mode allow many pairs that never call.
func (s *survey) allowedPairs() (map[pair]evidence, error) {
	entries, err := s.tx.AllIntentions(nil)
	pairs := map[pair]evidence{}
	for _, i := range intention.All(entries...) {
		p := pair{i.Source().Folded(), i.Destination().Folded()}
		rules := configentry.Source{Action: i.Action, Permissions: i.Permissions}
		if p.isExact() && rules.AllowsSome() {
			pairs[p] = evidence{allowed: true}
		}
	}
	return pairs, err
}

// expectedPairs returns allowedPairs, and the observed pairs that the intentions still let through.
func (s *survey) expectedPairs() (map[pair]evidence, error) {
	pairs, err := s.allowedPairs()
	if err != nil {
		return nil, err
	}
	seen, err := s.oldPathPairs()
	if err != nil {
		return nil, err
	}
	for _, c := range s.list.Calls {
		if p := (pair{c.Source, c.Destination}); !seen[p].oldPath {
			seen[p] = evidence{}
		}
	}
	for p, e := range seen {
		if !p.isExact() {
			continue
		}
		e.allowed = pairs[p].allowed
		if wanted, err := s.isWanted(p); err != nil {
			return nil, err
		} else if wanted {
			pairs[p] = e
		}
	}
	return pairs, nil
}

// directUses returns the services of the name table that a report has seen called past the mesh.
func (s *survey) directUses(report *observed.Sockets) (map[configentry.Service]observed.DirectUse, error) {
	names, err := s.namesOf(report.Service.Scope)
	calledPorts := func(service configentry.Service) []int {
		sidecars, readErr := s.tx.ConnectInstances(nil, service.Scope, service.Name)
		err = cmp.Or(err, readErr)
		var called tasknames.Caller
		for _, i := range sidecars {
			task := tasknames.NewTask(i.Scope, &i.Proxy)
			task.ServicePort, readErr = s.tx.ServicePort(i)
			err = cmp.Or(err, readErr)
			called.Tasks = append(called.Tasks, task)
		}
		return called.CalledPorts()
	}
	uses := report.Uses(report.CalledNames(names), calledPorts)
	return uses, err
}

// oldPathPairs returns the pairs that were seen to call past the mesh, at a port that the name table has.
func (s *survey) oldPathPairs() (pairs map[pair]evidence, err error) {
	pairs = map[pair]evidence{}
	for _, report := range s.list.Sockets {
		uses, readErr := s.directUses(&report)
		err = cmp.Or(err, readErr)
		for to, use := range uses {
			if use.Listed {
				pairs[pair{report.Service, to}] = evidence{oldPath: true}
			}
		}
	}
	return pairs, err
}

// nameTable returns the proxy-defaults of a partition, never nil.
func (s *survey) nameTable(partition string) (*configentry.ProxyDefaults, error) {
	e, err := s.view.Entry(configentry.KindProxyDefaults, tenancy.Scope{Partition: partition}.PartitionRoot(), configentry.GlobalName)
	return cmp.Or(e.ProxyDefaults, &configentry.ProxyDefaults{}), err
}

// namesOf returns the name table for the callers in a scope, never nil.
func (s *survey) namesOf(scope tenancy.Scope) (*configentry.NameIndex, error) {
	if names := s.names[scope]; names != nil {
		return names, nil
	}
	table, err := s.nameTable(scope.Partition)
	s.names[scope] = table.IndexNames(scope)
	return s.names[scope], err
}

// isWanted reports whether the intentions let the calls of a pair through. One that denies it by name also counts in audit mode.
func (s *survey) isWanted(p pair) (bool, error) {
	rules, err := s.rulesOf(p.destination)
	if err != nil {
		return false, err
	}
	d := rules.Decide(p.source)
	deniedByName := d.By != nil && d.By.Source().Folded() == p.source
	return d.Allowed || d.ByRequest() || rules.Audit && !deniedByName, nil
}

func (s *survey) rulesOf(to configentry.Service) (rules *configapi.DestinationRules, err error) {
	if s.rules[to] == nil {
		s.rules[to], err = s.proxies.Intentions.RulesOf(s.tx, to)
	}
	return s.rules[to], err
}

// entrances returns a service, and those whose routes lead to it. Intentions and observed calls have the service that is reached, which
// need not be the one that is called.
func (s *survey) entrances(to configentry.Service) ([]configentry.Service, error) {
	all := []configentry.Service{to}
	for i := 0; i < len(all); i++ {
		found, err := s.tx.ChainedTo(all[i])
		if err != nil {
			return nil, err
		}
		all = append(all, slices.DeleteFunc(found, func(other configentry.Service) bool { return slices.Contains(all, other) })...)
	}
	return all, nil
}

// judge returns the verdict for the entrance at which the source has an address, or comes closest to one.
func (s *survey) judge(p pair) (verdict, error) {
	source, err := s.source(p.source)
	if err != nil || source.addressing == withoutSidecar {
		return verdict{}, err
	}
	entrances, err := s.entrances(p.destination)
	if err != nil {
		return verdict{}, err
	}
	called := p.destination
	for _, to := range entrances {
		missing := source.findMissing(to)
		if missing == nil {
			called = to
			break
		}
		if missing.code != finding.ExplainNoAddress && len(source.Entries(called)) == 0 {
			called = to
		}
	}

	return s.judgeEntrance(p, called)
}

// judgeEntrance returns the verdict for the calls of a pair that are addressed to called. The source has been read.
func (s *survey) judgeEntrance(p pair, called configentry.Service) (verdict, error) {
	source := s.sources[p.source]
	if !s.mayReadPair(p) || !s.view.MayRead(called) || source.addressing == hiddenTasks {
		return verdict{hidden: source.addressing != unknownAddress}, nil
	}
	x := s.explainer(pair{p.source, called})
	v, port, err := s.judgeRoute(x)
	v.called = called
	v.missing = source.findMissing(called)
	if v.missing != nil {
		v.missing.target = tasknames.Target{Service: called, Port: port}
		v.behind = v.problem
		v.problem = v.missing.problem(x.Explain)
	}
	return v, err
}

func (s *survey) mayReadPair(p pair) bool {
	to := p.destination
	return s.view.MayRead(p.source) && s.view.MayRead(to) && s.caller.Allowed(to.Scope, acl.IntentionRead, to.Name)
}

func (s *survey) explainer(p pair) *explainer {
	return &explainer{
		Proxies: s.proxies, tx: s.tx, caller: s.caller, view: s.view, survey: s,
		Explain: &Explain{Source: p.source, Destination: p.destination, Request: configentry.Request{Path: "/"}, anyNode: s.anyNode},
	}
}

func (s *survey) source(service configentry.Service) (*sourceTasks, error) {
	if s.sources[service] == nil {
		source, err := s.explainer(pair{source: service}).readSource()
		if err != nil {
			return nil, err
		}
		s.sources[service] = source
	}
	return s.sources[service], nil
}

// judgeRoute returns the verdict for a call that has reached its sidecar, and the result of destinationPort.
func (s *survey) judgeRoute(x *explainer) (v verdict, port int, err error) {
	u, err := x.upstream()
	if err != nil {
		return v, 0, err
	}
	key := routeKey{from: x.Source.Scope, to: x.Destination, gatewayMode: u.MeshGateway.Mode}
	key.protocol, _ = u.Config["protocol"].(string)
	if port, arrives := s.arriving[key]; arrives {
		return v, port, nil
	}

	if v, err = x.routeVerdict(); err != nil {
		return v, 0, err
	}
	port, err = x.destinationPort()
	if err == nil && v.problem == nil {
		s.arriving[key] = port
	}
	return v, port, err
}

// routeVerdict leaves out the stages that depend on the request or on health. The plan has its own list of denied calls.
func (x *explainer) routeVerdict() (verdict, error) {
	if err := x.start(); err != nil {
		return verdict{}, err
	}
	if _, err := x.followRoutes(); err != nil {
		return verdict{}, err
	}
	targets, err := x.selectTargets()
	if targets.Finding != nil && targets.Finding.Code == finding.ExplainNoInstance {
		return verdict{problem: targets.Finding, absent: true}, err
	}
	if err != nil {
		return verdict{}, err
	}
	between, err := forEachTarget((*explainer).passGateways)(x)
	if between.Result == Bad {
		return verdict{problem: between.Finding}, err
	}
	return verdict{}, err
}

// remedies returns the change for each failing pair. The pairs of a source without an address share one, since it has one name_ports.
// No address is advised for calls that would fail with it, since they may work on their old path.
func (s *survey) remedies(failing map[pair]verdict) (remedies map[pair]string, err error) {
	targets := map[configentry.Service][]tasknames.Target{}
	for _, p := range slices.SortedFunc(maps.Keys(failing), pair.compare) {
		if v := failing[p]; v.lacksOnlyAddress() && !slices.Contains(targets[p.source], v.missing.target) {
			targets[p.source] = append(targets[p.source], v.missing.target)
		}
	}
	advice := map[configentry.Service]string{}
	for service, all := range targets {
		if _, advice[service], err = s.adviseAddress(s.sources[service], all); err != nil {
			return nil, err
		}
	}

	remedies = map[pair]string{}
	for p, v := range failing {
		remedies[p] = cmp.Or(v.behind, v.problem).Remedy
		if v.lacksOnlyAddress() {
			remedies[p] = advice[p.source]
		}
	}
	return remedies, nil
}

func (v verdict) lacksOnlyAddress() bool { return v.missing != nil && v.behind == nil }
