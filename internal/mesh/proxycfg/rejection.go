package proxycfg

import (
	"context"
	"strings"
	"time"

	"github.com/lictor/lictor/internal/lib/backoff"
)

// maxRejection limits the text of a rejection, in bytes.
const maxRejection = 2048

// SetRejection records why the proxy runs without a part of its configuration, "" if it has all. text must have no secrets.
func (a *Acks) SetRejection(text string) {
	if text = strings.ToValidUTF8(text[:min(len(text), maxRejection)], ""); text != a.Rejection() {
		a.rejection.Store(new(strings.Clone(text)))
		a.changed.Notify()
	}
}

// Rejection returns the text of SetRejection. a may be nil.
func (a *Acks) Rejection() string {
	if a == nil || a.rejection.Load() == nil {
		return ""
	}
	return *a.rejection.Load()
}

// ForwardRejections is Forward for the text of SetRejection.
func (a *Acks) ForwardRejections(ctx context.Context, send func(text string) error) {
	forward(ctx, a, a.Rejection, send)
}

// forward calls send after each change of a value of a, until ctx is done. It retries after an error.
func forward[V comparable](ctx context.Context, a *Acks, current func() V, send func(V) error) {
	var sent V
	for pause := (backoff.Backoff{First: 100 * time.Millisecond, Last: 5 * time.Second}); ctx.Err() == nil; {
		changed := a.changed.Next()
		if value := current(); value != sent {
			if send(value) != nil {
				pause.Wait(ctx)
				continue
			}
			sent = value
			pause.Reset()
		}
		select {
		case <-changed:
		case <-ctx.Done():
		}
	}
}
