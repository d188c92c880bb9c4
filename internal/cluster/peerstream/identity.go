package peerstream

import (
	"cmp"
	"slices"
	"strings"

	"github.com/lictor/lictor/internal/cluster/state"
	"github.com/lictor/lictor/internal/lib/errs"
	"github.com/lictor/lictor/internal/model/peering"
	"github.com/lictor/lictor/internal/model/tenancy"
)

var (
	errSharedIdentity = errs.New(errs.Conflict,
		"the peer's services cannot be called: the peer shares its trust domain with another cluster "+
			"(give the peer its own connect.ca_config.cluster_id), "+
			"or a second peering connects to the same partition (delete the other peering)")
	errIdentityFree = errs.New(errs.Unavailable, "reconnecting, because the peering that conflicted with this one has ended")
)

// claimIdentity reports whether the identity in r may be stored, and otherwise keeps r for checkWithheld. The caller holds
// x.identity.
func (x *exchange) claimIdentity(r *peering.Remote) (bool, error) {
	owns, err := ownsIdentity(x.Store.Read(), x.peering, r)
	if err != nil || owns {
		x.withheld.Store(nil)
		return owns, err
	}
	x.withheld.Store(r)
	x.log.Warn(errSharedIdentity.Error())
	x.recordFailure(errSharedIdentity)
	return false, nil
}

// checkWithheld returns an error, which ends the stream, once the peer's identity is free. With the next stream both
// clusters decide again.
func (x *exchange) checkWithheld() error {
	x.identity.Lock()
	defer x.identity.Unlock()
	r := x.withheld.Load()
	if r == nil {
		return nil
	}
	owns, err := ownsIdentity(x.Store.Read(), x.peering, r)
	if err == nil && owns {
		return errIdentityFree
	}
	return err
}

// ownsIdentity reports whether the trust domain in r belongs to the cluster of p alone. Otherwise certificates of that peer
// could name services of this cluster or of another peer: clusters have the same one if they were configured with the same
// connect.ca_config.cluster_id. Two peerings with one cluster have to be with different partitions, which are part of the
// names: anybody can present the roots of another cluster beside its own.
func ownsIdentity(tx *state.Tx, p *peering.Peering, r *peering.Remote) (bool, error) {
	root, err := tx.ActiveCARoot(nil)
	if err != nil || root != nil && strings.EqualFold(root.TrustDomain, r.TrustDomain) {
		return false, err
	}
	all, err := tx.AllPeerings(nil)
	for _, other := range all {
		if other.ID == p.ID || !strings.EqualFold(other.Remote.TrustDomain, r.TrustDomain) || len(other.Remote.Roots) == 0 {
			continue
		}
		ended := other.State == peering.Deleting || other.State == peering.Terminated
		same := other.Partition == p.Partition && partitionOf(&other.Remote) == partitionOf(r)
		known := func(root string) bool { return slices.Contains(r.Roots, root) }
		if same && !ended || !slices.ContainsFunc(other.Remote.Roots, known) {
			return false, err
		}
	}
	return true, err
}

func partitionOf(r *peering.Remote) string {
	return cmp.Or(tenancy.Fold(r.Partition), tenancy.DefaultName)
}
