package lifecycle

import (
	"context"
	"errors"
	"slices"
	"time"

	"github.com/lictor/lictor/internal/lib/backoff"
	"github.com/lictor/lictor/internal/lib/errs"
	"github.com/lictor/lictor/internal/lib/logging"
	"github.com/lictor/lictor/internal/task/stopbudget"
)

// fault is how the simulated servers fail.
type fault string

const (
	noLeader      fault = "no leader"      // requests fail at once
	frozen        fault = "frozen"         // requests get no response
	slow          fault = "slow"           // requests take up to 4 s, and may overtake each other
	lostResponses fault = "lost responses" // requests are applied, and fail
	rebuilt       fault = "rebuilt"        // requests fail, and the servers return without their data
)

var faults = []fault{noLeader, frozen, slow, lostResponses, rebuilt}

type outage struct {
	Fault    fault
	From, To time.Duration
}

var (
	errUnavailable   = errs.New(errs.Unavailable, "the servers are unavailable")
	errRevoked       = errs.New(errs.Denied, "the task is revoked")
	errUnknownToken  = errors.New("ACL not found")
	errNotRegistered = errors.New("the service is not registered")
)

// stored is what the servers have of one task.
type stored struct {
	tokens     []logging.Secret
	registered bool
	passing    bool
}

// currentOutage returns the zero outage while the servers work.
func (w *world) currentOutage() outage {
	for _, o := range w.Outages {
		if o.From <= w.now() && w.now() < o.To {
			return o
		}
	}
	return outage{}
}

// workedSince reports whether the servers have had no fault since a time, other than the tolerated ones.
func (w *world) workedSince(since time.Duration, tolerated ...fault) bool {
	return !slices.ContainsFunc(w.Outages, func(o outage) bool {
		return o.From <= w.now() && o.To > since && !slices.Contains(tolerated, o.Fault)
	})
}

// runOutage erases the data if the fault does, and notifies the tasks at its end, as their links do.
func (w *world) runOutage(o outage) {
	time.Sleep(o.To)
	w.change("the servers recover from: "+string(o.Fault), func() {
		for _, task := range w.tasks {
			if o.Fault == rebuilt {
				task.stored = stored{}
			}
			task.reconnected.send()
		}
	})
}

// request sends a request that the servers handle with apply. They do so even if the client has canceled it.
func (t *simTask) request(ctx context.Context, name string, apply func() error) error {
	if t.killed.Load() || ctx.Err() != nil {
		return errUnavailable
	}
	current := t.currentOutage()
	latency := t.upTo(100 * time.Millisecond)
	switch current.Fault {
	case noLeader, rebuilt:
		backoff.For(ctx, latency)
		return errUnavailable
	case frozen:
		backoff.For(ctx, current.To-t.now())
		return errUnavailable
	case slow:
		latency = t.upTo(4 * time.Second)
	}

	response := make(chan error, 1)
	time.AfterFunc(latency, func() { t.change(t.name+": the servers handle "+name, func() { response <- apply() }) })
	select {
	case err := <-response:
		if current.Fault == lostResponses {
			return errUnavailable
		}
		return err
	case <-ctx.Done():
		return ctx.Err()
	}
}

// simIssuer implements tasktoken.Issuer, so that the real Owner holds the token.
type simIssuer struct{ *simTask }

func (i simIssuer) Login(ctx context.Context) (logging.Secret, error) {
	ctx, end := stopbudget.WithGrace(ctx)
	defer end()
	secret := logging.Secret(i.now().String())
	return secret, i.request(ctx, "a login", func() error {
		if i.revoked.Load() {
			return errRevoked
		}
		i.stored.tokens = append(i.stored.tokens, secret)
		return nil
	})
}

func (i simIssuer) Logout(ctx context.Context, secret logging.Secret) error {
	return i.request(ctx, "a logout", func() error {
		i.stored.tokens = slices.DeleteFunc(i.stored.tokens, func(token logging.Secret) bool { return token == secret })
		return nil
	})
}
