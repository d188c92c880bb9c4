package peerstream

import (
	"cmp"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/hashicorp/go-memdb"

	"github.com/lictor/lictor/internal/cluster/state"
	"github.com/lictor/lictor/internal/model/ca"
	"github.com/lictor/lictor/internal/model/configentry"
	"github.com/lictor/lictor/internal/model/peering"
	"github.com/lictor/lictor/internal/model/tenancy"
)

// changes passes the changes of the state to the exporters of all streams, so that a change costs no search for it.
type changes struct {
	active atomic.Int32 // number of subscriptions
	mu     sync.Mutex
	all    map[*subscription]bool // guarded by mu
}

// subscription collects changes until an exporter takes them.
type subscription struct {
	partition string
	wake      chan struct{} // receives a value after a change
	changed   changeSet     // guarded by changes.mu
}

// changeSet is what has changed.
type changeSet struct {
	services map[configentry.Service]bool // names in lower case
	exports  bool                         // what is exported, or the protocol of all services
	remote   bool                         // what the cluster says about itself
	peerings bool
	resend   map[configentry.Service]bool // the peer asks for all their instances
}

// subscribe begins with a subscription for which everything has changed.
func (c *changes) subscribe(partition string) *subscription {
	s := &subscription{partition: partition, wake: make(chan struct{}, 1), changed: changeSet{exports: true, remote: true, peerings: true}}
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.all == nil {
		c.all = map[*subscription]bool{}
	}
	c.all[s] = true
	c.active.Add(1)
	return s
}

func (c *changes) unsubscribe(s *subscription) {
	c.mu.Lock()
	defer c.mu.Unlock()
	delete(c.all, s)
	c.active.Add(-1)
}

// take returns the changes since the last call.
func (c *changes) take(s *subscription) changeSet {
	c.mu.Lock()
	defer c.mu.Unlock()
	taken := s.changed
	s.changed = changeSet{}
	return taken
}

// Observe is a state.Observer.
func (c *changes) Observe(_ uint64, _ time.Time, rows memdb.Changes) {
	if c.active.Load() == 0 {
		return
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	for _, row := range rows {
		v := row.After
		if v == nil {
			v = row.Before
		}
		for s := range c.all {
			if s.add(v) {
				s.notify()
			}
		}
	}
}

// resend adds the services for which the peer asks, by their keys in Imported.
func (c *changes) resend(s *subscription, keys []string) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if s.changed.resend == nil {
		s.changed.resend = map[configentry.Service]bool{}
	}
	for _, key := range keys {
		if len(s.changed.resend) < defaultLimits.services {
			s.changed.resend[serviceOfKey(s.partition, key)] = true
		}
	}
	s.notify()
}

func (s *subscription) notify() {
	select {
	case s.wake <- struct{}{}:
	default:
	}
}

// add adds a changed row and reports whether the exporter needs it.
func (s *subscription) add(row any) bool {
	switch row := row.(type) {
	case *state.ServiceIndex:
		name := cmp.Or(row.ServiceName(), row.ConnectName())
		if name == "" || row.Partition != s.partition && row.Partition != tenancy.DefaultName {
			return false
		}
		s.addService(configentry.Service{Name: name, Scope: row.Scope})
	case *configentry.Entry:
		switch {
		case row.Kind == configentry.KindMesh:
			s.changed.remote = true
		case row.Partition != s.partition:
			return false
		case row.Kind == configentry.KindServiceDefaults, slices.Contains(configentry.ChainKinds, row.Kind):
			s.addService(configentry.Service{Name: tenancy.Fold(row.Name), Scope: row.Scope})
		case row.Kind == configentry.KindExportedServices, row.Kind == configentry.KindSamenessGroup, row.Kind == configentry.KindProxyDefaults:
			s.changed.exports = true
		default:
			return false
		}
	case *ca.Root:
		s.changed.remote = true
	case *peering.Peering, *tenancy.Partition:
		s.changed.peerings = true
	default:
		return false
	}
	return true
}

func (s *subscription) addService(name configentry.Service) {
	if s.changed.services == nil {
		s.changed.services = map[configentry.Service]bool{}
	}
	s.changed.services[name] = true
}
