package appport

import (
	"context"
	"crypto/tls"
	"errors"
	"net"
	"sync"
	"time"

	"github.com/lictor/lictor/internal/lib/notify"
	"github.com/lictor/lictor/internal/mesh/builtinproxy/meshtls"
)

// While an application accepts no connection, its proxy steers callers to other instances. It does not know whether there are any,
// so a caller that insists always gets through, and waits for the backlog as it would without the mesh. See decision 94.
const (
	// HandshakeHold is the delay of a handshake after which a built-in caller has tried another instance, and avoids this one.
	HandshakeHold = 1500 * time.Millisecond

	// Envoy tries another instance only after a failure. It ejects one after at most maxRejections, for longer than rejectionPause,
	// and makes one attempt more. An ejection can also lead to the standby, so it has to wait for frozenAfter.
	frozenAfter    = 4 * time.Second
	maxRejections  = 4
	rejectionPause = 10 * time.Second
	maxRejected    = 4096 // hosts
)

var errFrozen = errors.New("the application accepts no connections")

// Backlog is what the proxy knows of the backlog at one address.
type Backlog struct {
	turn  chan struct{} // has room for the one connection that tries again
	moved notify.Signal // a stall has ended

	mu           sync.Mutex // guards the fields below
	waiting      int
	stalledSince time.Time             // since then connections wait, and none was accepted; zero if none waits
	rejected     map[string]rejections // during this stall, by the caller's host
}

type rejections struct {
	count int
	last  time.Time
}

// wait counts a waiting connection until done is called.
func (b *Backlog) wait() (done func()) {
	b.mu.Lock()
	defer b.mu.Unlock()
	b.waiting++
	if b.waiting == 1 {
		b.stalledSince = time.Now()
	}
	return func() {
		b.mu.Lock()
		defer b.mu.Unlock()
		b.waiting--
		if b.waiting == 0 {
			b.endStall(time.Time{})
		}
	}
}

// accepted records that there was room for a connection.
func (b *Backlog) accepted() {
	b.mu.Lock()
	defer b.mu.Unlock()
	if b.waiting > 0 {
		b.endStall(time.Now())
	}
}

// endStall needs b.mu.
func (b *Backlog) endStall(next time.Time) {
	b.stalledSince = next
	b.rejected = nil
	b.moved.Notify()
}

// Admit delays or rejects a handshake during a stall. It waits at most for limit.
func (b *Backlog) Admit(ctx context.Context, hello *tls.ClientHelloInfo, limit time.Duration) error {
	if meshtls.MayBeBuiltin(hello) {
		b.Hold(ctx, limit)
		return nil
	}
	b.mu.Lock()
	defer b.mu.Unlock()
	if b.waiting == 0 {
		return nil
	}

	host, _, _ := net.SplitHostPort(hello.Conn.RemoteAddr().String()) // "" for a Unix socket
	if time.Since(b.rejected[host].last) >= rejectionPause {
		delete(b.rejected, host)
	}
	untilFrozen := frozenAfter - time.Since(b.stalledSince)
	insists := b.rejected[host].count >= maxRejections
	if insists || untilFrozen > limit || len(b.rejected) >= maxRejected || !b.staysStalled(ctx, untilFrozen) {
		return nil
	}
	if b.rejected == nil {
		b.rejected = map[string]rejections{}
	}
	b.rejected[host] = rejections{count: b.rejected[host].count + 1, last: time.Now()}
	return errFrozen
}

// Hold is Admit for a built-in caller, which is never rejected.
func (b *Backlog) Hold(ctx context.Context, limit time.Duration) {
	b.mu.Lock()
	defer b.mu.Unlock()
	if b.waiting > 0 {
		b.staysStalled(ctx, min(HandshakeHold, limit))
	}
}

// staysStalled waits for a time without b.mu, which must be held. It returns false as soon as the stall or ctx ends.
func (b *Backlog) staysStalled(ctx context.Context, d time.Duration) bool {
	moved := b.moved.Next()
	b.mu.Unlock()
	defer b.mu.Lock()
	select {
	case <-time.After(d):
		return true
	case <-moved:
	case <-ctx.Done():
	}
	return false
}
