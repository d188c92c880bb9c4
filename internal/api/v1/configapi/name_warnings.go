package configapi

import (
	"cmp"
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/lictor/lictor/internal/api/operation"
	"github.com/lictor/lictor/internal/cluster/state"
	"github.com/lictor/lictor/internal/mesh/discoverychain"
	"github.com/lictor/lictor/internal/mesh/proxycfg"
	"github.com/lictor/lictor/internal/model/acl"
	"github.com/lictor/lictor/internal/model/catalog"
	"github.com/lictor/lictor/internal/model/configentry"
	"github.com/lictor/lictor/internal/model/observed"
	"github.com/lictor/lictor/internal/model/tenancy"
)

// maxNamedCallers limits the services in one warning.
const maxNamedCallers = 10

// namePlan finds the changes of the name table that lictor apply stops at, and their effects on single names and ports. Whether the
// calls of a pair arrive is left to CallWarnings.
type namePlan struct {
	*change
	caller   acl.Caller
	affected map[nameEffect]map[string]bool // the calling services
	backends map[configentry.Name]*nameBackend
	moved    map[configentry.Name][]*proxycfg.NameTask     // the tasks that newly get an entry with Fallback
	direct   map[configentry.Service][]observed.DirectCall // the reported calls past the mesh, by source
}

// nameEffect is a warning without the services that it affects.
type nameEffect struct {
	what, remedy string
	breaks       bool
}

// nameBackend describes what the calls of an entry reach.
type nameBackend struct {
	exists   bool
	peer     bool                  // a target is in a peer
	services []configentry.Service // the other targets
	ports    []int                 // of the applications
}

func (c *change) newNamePlan(caller acl.Caller) *namePlan {
	return &namePlan{
		change: c, caller: caller, affected: map[nameEffect]map[string]bool{},
		backends: map[configentry.Name]*nameBackend{}, moved: map[configentry.Name][]*proxycfg.NameTask{},
	}
}

// nameTable returns the proxy-defaults of a partition, never nil.
func (c *change) nameTable(tx *state.Tx, partition string) *configentry.ProxyDefaults {
	global := configentry.Service{Name: configentry.GlobalName, Scope: tenancy.Scope{Partition: partition}.PartitionRoot()}
	if e := c.entry(tx, configentry.KindProxyDefaults, global); e != nil {
		return e.ProxyDefaults
	}
	return &configentry.ProxyDefaults{}
}

// nameTasks returns the distinct tasks with name ports in a partition.
func (c *change) nameTasks(partition string) (all []*proxycfg.NameTask) {
	instances, err := c.after.Instances(nil, tenancy.Scope{Partition: partition, Namespace: tenancy.Wildcard})
	c.err = cmp.Or(c.err, err)
	seen := map[string]bool{}
	for _, i := range instances {
		if task := proxycfg.NewNameTask(i.Scope, &i.Proxy); len(task.NamePorts) > 0 && !seen[fmt.Sprint(task)] {
			all, seen[fmt.Sprint(task)] = append(all, &task), true
		}
	}
	return all
}

// nameWarnings returns the warnings for the operation that changes the proxy-defaults of a partition.
func (c *change) nameWarnings(caller acl.Caller, partition string, list *observed.List, op int) []configentry.TxnMessage {
	old, next := c.nameTable(c.before, partition), c.nameTable(c.after, partition)
	if slices.Equal(old.Names, next.Names) {
		return nil
	}
	p := c.newNamePlan(caller)
	p.direct = map[configentry.Service][]observed.DirectCall{}
	for _, s := range list.Sockets {
		p.direct[s.Service] = s.Calls
	}
	changes := map[tenancy.Scope][]hostChange{}
	for _, task := range c.nameTasks(partition) {
		scope := task.Service.Scope
		if _, known := changes[scope]; !known {
			changes[scope] = changedHosts(byHostname(old, task), byHostname(next, task))
		}
		for _, host := range changes[scope] {
			p.compare(task, host.old, host.next)
			p.addRemoved(task, host)
		}
	}
	p.addDenials(list.Calls)
	p.addSockets(partition, old, next, list.Sockets)
	return append(p.messages(op), p.earlyNames(partition, old, next, op)...)
}

// earlyNames warns about new names that no task gets yet, and whose service has no proxy. They do not stop a plan, since a new mesh often
// has its table before its tasks.
func (p *namePlan) earlyNames(partition string, old, next *configentry.ProxyDefaults, op int) []configentry.TxnMessage {
	var services []string
	for to, entries := range switchedEntries(old, next, partition) {
		isEarly := func(n configentry.Name) bool {
			n = withDestination(n, partition)
			return !n.Fallback && !p.backend(n).exists && p.affected[noProxy(n, "would lead")] == nil
		}
		if p.caller.Allowed(to.Scope, acl.ServiceRead, to.Name) && slices.ContainsFunc(entries, isEarly) {
			services = append(services, to.String())
		}
	}
	if len(services) == 0 {
		return nil
	}
	slices.Sort(services)
	const text = "Names: no instance with a proxy serves the new names of %s: calls to them fail if a caller gets its name_ports first"
	return []configentry.TxnMessage{{OpIndex: op, What: fmt.Sprintf(text, strings.Join(services, ", "))}}
}

// hostChange has the entries of one host name before and after a change.
type hostChange struct {
	old, next []configentry.Name
	// removed are the entries that go while their host name stays, or while their service stays named, so that the pair still arrives.
	removed []configentry.Name
}

// changedHosts compares two results of byHostname.
func changedHosts(before, after map[string][]configentry.Name) (all []hostChange) {
	named := map[configentry.Service]bool{}
	for name, entries := range after {
		for _, n := range entries {
			named[n.Destination("")] = true
		}
		if before[name] == nil {
			all = append(all, hostChange{next: entries})
		}
	}
	for name, entries := range before {
		host := hostChange{old: entries, next: after[name]}
		stays := len(host.next) > 0
		for _, n := range entries {
			kept := slices.ContainsFunc(host.next, func(other configentry.Name) bool { return other.Port == n.Port })
			if !kept && (stays || named[n.Destination("")]) {
				host.removed = append(host.removed, n)
			}
		}
		if len(host.removed) > 0 || stays && !slices.EqualFunc(host.old, host.next, sameRoute) {
			all = append(all, host)
		}
	}
	return all
}

// messages returns the added effects as warnings about an operation.
func (p *namePlan) messages(op int) (all []configentry.TxnMessage) {
	for effect, services := range p.affected {
		names := slices.Sorted(maps.Keys(services))
		if more := len(names) - maxNamedCallers; more > 0 {
			names = append(names[:maxNamedCallers], fmt.Sprintf("and %d more", more))
		}
		text := fmt.Sprintf("Names: %s (in the tasks of %s): %s", effect.what, strings.Join(names, ", "), effect.remedy)
		all = append(all, configentry.TxnMessage{OpIndex: op, What: text, Breaks: effect.breaks})
	}
	slices.SortFunc(all, func(a, b configentry.TxnMessage) int { return cmp.Compare(a.What, b.What) })
	return all
}

// byHostname groups the entries for a task, with their destinations written out.
func byHostname(table *configentry.ProxyDefaults, task *proxycfg.NameTask) map[string][]configentry.Name {
	all := map[string][]configentry.Name{}
	for _, n := range table.NamesFor(task.Service.Namespace) {
		all[n.Name] = append(all[n.Name], withDestination(n, task.Service.Partition))
	}
	return all
}

func withDestination(n configentry.Name, partition string) configentry.Name {
	to := n.Destination(partition)
	n.Service, n.Namespace, n.Partition, n.CallerNamespace = to.Name, to.Namespace, to.Partition, ""
	return n
}

// sameRoute reports whether two entries from byHostname have the same port and destination.
func sameRoute(a, b configentry.Name) bool {
	a.Fallback = b.Fallback
	return a == b
}

// firstUnusable returns the index of an entry that keeps its host name out of a task, or -1.
func firstUnusable(task *proxycfg.NameTask, entries []configentry.Name) int {
	return slices.IndexFunc(entries, func(n configentry.Name) bool {
		return task.Use(&n) == proxycfg.PortMissing || task.Use(&n) == proxycfg.PortCollision
	})
}

// addRemoved adds the removed entries that a task may call. They do not stop a plan: that is how a move is undone.
func (p *namePlan) addRemoved(task *proxycfg.NameTask, host hostChange) {
	for _, n := range host.removed {
		switch {
		case firstUnusable(task, host.old) >= 0 || task.Use(&n) != proxycfg.ToMesh:
		case p.readsIntentions(n) && !p.mayCall(p.before, task, n):
		case len(host.next) == 0:
			p.add(task, nameEffect{
				what: n.Name + " is removed, so calls to it leave the mesh", remedy: "they fail unless its earlier address still works",
			})
		default:
			p.add(task, nameEffect{
				what:   fmt.Sprintf("%s:%d is removed while the name stays, so calls at that port fail", n.Name, n.Port),
				remedy: "if they call it, keep the entry",
			})
		}
	}
}

// compare adds the effects on a task of changing the entries of one host name.
func (p *namePlan) compare(task *proxycfg.NameTask, old, next []configentry.Name) {
	wasPublished := len(old) > 0 && firstUnusable(task, old) < 0
	usable := func(n configentry.Name) bool { return task.Use(&n) == proxycfg.ToMesh }
	if i := firstUnusable(task, next); i >= 0 {
		if !task.PartialNames || !slices.ContainsFunc(next, usable) {
			if wasPublished {
				p.add(task, withdrawn(task, old, &next[i]))
			}
			return
		}
	}
	if !wasPublished && slices.ContainsFunc(next, usable) {
		p.add(task, nameEffect{
			what:   "at a port that is not in the table, a call to a new name is refused, or reaches the caller itself if it listens there",
			remedy: "check at which ports they call",
		})
	}
	keepsPorts := wasPublished && slices.EqualFunc(old, next, func(a, b configentry.Name) bool { return a.Port == b.Port })
	for _, n := range next {
		to, isNew := n.Destination(""), !wasPublished || !slices.ContainsFunc(old, func(o configentry.Name) bool { return sameRoute(o, n) })
		// Where intentions have decided about the calls so far, addressPlan compares them.
		wasEnforced := wasPublished && slices.ContainsFunc(old, func(o configentry.Name) bool {
			return o.Port == n.Port && !p.rulesOf(p.before, o.Destination("")).Audit
		})
		switch {
		case !wasPublished && usable(n) && p.deniesDirectCalls(task, n):
			p.add(task, observedDenial(n))
		case isNew && n.Fallback && usable(n) && !wasEnforced:
			p.moved[n] = append(p.moved[n], task)
		}
		switch {
		case task.Use(&n) != proxycfg.ToMesh:
		case !p.caller.Allowed(to.Scope, acl.ServiceRead, to.Name):
			p.add(task, unknownProxy(to))
		case isNew && !p.backend(n).exists:
			p.add(task, noProxy(n, "would lead"))
		case to != task.Service && !keepsPorts:
			p.addSelfCalls(task, next, p.backend(n).ports)
		}
	}
}

func unknownProxy(to configentry.Service) nameEffect {
	return nameEffect{what: fmt.Sprintf("%s may have no proxy", to), remedy: "the token needs service:read on it to check that"}
}

func noProxy(n configentry.Name, verb string) nameEffect {
	what := fmt.Sprintf("%s:%d %s to %s, which has no instance with a proxy", n.Name, n.Port, verb, n.Destination(""))
	if n.ServicePort != "" {
		what += fmt.Sprintf(" and the port %q", n.ServicePort)
	}
	return nameEffect{what, "deploy it with the mesh first", true}
}

// withdrawn describes an entry that takes its published name from a task. old has the entries of that name before the change.
func withdrawn(task *proxycfg.NameTask, old []configentry.Name, n *configentry.Name) nameEffect {
	ledToOthers := slices.ContainsFunc(old, func(o configentry.Name) bool { return o.Destination("") != task.Service })
	hadPort := slices.ContainsFunc(old, func(o configentry.Name) bool { return o.Port == n.Port })
	if hadPort && !ledToOthers && n.Destination("") != task.Service { // Every rename does this to the old service.
		return nameEffect{what: n.Name + " would no longer lead to the task itself", remedy: "that matters if they call their own name"}
	}
	const consequence = "calls to it fail unless its earlier address still works"
	what := n.Name + " would be withdrawn at all its ports, because "
	if task.Use(n) == proxycfg.PortCollision {
		what += fmt.Sprintf("port %d collides with the application's own", n.Port)
		return nameEffect{what, consequence, true}
	}
	return nameEffect{what + fmt.Sprintf("name_ports lacks %d", n.Port), consequence, true}
}

// addSelfCalls adds the ports of a called application that are not among the entries of its name, and that the caller has too.
func (p *namePlan) addSelfCalls(task *proxycfg.NameTask, entries []configentry.Name, called []int) {
	for _, port := range task.Ports {
		reserved := task.Closed || slices.Contains(task.NamePorts, port) && !slices.Contains(task.OwnPorts, port)
		listed := slices.ContainsFunc(entries, func(n configentry.Name) bool { return n.Port == port })
		if port != 0 && !reserved && !listed && slices.Contains(called, port) {
			p.add(task, nameEffect{
				what:   fmt.Sprintf("%s:%d is not in the table, so a call to it would reach the caller itself", entries[0].Name, port),
				remedy: "that matters if they call that port",
			})
		}
	}
}

func (p *namePlan) add(task *proxycfg.NameTask, effect nameEffect) {
	name := task.Service.String()
	if !p.caller.Allowed(task.Service.Scope, acl.ServiceRead, task.Service.Name) {
		name = "services that the token cannot read"
	}
	if p.affected[effect] == nil {
		p.affected[effect] = map[string]bool{}
	}
	p.affected[effect][name] = true
}

// backend returns what an entry from byHostname leads to after the change. The instances of a peer are not known, and count as existing.
func (p *namePlan) backend(n configentry.Name) *nameBackend {
	if known := p.backends[n]; known != nil {
		return known
	}
	b, services := &nameBackend{}, []configentry.Service{n.Destination("")}
	chain, err := discoverychain.Compile(operation.ConfigEntries(p.after, nil).Find, discoverychain.Request{Service: services[0]})
	if err == nil && n.ServicePort == "" { // proxies ignore an invalid chain
		services = nil
		for _, t := range chain.Targets {
			b.peer = b.peer || t.Peer != ""
			if t.Peer == "" {
				services = append(services, configentry.Service{Name: tenancy.Fold(t.Service), Scope: t.Scope()})
			}
		}
	}
	b.exists, b.services = b.peer, services
	for _, s := range services {
		for _, i := range p.meshInstances(s) {
			ports := proxycfg.NewNameTask(i.Scope, &i.Proxy).Ports
			_, hasPort := ports[n.ServicePort]
			b.exists, b.ports = b.exists || hasPort, slices.AppendSeq(b.ports, maps.Values(ports))
			relayed, err := p.after.ServicePort(i)
			p.err = cmp.Or(p.err, err)
			b.ports = append(b.ports, relayed)
		}
	}
	p.backends[n] = b
	return b
}

// meshInstances returns the sidecars, native instances and terminating gateways of a service.
func (p *namePlan) meshInstances(s configentry.Service) []*catalog.Instance {
	sidecars, errSidecars := p.after.ConnectInstances(nil, s.Scope, s.Name)
	gateways, _, errGateways := p.after.LinkedGateways(nil, s.Scope, s.Name)
	p.err = cmp.Or(p.err, errSidecars, errGateways)
	return slices.Concat(sidecars, gateways)
}
