package state

import (
	"slices"

	"github.com/hashicorp/go-memdb"

	"github.com/lictor/lictor/internal/model/ca"
)

// RevokedLeaves returns Revocations in the form for proxies.
func (tx *Tx) RevokedLeaves(ws memdb.WatchSet, trustDomain, datacenter string) (*ca.Revocations, error) {
	records, err := tx.Revocations(ws)
	if err != nil || len(records) == 0 {
		return &ca.Revocations{}, err
	}
	out := &ca.Revocations{Index: tx.LastIndex(TableRevocations), Services: map[uint64]uint64{}, Renewals: map[uint64]uint64{}}
	for _, r := range records {
		if r.Task != "" {
			out.Tasks = append(out.Tasks, ca.TaskKey(r.Task))
			continue
		}
		key := ca.ServiceKey(ca.ServiceID{TrustDomain: trustDomain, Datacenter: datacenter, Service: r.Service.Name, Scope: r.Service.Scope})
		out.Services[key], out.Renewals[key] = r.Enforced, r.Generation
	}
	slices.Sort(out.Tasks)
	return out, nil
}
