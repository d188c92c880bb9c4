package proxyfeed

import (
	"context"
	"time"

	"github.com/lictor/lictor/internal/lib/admission"
	"github.com/lictor/lictor/internal/lib/backoff"
	"github.com/lictor/lictor/internal/model/acl"
)

// rowWatch is a goroutine that waits for the rows of a feed and for the expiry of its tokens. Both are rare, so it outlasts many
// snapshots of a group. Without it each of those would add every sidecar to a dozen channels again, which all sidecars share.
type rowWatch struct {
	cancel context.CancelFunc
	done   chan struct{} // closed when the goroutine ends
}

// wait returns when there may be something new.
func (f *Feed) wait(ctx context.Context) error {
	if f.watch == nil {
		f.startWatch()
	}
	var replaced <-chan struct{}
	if f.group != nil {
		replaced = f.sidecar.replaced
	}
	select {
	case <-f.watch.done:
		f.stopWatch()
	case <-replaced:
	case <-ctx.Done():
		return ctx.Err()
	}

	select {
	case <-f.stale:
		return errStale
	default:
	}
	if rest := minInterval - time.Since(f.read); rest > 0 { // a group has its own interval
		backoff.For(ctx, rest)
	}
	admission.Pace()
	return ctx.Err()
}

// startWatch sets f.watch. f.ws must not be changed afterwards.
func (f *Feed) startWatch() {
	rows, w := f.ws, &rowWatch{done: make(chan struct{})}
	var ctx context.Context
	if expiry := firstExpiry(&f.caller, f.registrar); expiry.IsZero() {
		ctx, w.cancel = context.WithCancel(context.Background())
	} else {
		ctx, w.cancel = context.WithTimeout(context.Background(), expiry.Sub(f.Time()))
	}
	go func() {
		defer close(w.done)
		_ = rows.WatchCtx(ctx) // the feed finds out what has happened
	}()
	f.watch = w
}

// stopWatch ends f.watch, if there is one, and waits for its goroutine.
func (f *Feed) stopWatch() {
	if f.watch == nil {
		return
	}
	f.watch.cancel()
	<-f.watch.done
	f.watch = nil
}

// firstExpiry returns the zero time if no token of the callers, which may be nil, expires.
func firstExpiry(callers ...*acl.Caller) (first time.Time) {
	for _, c := range callers {
		if c == nil || c.Token == nil || c.Token.ExpirationTime == nil {
			continue
		}
		if first.IsZero() || c.Token.ExpirationTime.Before(first) {
			first = *c.Token.ExpirationTime
		}
	}
	return first
}

// tokenExpired reports whether the token of a caller, which may be nil, has reached its expiry. That changes no row.
func (f *Feed) tokenExpired(c *acl.Caller) bool {
	return c != nil && c.Token != nil && c.Token.Expired(f.Time())
}
