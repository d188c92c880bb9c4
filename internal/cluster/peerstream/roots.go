package peerstream

import (
	"context"
	"slices"
	"time"

	"github.com/hashicorp/go-memdb"

	"github.com/lictor/lictor/internal/lib/backoff"
	"github.com/lictor/lictor/internal/model/ca"
)

// RootsAck acknowledges the receiver's roots, for its staged rotations.
type RootsAck struct {
	IDs    []string // of the roots that the sender has stored
	Behind int      `json:",omitempty"` // the number of its proxies that may lack them
}

// RootsAck returns the last acknowledgement of a peer since this server became the leader, or nil.
func (s *Streams) RootsAck(id string) *RootsAck {
	s.mu.Lock()
	defer s.mu.Unlock()
	if l := s.links[id]; l != nil {
		return l.rootsAck.Load()
	}
	return nil
}

// ackRoots passes an acknowledgement to x.acks after each change of the peer's stored roots, and while proxies catch up with it.
func (x *exchange) ackRoots(ctx context.Context) error {
	var sent RootsAck
	var awaited map[string]bool // nil until the proxies are compared with new roots
	pause := backoff.Backoff{First: 200 * time.Millisecond, Last: 10 * time.Second}
	for ctx.Err() == nil {
		changed := memdb.NewWatchSet()
		p, err := x.Store.Read().PeeringByID(changed, x.id)
		if err != nil || p == nil {
			return err
		}
		var ack RootsAck
		for _, root := range p.Remote.Roots {
			ack.IDs = append(ack.IDs, ca.RootID(root))
		}
		same := slices.Equal(ack.IDs, sent.IDs)
		if same && sent.Behind == 0 {
			_ = changed.WatchCtx(ctx) // ends with ctx, checked by the loop
			continue
		}
		if !same {
			awaited = nil
			pause.Reset()
		}
		pause.Wait(ctx)       // also limits the work that a peer can cause
		if len(ack.IDs) > 1 { // no rotation waits for a single root
			if awaited, err = x.stillBehind(ctx, awaited); err != nil {
				continue
			}
		}
		if ack.Behind = len(awaited); !same || ack.Behind != sent.Behind {
			select {
			case x.acks <- &ack:
				sent = ack
			case <-ctx.Done():
			}
		}
	}
	return nil
}

// stillBehind returns those of the awaited proxies that are unsynced; nil stands for all of the partition.
func (x *exchange) stillBehind(ctx context.Context, awaited map[string]bool) (map[string]bool, error) {
	unsynced, err := x.Unsynced(ctx)
	if err != nil {
		return awaited, err
	}
	remaining := map[string]bool{}
	for _, p := range unsynced {
		if key := p.Namespace + "/" + p.Node + "/" + p.ID; p.Partition == x.peering.Partition && (awaited == nil || awaited[key]) {
			remaining[key] = true
		}
	}
	return remaining, nil
}
