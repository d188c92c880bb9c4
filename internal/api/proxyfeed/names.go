package proxyfeed

import (
	"cmp"
	"maps"
	"slices"

	"github.com/lictor/lictor/internal/mesh/proxycfg"
	"github.com/lictor/lictor/internal/model/catalog"
	"github.com/lictor/lictor/internal/model/configentry"
	"github.com/lictor/lictor/internal/model/tenancy"
)

// namedTarget is a port of a service that names lead to.
type namedTarget struct {
	configentry.Service
	port string
}

func (t namedTarget) compare(o namedTarget) int {
	return cmp.Or(t.Compare(o.Service), cmp.Compare(t.port, o.port))
}

// addNames adds the name table to a sidecar with name ports, and an upstream for each service in it that from may call.
// A service that has left the table keeps its upstream, for the connections that are open.
func (v *View) addNames(s *proxycfg.Snapshot, registered *catalog.Service, from configentry.Service) error {
	task := proxycfg.NewNameTask(registered.Scope, &registered.Proxy)
	if len(task.NamePorts) == 0 {
		return nil
	}
	defaults, err := v.Entry(configentry.KindProxyDefaults, from.Scope, configentry.GlobalName)
	if err != nil {
		return err
	}
	intentions, err := v.tx.AllIntentions(v.ws)
	if err != nil {
		return err
	}
	rules := v.rulesFrom(from, intentions)
	inTable := map[namedTarget]bool{} // false for a service that has left it
	fallbacks := map[namedTarget]string{}
	if v.last != nil {
		for i := range v.last.Upstreams {
			u := &v.last.Upstreams[i]
			to := proxycfg.Destination(&u.Upstream, from.Scope)
			if u.LocalBindSocketPath != proxycfg.NameSocket(to, u.DestinationPort) {
				continue
			}
			if allowed, err := v.mayReach(namedTarget{to, u.DestinationPort}, rules.mayCall); err != nil {
				return err
			} else if allowed {
				inTable[namedTarget{to, u.DestinationPort}] = false
			}
			if rules.isAudited(to) {
				fallbacks[namedTarget{to, u.DestinationPort}] = u.Fallback
			}
		}
	}
	for _, n := range defaults.ProxyDefaults.NamesFor(from.Namespace) {
		to, use := namedTarget{n.Destination(from.Partition), n.ServicePort}, task.Use(&n)
		audit := configentry.Audits(rules.modes, to.Service)
		name := proxycfg.Name{Name: n.Name, Port: n.Port, Service: to.String(), Own: use == proxycfg.ToOwnTask, Moving: audit || n.Fallback}
		name.Earlier = n.Fallback
		allowed, err := v.mayReach(to, rules.mayCall)
		if err != nil {
			return err
		}
		if !allowed {
			name.Denied = to.Service
		} else if use == proxycfg.ToMesh {
			if !inTable[to] {
				delete(fallbacks, to) // that of the last snapshot
			}
			name.Socket, inTable[to] = proxycfg.NameSocket(to.Service, to.port), true
			if n.Fallback && rules.isAudited(to.Service) { // no proxy could deny these calls
				name.Fallback = name.Socket + "-fallback"
				fallbacks[to] = name.Fallback
			}
		}
		s.Names = append(s.Names, name)
	}
	called, named := slices.SortedFunc(maps.Keys(inTable), namedTarget.compare), *registered
	named.Proxy.Upstreams = nil
	for _, to := range called {
		named.Proxy.Upstreams = append(named.Proxy.Upstreams, catalog.Upstream{
			DestinationName: to.Name, DestinationNamespace: to.Namespace, DestinationPartition: to.Partition,
			DestinationPort: to.port, LocalBindSocketPath: proxycfg.NameSocket(to.Service, to.port),
		})
	}
	if named, err = proxycfg.WithDefaults(named, v.Entry, v.MayRead); err != nil {
		return err
	}
	for i, to := range called {
		u, err := v.sidecarUpstream(&named.Proxy.Upstreams[i], "")
		if err != nil {
			return err
		}
		u.Withdrawn = !inTable[to]
		s.Upstreams = append(s.Upstreams, u)
	}
	for i := range s.Upstreams { // also those of the registration: proxies have one set of endpoints for a service
		u := &s.Upstreams[i]
		to := proxycfg.Destination(&u.Upstream, from.Scope)
		if to.Name = tenancy.Fold(to.Name); v.isLocal(&u.Upstream) && v.MayRead(to) && leadsOnlyTo(u, to) {
			u.Fallback = fallbacks[namedTarget{to, u.DestinationPort}]
		}
	}
	s.AddNameAddresses(&task)
	s.Proxy.Proxy.Upstreams = slices.Concat(s.Proxy.Proxy.Upstreams, named.Proxy.Upstreams)
	return nil
}

// leadsOnlyTo reports whether all calls of an upstream go to instances of a service, so that no other service's mode applies.
func leadsOnlyTo(u *proxycfg.Upstream, to configentry.Service) bool {
	if u.Chain != nil {
		for _, t := range u.Chain.Targets {
			if t.Peer != "" || t.Scope() != to.Scope || !tenancy.SameName(t.Service, to.Name) {
				return false
			}
		}
	}
	return u.Outside == nil
}

// mayReach reports whether calls to a target can be allowed. Intentions apply where its router, splitter or resolver sends them,
// and those of a peer are not known here.
func (v *View) mayReach(to namedTarget, mayCall func(configentry.Service) bool) (bool, error) {
	if allowed := mayCall(to.Service); allowed || to.port != "" {
		return allowed, nil
	}
	chain, err := v.findChain(&proxycfg.Upstream{}, to.Service)
	if chain == nil {
		return false, err
	}
	onlyPeers := true
	for _, t := range chain.Targets {
		if t.Peer != "" {
			continue
		}
		if mayCall(configentry.Service{Name: t.Service, Scope: t.Scope()}) {
			return v.MayRead(to.Service), nil
		}
		onlyPeers = false
	}
	return onlyPeers && v.MayRead(to.Service), nil
}
