package builtinproxy

import (
	"cmp"
	"crypto/tls"
	"math"
	"net"
	"slices"
	"strconv"

	"github.com/lictor/lictor/internal/mesh/balancer"
	"github.com/lictor/lictor/internal/mesh/builtinproxy/proxymetrics"
	"github.com/lictor/lictor/internal/mesh/discoverychain"
	"github.com/lictor/lictor/internal/mesh/proxycfg"
	"github.com/lictor/lictor/internal/model/ca"
	"github.com/lictor/lictor/internal/model/catalog"
)

// routing is what an upstream's discovery chain means for this proxy.
type routing struct {
	splits    []balancer.Split   // at least one has a weight
	targets   map[string]*target // by balancer.Target.Name
	rebalance proxycfg.Rebalance
}

// target says how to connect to the instances of a service or subset.
type target struct {
	service  ca.ServiceID
	name     string      // the server name (SNI)
	tls      *tls.Config // verifies the identity of the instance
	traffic  *proxymetrics.Traffic
	remote   bool // in another partition or cluster: an address can be a mesh gateway, with many instances behind it
	far      bool // in another cluster, where a handshake may take longer than many calls
	fallback bool // the only address is proxycfg.Upstream.Fallback, which has no TLS
}

// key returns its balancer.Target.Name. External services can share a server name.
func (t *target) key() string { return t.name + " " + t.service.Service }

// singleTarget returns the routing to one target.
func singleTarget(to *target, failover []balancer.Target) routing {
	return routing{splits: []balancer.Split{{Weight: 100, Failover: failover}}, targets: map[string]*target{to.key(): to}}
}

// routing returns the routing of a configuration, which is nil if there are no instances.
func (u *upstream) routing(s *proxycfg.Upstream, rebalance proxycfg.Rebalance) routing {
	s = cmp.Or(s, &proxycfg.Upstream{})
	build := u.directRouting
	if s.Chain != nil && !s.FallsBack() {
		build = u.chainRouting
	}
	r := build(s, rebalance == proxycfg.RebalanceNone)
	r.rebalance = rebalance
	return r
}

// directRouting is routing to the service itself. sticky is as in balancer.Target.
func (u *upstream) directRouting(s *proxycfg.Upstream, sticky bool) routing {
	if s.FallsBack() {
		to := u.newTarget(proxymetrics.Destination{ID: u.destination}, nil)
		to.fallback = true
		socket := balancer.Instance{Address: s.Fallback, Weight: 1}
		return singleTarget(to, []balancer.Target{{Name: to.key(), Groups: [][]balancer.Instance{{socket}}}})
	}

	var config *tls.Config
	endpoints := s.Endpoints
	peer, peered := s.Remote[""]
	switch {
	case u.Peer == "":
		config = u.proxy.identity.ClientTLS(u.destination, "", s.ExternalSNI)
	case peered:
		config = u.proxy.identity.PeerTLS(&peer, u.Scope.Namespace, u.Service)
	default:
		endpoints = nil
	}
	to := u.newTarget(proxymetrics.Destination{ID: u.destination, Peer: u.Peer}, config)
	return singleTarget(to, to.withEndpoints(endpoints, s.Locality, sticky))
}

// chainRouting is routing with a discovery chain. This proxy matches no requests, so all take the default route.
func (u *upstream) chainRouting(s *proxycfg.Upstream, sticky bool) routing {
	id := s.Chain.StartNode
	if n := s.Chain.Nodes[id]; n.Type == discoverychain.Router {
		u.routesWarning.Do(func() { u.log.Warn("service-router routes have no effect without Envoy") })
		id = n.Routes[len(n.Routes)-1].NextNode
	}
	splits := s.Chain.Nodes[id].Splits
	if splits == nil {
		splits = []discoverychain.Split{{Weight: 100, NextNode: id}}
	}

	r := routing{targets: map[string]*target{}}
	for _, split := range splits {
		node := s.Chain.Nodes[split.NextNode]
		ids := []string{node.Resolver.Target}
		if node.Resolver.Failover != nil {
			ids = append(ids, node.Resolver.Failover.Targets...)
		}
		// The proxy applies no hash policy, but a service with one has sessions that a move would break.
		hashes := node.LoadBalancer != nil && slices.Contains([]string{"ring_hash", "maglev"}, node.LoadBalancer.Policy)

		var failover []balancer.Target
		for _, id := range ids {
			to := u.chainTarget(s, id)
			r.targets[to.key()] = to
			failover = append(failover, to.withEndpoints(s.Targets[id].List, s.TargetLocality(s.Chain.Targets[id]), sticky || hashes)...)
		}
		r.splits = append(r.splits, balancer.Split{Weight: float64(split.Weight), Failover: failover})
	}
	return r
}

func (u *upstream) chainTarget(s *proxycfg.Upstream, id string) *target {
	t := s.Chain.Targets[id]
	to := proxymetrics.NewDestination(t)
	if peer, remote := s.Remote[id]; remote {
		return u.newTarget(to, u.proxy.identity.PeerTLS(&peer, t.Namespace, t.Service))
	}
	external := ""
	if t.External {
		external = t.SNI
	}
	return u.newTarget(to, u.proxy.identity.ClientTLS(to.ID, t.ServiceSubset, external))
}

func (u *upstream) newTarget(to proxymetrics.Destination, config *tls.Config) *target {
	own := proxymetrics.Destination{ID: u.destination, Peer: u.Peer}
	local := u.proxy.identity.ID()
	key := proxymetrics.Key{Direction: proxymetrics.Outbound, Service: own, Destination: to}
	t := &target{service: to.ID, tls: config, traffic: u.proxy.metrics.Get(key)}
	t.far = to.Peer != "" || to.ID.Datacenter != local.Datacenter
	t.remote = t.far || to.ID.Partition != local.Partition
	if config != nil {
		t.name = config.ServerName
	}
	return t
}

// withEndpoints returns the target with its healthy instances, followed by the same with those on standby if there are any.
func (t *target) withEndpoints(endpoints []proxycfg.Endpoint, proxy *catalog.Location, sticky bool) []balancer.Target {
	others, held := proxycfg.SplitStandby(endpoints)
	active := balancer.Target{Name: t.key(), Groups: healthyGroups(others, proxy), Sticky: sticky || t.far}
	if len(held) == 0 {
		return []balancer.Target{active}
	}
	standby := active
	standby.Groups = healthyGroups(held, nil)
	standby.Standby = true
	return []balancer.Target{active, standby}
}

// healthyGroups returns the healthy endpoints, grouped by their distance from the locality of the proxy.
func healthyGroups(all []proxycfg.Endpoint, proxy *catalog.Location) (groups [][]balancer.Instance) {
	for _, group := range proxycfg.ByLocality(all, proxy) {
		var healthy []balancer.Instance
		for _, e := range group {
			if e.AcceptsCalls() {
				healthy = append(healthy, balancer.Instance{
					Address:  net.JoinHostPort(e.Address, strconv.Itoa(e.Port)),
					Weight:   min(e.Weight, math.MaxUint16), // as with Envoy
					Revision: e.Part,
				})
			}
		}
		if len(healthy) > 0 {
			groups = append(groups, healthy)
		}
	}
	return groups
}
