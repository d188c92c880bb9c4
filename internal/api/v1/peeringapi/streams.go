// Package peeringapi has the operations and routes of cluster peering: connections to other clusters, and the services
// that are exported and imported.
package peeringapi

import (
	"context"

	"github.com/lictor/lictor/internal/model/peering"
)

// Streams are the streams to other clusters. Only the leader has them, and it alone calls these methods.
type Streams interface {
	// Status returns the state of the stream of a peering, by the ID that this cluster chose. It returns false for a
	// peering without a stream since this server became the leader.
	Status(id string) (peering.Status, bool)

	// Dial connects once to the cluster of p, which is not stored yet and has a Dialer, and closes the connection after
	// the other cluster has accepted the token and the dialer's NextSecret. It returns errs.Invalid, with the other
	// cluster's reason, if that refuses the token, and errs.Unavailable if no server with the token's certificate
	// answered in time: then p is stored nevertheless, and the stream tries again.
	Dial(ctx context.Context, p *peering.Peering) error
}
