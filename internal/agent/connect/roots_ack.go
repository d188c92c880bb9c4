package connect

import (
	"context"
	"time"

	"github.com/lictor/lictor/internal/lib/logging"
	"github.com/lictor/lictor/internal/model/ca"
)

// Acknowledge calls ack with the IDs of the roots after each change. active is "" until the certificate of auto is from the active
// root. auto may be nil. It returns when ctx is done.
func (r *Roots) Acknowledge(ctx context.Context, auto *AutoEncrypt, ack func(active string, all []string) error) error {
	for ctx.Err() == nil {
		list, _, changed := r.current()
		var recheck <-chan time.Time
		if auto != nil && auto.rootChanged() {
			list.ActiveRootID, recheck = "", time.After(clockInterval)
		}
		var all []string
		for _, root := range list.Roots {
			all = append(all, root.ID)
		}
		if err := ack(list.ActiveRootID, all); err != nil {
			r.Log.Debug("the acknowledgement of the mesh CA's roots is delayed", logging.Err, err)
		}
		select {
		case <-changed:
		case <-recheck:
		case <-ctx.Done():
		}
	}
	return nil
}

// needsOldRoot reports whether the proxy may still use a leaf of an inactive root. f.mu must be held.
func (f *proxyWatch) needsOldRoot() bool {
	if len(f.snapshot.Roots) < 2 {
		return false
	}
	active := ca.RootID(f.snapshot.Roots[0])
	for _, l := range f.linked {
		if l.rootID != active && !l.denied {
			return true
		}
	}
	return f.leafRootID != active
}
