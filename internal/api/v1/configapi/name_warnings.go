package configapi

import (
	"cmp"
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/lictor/lictor/internal/api/operation"
	"github.com/lictor/lictor/internal/mesh/discoverychain"
	"github.com/lictor/lictor/internal/mesh/proxycfg"
	"github.com/lictor/lictor/internal/model/acl"
	"github.com/lictor/lictor/internal/model/catalog"
	"github.com/lictor/lictor/internal/model/configentry"
	"github.com/lictor/lictor/internal/model/tenancy"
)

// maxNamedCallers limits the services in one warning.
const maxNamedCallers = 10

// namePlan finds the effects of a change of the name table on the registered tasks.
type namePlan struct {
	*change
	caller   acl.Caller
	affected map[nameEffect]map[string]bool // the calling services
	backends map[configentry.Name]*nameBackend
}

// nameEffect is a warning without the services that it affects.
type nameEffect struct {
	what, remedy string
	breaks       bool
}

// nameBackend describes what the calls of an entry reach.
type nameBackend struct {
	exists bool
	ports  []int // of the applications
}

// nameWarnings returns the warnings for the operation that changes the proxy-defaults in entry.
func (c *change) nameWarnings(caller acl.Caller, entry configentry.Service, op int) (all []configentry.TxnMessage) {
	old := cmp.Or(c.entry(c.before, configentry.KindProxyDefaults, entry), &configentry.Entry{}).ProxyDefaults
	next := cmp.Or(c.entry(c.after, configentry.KindProxyDefaults, entry), &configentry.Entry{}).ProxyDefaults
	if next == nil || len(next.Names) == 0 {
		return nil
	}
	instances, err := c.after.Instances(nil, tenancy.Scope{Partition: entry.Partition, Namespace: tenancy.Wildcard})
	c.err = cmp.Or(c.err, err)
	p, seen := namePlan{c, caller, map[nameEffect]map[string]bool{}, map[configentry.Name]*nameBackend{}}, map[string]bool{}
	for _, i := range instances {
		task := proxycfg.NewNameTask(i.Scope, &i.Proxy)
		if len(task.NamePorts) == 0 || seen[fmt.Sprint(task)] {
			continue
		}
		seen[fmt.Sprint(task)] = true
		before := byHostname(old.NamesFor(i.Namespace), i.Partition)
		for name, entries := range byHostname(next.NamesFor(i.Namespace), i.Partition) {
			if !slices.Equal(before[name], entries) {
				p.compare(&task, before[name], entries)
			}
		}
	}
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

// byHostname groups entries, in a form in which they are equal if they have the same port and destination.
func byHostname(table []configentry.Name, partition string) map[string][]configentry.Name {
	all := map[string][]configentry.Name{}
	for _, n := range table {
		to := n.Destination(partition)
		n.Service, n.Namespace, n.Partition, n.CallerNamespace, n.Fallback = to.Name, to.Namespace, to.Partition, "", false
		all[n.Name] = append(all[n.Name], n)
	}
	return all
}

// compare adds the effects on a task of changing the entries of one host name.
func (p *namePlan) compare(task *proxycfg.NameTask, old, next []configentry.Name) {
	unusable := func(n configentry.Name) bool {
		return task.Use(&n) == proxycfg.PortMissing || task.Use(&n) == proxycfg.PortCollision
	}
	wasPublished := len(old) > 0 && !slices.ContainsFunc(old, unusable)
	if i := slices.IndexFunc(next, unusable); i >= 0 {
		p.add(task, unpublished(&next[i], task.Use(&next[i]), wasPublished))
		return
	}
	if !wasPublished {
		p.add(task, nameEffect{
			what:   "at a port that is not in the table, a call to a new name is refused, or reaches the caller itself if it listens there",
			remedy: "list every port that callers use",
		})
	}
	for _, n := range next {
		to, isNew := n.Destination(""), !wasPublished || !slices.Contains(old, n)
		switch {
		case task.Use(&n) != proxycfg.ToMesh:
		case !p.caller.Allowed(to.Scope, acl.ServiceRead, to.Name):
			p.add(task, nameEffect{what: fmt.Sprintf("%s may have no proxy", to), remedy: "the token needs service:read on it to check that"})
		case isNew && !p.backend(n).exists:
			what := fmt.Sprintf("%s:%d would lead to %s, which has no instance with a proxy", n.Name, n.Port, to)
			if n.ServicePort != "" {
				what += fmt.Sprintf(" and the port %q", n.ServicePort)
			}
			p.add(task, nameEffect{what, "deploy it with the mesh first, or leave the name out", true})
		case to != task.Service:
			p.addSelfCalls(task, next, p.backend(n).ports)
		}
	}
}

// unpublished describes an entry that keeps its name out of a task.
func unpublished(n *configentry.Name, use proxycfg.NameUse, wasPublished bool) nameEffect {
	effect := nameEffect{what: n.Name + " is not published", remedy: "if they call it, ", breaks: wasPublished}
	if wasPublished {
		effect.what, effect.remedy = n.Name+" would be withdrawn at all its ports", "first "
	}
	if use == proxycfg.PortCollision {
		effect.what += fmt.Sprintf(", because port %d collides with the application's own", n.Port)
		effect.remedy += "deploy them with listen, and with the port in name_ports"
	} else {
		effect.what += fmt.Sprintf(", because name_ports lacks %d", n.Port)
		effect.remedy += "deploy them with the port in name_ports"
	}
	return effect
}

// addSelfCalls adds the ports of a called application that are not among the entries of its name, and that the caller has too.
func (p *namePlan) addSelfCalls(task *proxycfg.NameTask, entries []configentry.Name, called []int) {
	for _, port := range task.Ports {
		reserved := task.Closed || slices.Contains(task.NamePorts, port) && !slices.Contains(task.OwnPorts, port)
		listed := slices.ContainsFunc(entries, func(n configentry.Name) bool { return n.Port == port })
		if port != 0 && !reserved && !listed && slices.Contains(called, port) {
			p.add(task, nameEffect{
				what:   fmt.Sprintf("%s:%d is not in the table, so a call to it would reach the caller itself", entries[0].Name, port),
				remedy: "if they call that port, deploy them with listen and with the port in name_ports, and add the entry",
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
	chain, err := discoverychain.Compile(operation.ConfigEntries(p.after, nil, nil).Find, discoverychain.Request{Service: services[0]})
	if err == nil && n.ServicePort == "" { // proxies ignore an invalid chain
		services = nil
		for _, t := range chain.Targets {
			b.exists = b.exists || t.Peer != ""
			if t.Peer == "" {
				services = append(services, configentry.Service{Name: t.Service, Scope: t.Scope()})
			}
		}
	}
	for _, s := range services {
		for _, i := range p.meshInstances(s) {
			ports := proxycfg.NewNameTask(i.Scope, &i.Proxy).Ports
			_, hasPort := ports[n.ServicePort]
			b.exists, b.ports = b.exists || hasPort, slices.AppendSeq(b.ports, maps.Values(ports))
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
