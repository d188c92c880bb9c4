// Package proxymetrics counts the built-in proxy's traffic, and writes it for Prometheus under its own names and Envoy's.
package proxymetrics

import (
	"cmp"
	"maps"
	"sync"
	"sync/atomic"

	"github.com/lictor/lictor/internal/mesh/proxycfg"
	"github.com/lictor/lictor/internal/model/ca"
	"github.com/lictor/lictor/internal/model/catalog"
	"github.com/lictor/lictor/internal/model/tenancy"
)

// The directions of connections.
const (
	Inbound  = "inbound"
	Outbound = "outbound"
)

// Key identifies the counters for connections in a direction to a destination of a service. The discovery chain of
// an upstream can have several destinations.
type Key struct {
	Direction string
	Service   Destination // the own service or the upstream
	Destination
}

// InboundKey returns the key for connections to the own service.
func InboundKey(service string, s tenancy.Scope) Key {
	return Key{Direction: Inbound, Service: Destination{ID: ca.ServiceID{Service: service, Scope: s}}}
}

// Traffic counts connections and their bytes: received from the side that opened the connection, and sent to it. All
// but Open only increase.
type Traffic struct {
	Forwarded, Denied, Failed, Open atomic.Int64
	Received, Sent                  atomic.Int64
	Requests                        RequestCounts

	Reused                  atomic.Int64 // connections that needed no handshake
	Unreachable, NoInstance atomic.Int64 // failed attempts to connect, also if another one succeeds, and connections without any
}

// Counters holds the counters of a proxy, also after the listener was closed. The zero value is ready to use.
type Counters struct {
	mu       sync.Mutex // guards the fields below
	counters map[Key]*Traffic
}

// Get returns the counters for a key, and creates them at its first use.
func (m *Counters) Get(key Key) *Traffic {
	m.mu.Lock()
	defer m.mu.Unlock()
	if m.counters[key] == nil {
		if m.counters == nil {
			m.counters = map[Key]*Traffic{}
		}
		m.counters[key] = new(Traffic)
	}
	return m.counters[key]
}

// countersWithUnused returns the counters at this time, and zeros for the upstreams that have had no connection: rate() of
// Prometheus misses the first value of a series.
func (m *Counters) countersWithUnused(s *proxycfg.Snapshot) map[Key]*Traffic {
	counters, zero := map[Key]*Traffic{}, new(Traffic)
	if s.Proxy.Kind != catalog.KindMeshGateway {
		for key := range destinations(s, s.Upstreams) {
			counters[key] = zero
		}
	}
	m.mu.Lock()
	defer m.mu.Unlock()
	maps.Copy(counters, m.counters)
	return counters
}

// destinations returns the keys of all destinations of upstreams, each with its endpoints.
func destinations(s *proxycfg.Snapshot, upstreams []proxycfg.Upstream) map[Key][]proxycfg.Endpoint {
	all := map[Key][]proxycfg.Endpoint{}
	for i := range upstreams {
		u := &upstreams[i]
		id := ca.ServiceID{Datacenter: cmp.Or(u.Datacenter, s.Datacenter), Service: u.DestinationName, Scope: u.Scope}
		own := Destination{id, "", u.DestinationPeer}
		if u.Chain == nil {
			all[Key{Outbound, own, own}] = u.Endpoints
			continue
		}
		for name, t := range u.Chain.Targets {
			all[Key{Outbound, own, NewDestination(t)}] = u.Targets[name].List
		}
	}
	return all
}
