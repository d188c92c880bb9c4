package builtinproxy

import (
	"context"
	"net"
	"time"

	"github.com/lictor/lictor/internal/mesh/builtinproxy/pacing"
)

const (
	// maxConnecting limits the connections to a target that are being established. The handshakes of a burst would otherwise wait at
	// the instances until all are overdue, and each would then be repeated with other instances.
	maxConnecting = 64
	// connectStall is the time without a new connection after which as many more may start: an instance is failing, not busy.
	connectStall = 250 * time.Millisecond
	// oldestClientEvery gives the oldest clients few turns. In an overload they time out before their responses, and lose the
	// connections with which a pool would recover.
	oldestClientEvery = 8
)

// connectQueue paces the new connections to a target.
type connectQueue struct {
	remote *pacing.Pacer // for the CPU of the instances
	local  *pacing.Pacer // for that of this proxy
}

// full reports whether another connection would have to wait.
func (q *connectQueue) full() bool { return q.remote.Full() || q.local.Full() }

// queueFor returns the queue of the target with a server name.
func (u *upstream) queueFor(name string) *connectQueue {
	q, found := u.queues.Load(name)
	if !found {
		q, _ = u.queues.LoadOrStore(name, &connectQueue{
			remote: pacing.NewPacer(maxConnecting, connectStall, oldestClientEvery),
			local:  pacing.NewHandshakePacer(oldestClientEvery),
		})
	}
	return q.(*connectQueue)
}

// awaitTurn waits until a connection to the target with a server name may be opened for a client, which may be nil. The caller
// connects with the returned context, which ends if the client gives up, and then calls leave.
func (u *upstream) awaitTurn(ctx context.Context, name string, client net.Conn) (_ context.Context, leave func()) {
	ctx, cancel := context.WithCancelCause(ctx)
	waiter := &waitingClient{conn: client, upstream: u, since: time.Now(), drop: cancel}
	waiter.checkAfter(abandonInterval)

	q := u.queueFor(name)
	leaveRemote, waitedRemote := q.remote.Enter(ctx)
	leaveLocal, waitedLocal := q.local.Enter(ctx)
	if waitedRemote || waitedLocal {
		waiter.check()
	}

	// An attempt has to last until it is overdue. With impatient clients, the proxy would otherwise never learn which instance hangs.
	waiter.checkAfter(max(u.ConnectTimeout, defaultConnect) / 5)
	return ctx, func() {
		waiter.stop()
		cancel(nil)
		leaveLocal()
		leaveRemote()
	}
}
