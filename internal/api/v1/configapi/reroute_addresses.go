package configapi

import (
	"cmp"
	"fmt"
	"maps"
	"slices"

	"github.com/lictor/lictor/internal/api/operation"
	"github.com/lictor/lictor/internal/cluster/state"
	"github.com/lictor/lictor/internal/mesh/callstats"
	"github.com/lictor/lictor/internal/mesh/proxycfg"
	"github.com/lictor/lictor/internal/mesh/tasknames"
	"github.com/lictor/lictor/internal/model/acl"
	"github.com/lictor/lictor/internal/model/catalog"
	"github.com/lictor/lictor/internal/model/configentry"
	"github.com/lictor/lictor/internal/model/observed"
	"github.com/lictor/lictor/internal/model/tenancy"
)

// address is what an application calls: a host name with its port, or an upstream. It stays the same while a change of the name table
// or of routes leads it to another service.
type address struct {
	label     string
	entry     configentry.Name // before the change; zero for an upstream
	old, next catalog.Upstream
	repointed bool // the name table gives it another service or port
	op        int  // the responsible operation
}

// addressPlan finds the addresses that lead to a service which denies their callers after a change.
type addressPlan struct {
	*rerouter
	caller acl.Caller
	calls  map[configentry.Service][]observed.Call // by destination

	tables map[string]int              // the operation for each partition whose proxy-defaults change
	routed map[configentry.Service]int // the operation for each service whose routes may lead elsewhere
	names  map[tenancy.Scope][]address // caches changedNames

	effects     map[int]*namePlan // by operation
	deniedCalls []configentry.DeniedCall
}

// addressDenials returns the warnings of an addressPlan, and the observed calls that they are about.
func (r *rerouter) addressDenials(caller acl.Caller, run DryRun) (all []configentry.TxnMessage, denied []configentry.DeniedCall) {
	p := &addressPlan{
		rerouter: r, caller: caller, calls: map[configentry.Service][]observed.Call{},
		tables: map[string]int{}, routed: map[configentry.Service]int{}, names: map[tenancy.Scope][]address{}, effects: map[int]*namePlan{},
	}
	for op, e := range run.Entries {
		p.addOperation(op, e)
	}
	if len(p.tables) == 0 && len(p.routed) == 0 {
		return nil, nil
	}

	for _, c := range run.Observed.Calls {
		p.calls[c.Destination] = append(p.calls[c.Destination], c)
	}
	for _, source := range r.callers(nil) {
		for _, a := range p.changedAddresses(source) {
			p.follow(source.Service, a)
		}
	}
	for _, op := range slices.Sorted(maps.Keys(p.effects)) {
		all = append(all, p.effects[op].messages(op)...)
	}
	return all, p.deniedCalls
}

func (p *addressPlan) addOperation(op int, e EntryName) {
	if e.Kind == configentry.KindProxyDefaults {
		p.tables[e.Service.Partition] = op
	}
	if !slices.Contains(configentry.ChainKinds, e.Kind) {
		return
	}
	for _, s := range p.chainedTo(e.Service.Folded()) {
		anyProxy := sidecar{Service: catalog.Service{Scope: s.Scope}}
		old := p.reached(p.before, anyProxy, upstreamTo(s, ""))
		next := p.reached(p.after, anyProxy, upstreamTo(s, ""))
		if len(old) > 1 || !slices.Equal(old, next) { // Most routes only set timeouts, retries or subsets.
			p.routed[s] = op
		}
	}
}

func upstreamTo(s configentry.Service, port string) catalog.Upstream {
	return catalog.Upstream{
		DestinationName: s.Name, DestinationNamespace: s.Namespace, DestinationPartition: s.Partition, DestinationPort: port,
	}
}

// reached returns the distinct services that get the calls of an upstream without a failover. Routes do not apply to a named port.
func (p *addressPlan) reached(tx *state.Tx, s sidecar, u catalog.Upstream) []configentry.Service {
	if u.DestinationPort != "" {
		return []configentry.Service{proxycfg.Destination(&u, s.Scope).Folded()}
	}
	all, _ := p.targets(tx, s, u)
	slices.SortFunc(all, configentry.Service.Compare)
	return slices.Compact(all)
}

// changedAddresses returns the addresses of a source that may lead elsewhere after the change.
func (p *addressPlan) changedAddresses(source *tasknames.Caller) (all []address) {
	for _, a := range p.changedNames(source.Service.Scope) {
		if slices.ContainsFunc(source.Tasks, func(t tasknames.Task) bool { return t.Use(&a.entry) == proxycfg.ToMesh }) {
			all = append(all, a)
		}
	}
	seen := map[configentry.Service]bool{}
	for _, task := range source.Tasks {
		for _, u := range task.Upstreams {
			to := proxycfg.Destination(&u, source.Service.Scope).Folded()
			op, routed := p.routed[to]
			followsRoutes := u.DestinationType != "prepared_query" && u.DestinationPort == ""
			if routed && followsRoutes && !seen[to] {
				seen[to] = true
				all = append(all, address{label: "the upstream " + to.String(), old: u, next: u, op: op})
			}
		}
	}
	return all
}

// changedNames returns the names that the callers in a scope keep, with another service or other routes.
func (p *addressPlan) changedNames(scope tenancy.Scope) []address {
	all, cached := p.names[scope]
	if cached {
		return all
	}
	task := &proxycfg.NameTask{Service: configentry.Service{Scope: scope}}
	after := byHostname(p.nameTable(p.after, scope.Partition), task)
	for host, entries := range byHostname(p.nameTable(p.before, scope.Partition), task) {
		for _, old := range entries {
			i := slices.IndexFunc(after[host], func(n configentry.Name) bool { return n.Port == old.Port })
			if i < 0 {
				continue
			}
			next := after[host][i]
			op, routed := p.routed[old.Destination("")]
			repointed := !sameRoute(old, next)
			if repointed {
				op = p.tables[scope.Partition]
			}
			if repointed || routed {
				all = append(all, address{
					label: fmt.Sprintf("%s:%d", host, old.Port), entry: old, repointed: repointed, op: op,
					old: upstreamTo(old.Destination(""), old.ServicePort), next: upstreamTo(next.Destination(""), next.ServicePort),
				})
			}
		}
	}
	p.names[scope] = all
	return all
}

// follow checks each service that takes calls of an address from another one.
func (p *addressPlan) follow(source configentry.Service, a address) {
	for _, s := range p.sidecarsOf(source) {
		old := p.reached(p.before, s, a.old)
		next := p.reached(p.after, s, a.next)
		checked := next
		if !a.repointed && len(next) > 1 {
			// A route with conditions is often meant for other callers, so it only appears in the list of denied calls. The built-in
			// proxy uses no such route.
			unconditional := p.reached(p.after, sidecar{s.Service, callstats.BuiltInProxy}, a.next)
			checked = slices.DeleteFunc(unconditional, func(to configentry.Service) bool { return !slices.Contains(next, to) })
		}
		for _, was := range old {
			for _, to := range checked {
				if !slices.Contains(old, to) || !slices.Contains(next, was) {
					p.check(observed.Call{Source: source, Destination: was}, a, to)
				}
			}
		}
	}
}

// check adds a warning if a service denies the calls that an address takes to it from call.Destination.
func (p *addressPlan) check(call observed.Call, a address, to configentry.Service) {
	source, was := call.Source, call.Destination
	if !p.caller.Allowed(was.Scope, acl.IntentionRead, was.Name) || !p.caller.Allowed(to.Scope, acl.IntentionRead, to.Name) {
		p.add(source, a, nameEffect{
			what:   a.label + " would lead to a service that may deny its callers",
			remedy: "the token needs to read the intentions of both services to check that",
		})
		return
	}

	i := slices.IndexFunc(p.calls[was], func(c observed.Call) bool { return c.Source == source })
	if i >= 0 {
		call = p.calls[was][i]
		p.compareProtocols(call, a, to)
	}
	denied, changed := p.deniedAt(&call, to)
	if !changed || denied.Partly && !a.repointed {
		return
	}

	effect := nameEffect{what: fmt.Sprintf("%s would lead to %s, which denies calls that %s allows", a.label, to, was)}
	if denied.Partly {
		effect.what = fmt.Sprintf("%s would lead to %s, which may deny requests that %s allows", a.label, to, was)
	}
	by := p.rulesOf(p.before, was).Decide(source).By
	allowedByName := by != nil && by.Action != configentry.Deny && by.Source().Folded() == source
	switch {
	case i >= 0:
		effect.remedy = fmt.Sprintf("their calls to %s were observed", was)
		effect.breaks = true
		p.deniedCalls = append(p.deniedCalls, denied)
	case allowedByName && len(p.calls[was]) == 0: // Nothing shows that the intention is unused.
		effect.remedy = fmt.Sprintf("an intention names them as callers of %s", was)
		effect.breaks = true
	case source == was || source == to:
		return
	default:
		effect.remedy = "no such call was observed"
	}
	p.add(source, a, effect)
}

// compareProtocols only warns, since many clients work with several protocols. Routes cannot change the protocol.
func (p *addressPlan) compareProtocols(call observed.Call, a address, to configentry.Service) {
	if !a.repointed || a.old.DestinationPort+a.next.DestinationPort != "" {
		return
	}
	old, oldErr := configentry.ProtocolOf(operation.ConfigEntries(p.before, nil).Find, call.Destination)
	next, nextErr := configentry.ProtocolOf(operation.ConfigEntries(p.after, nil).Find, to)
	p.err = cmp.Or(p.err, oldErr, nextErr)
	if old != next {
		p.add(call.Source, a, nameEffect{
			what:   fmt.Sprintf("%s would lead to %s, whose protocol is %s instead of %s", a.label, to, next, old),
			remedy: "their calls fail unless it understands them",
		})
	}
}

func (p *addressPlan) add(source configentry.Service, a address, effect nameEffect) {
	if p.effects[a.op] == nil {
		p.effects[a.op] = p.newNamePlan(p.caller)
	}
	p.effects[a.op].add(&proxycfg.NameTask{Service: source}, effect)
}
