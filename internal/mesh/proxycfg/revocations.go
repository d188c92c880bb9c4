package proxycfg

import (
	"github.com/lictor/lictor/internal/model/ca"
	"github.com/lictor/lictor/internal/model/configentry"
)

// GenerationOf returns the generation that the leaves of a service need, 0 unless the service is revoked.
func (s *Snapshot) GenerationOf(service configentry.Service) uint64 {
	return s.Revocations.Generation(ca.ServiceID{
		TrustDomain: s.TrustDomain, Datacenter: s.Datacenter, Service: service.Name, Scope: service.Scope,
	})
}

// SetRevocations records whether the proxy enforces Snapshot.Revocations. It has to precede Set.
func (a *Acks) SetRevocations(enforced bool) {
	if a.revocations.Swap(enforced) != enforced {
		a.changed.Notify()
	}
}

// Revocations reports whether the proxy enforces Snapshot.Revocations. a may be nil.
func (a *Acks) Revocations() bool { return a != nil && a.revocations.Load() }

// Record is Set and SetRevocations for a received acknowledgement.
func (a *Acks) Record(ack *Ack) {
	if ack.ConfigIndex != 0 {
		a.SetRevocations(ack.Revocations)
		a.Set(ack.ConfigIndex)
	}
}
