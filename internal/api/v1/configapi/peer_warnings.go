package configapi

import (
	"fmt"

	"github.com/lictor/lictor/internal/cluster/state"
	"github.com/lictor/lictor/internal/model/acl"
	"github.com/lictor/lictor/internal/model/configentry"
)

// peerWarnings warns of a redirect to a peer that does not exist. That is no error, since the peering may be established later.
// A caller without peering:read gets no warning, which would reveal the names of the peers.
func peerWarnings(tx *state.Tx, caller acl.Caller, entry *configentry.Entry) ([]string, error) {
	resolver := entry.ServiceResolver
	if resolver == nil || resolver.Redirect == nil || resolver.Redirect.Peer == "" {
		return nil, nil
	}
	if !caller.Allowed(entry.PartitionRoot(), acl.PeeringRead, "") {
		return nil, nil
	}

	peering, err := tx.Peering(nil, entry.Partition, resolver.Redirect.Peer)
	if err != nil || peering != nil {
		return nil, err
	}
	return []string{fmt.Sprintf("Redirect.Peer: there is no peering %q, so calls to %s will fail. Establish it, or correct the name",
		resolver.Redirect.Peer, entry.Name)}, nil
}
