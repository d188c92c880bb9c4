package meshca

import (
	"context"
	"maps"
	"sync"
	"time"

	"github.com/hashicorp/go-memdb"

	"github.com/lictor/lictor/internal/lib/backoff"
	"github.com/lictor/lictor/internal/lib/logging"
	"github.com/lictor/lictor/internal/model/ca"
)

const (
	providerTimeout = 45 * time.Second
	probeInterval   = time.Minute // between checks of the provider, which detect an outage before a renewal is due
)

// retries returns the waits after errors of a provider.
func retries(provider string) backoff.Backoff {
	if provider == ca.PCAProvider { // a certificate is billed even if it cannot be fetched or used
		return backoff.Backoff{First: time.Second, Last: 15 * time.Minute}
	}
	return backoff.Backoff{First: 500 * time.Millisecond, Last: 30 * time.Second}
}

// Run keeps an intermediate for the active and for the pending root, if they are external, until ctx is done.
func (s *Signers) Run(ctx context.Context) error {
	for s.CatchUp(ctx) != nil { // the log that is replayed at the start has the providers of the past
		if !backoff.For(ctx, 200*time.Millisecond) {
			break
		}
	}
	for ctx.Err() == nil {
		changed := memdb.NewWatchSet()
		changed.Add(s.Store.RestoredCh())
		stored, err := s.Store.Read().CAState(changed)
		if err != nil {
			return err
		}
		run, stop := context.WithCancel(ctx)
		var keeping sync.WaitGroup
		used := map[string]bool{}
		for _, root := range []*ca.Root{stored.Active(), stored.Pending()} {
			if root != nil && root.IsExternal() {
				used[root.ID] = true
				keeping.Go(func() { s.keep(run, root, stored.ConfigOf(root)) })
			}
		}
		s.mu.Lock()
		maps.DeleteFunc(s.entries, func(id string, _ entry) bool { return !used[id] })
		s.mu.Unlock()
		_ = changed.WatchCtx(ctx) // only fails with the error of ctx
		stop()
		keeping.Wait()
	}
	return nil
}

func (s *Signers) open(root *ca.Root) (ca.External, error) {
	settings, err := root.ExternalSettings()
	if err != nil {
		return nil, err
	}
	return s.Open(root.Provider, settings)
}

// keep renews the intermediate of a root and the credentials for its provider, until ctx is done.
func (s *Signers) keep(ctx context.Context, root *ca.Root, config *ca.Config) {
	by, err := s.open(root)
	s.update(root.ID, func(e *entry) { e.maintainErr = err })
	if err != nil {
		s.Log.Error("the stored settings of the mesh CA's provider are invalid", "provider", root.Provider, logging.Err, err)
		return
	}
	var maintaining sync.WaitGroup
	defer maintaining.Wait()
	if m, ok := by.(ca.Maintainer); ok {
		maintaining.Go(func() { s.repeat(ctx, root, m.Maintain, func(e *entry, err error) { e.maintainErr = err }) })
	}
	refresh := func(ctx context.Context) (time.Duration, error) {
		return probeInterval, s.refresh(ctx, by, root, config)
	}
	s.repeat(ctx, root, refresh, func(e *entry, err error) { e.err = err })
}

// repeat calls use again after the time that it returns, until that is 0 or ctx is done. It records and retries errors.
func (s *Signers) repeat(ctx context.Context, root *ca.Root, use func(context.Context) (time.Duration, error), record func(*entry, error)) {
	pause := retries(root.Provider)
	for {
		limited, cancel := context.WithTimeout(ctx, providerTimeout)
		next, err := use(limited)
		cancel()
		if ctx.Err() != nil {
			return
		}
		s.update(root.ID, func(e *entry) { record(e, err) })
		if err != nil {
			s.Log.Warn("failed to use the provider of the mesh CA; retrying", "provider", root.Provider, logging.Err, err)
			next = pause.Next()
		} else {
			pause.Reset()
		}
		if err == nil && next == 0 || !backoff.For(ctx, next) {
			return
		}
	}
}

// refresh replaces the intermediate if that is due, and otherwise checks that the provider could sign one.
func (s *Signers) refresh(ctx context.Context, by ca.External, root *ca.Root, config *ca.Config) error {
	now, life := time.Now().UTC(), config.IntermediateTTL()
	if e := s.entry(root.ID); e.intermediate != nil && e.life == life && now.Before(e.intermediate.RenewAt) {
		return by.Check(ctx, root)
	}
	next, err := ca.NewIntermediate(ctx, by, root, life, now)
	if err == nil {
		s.use(root, next, life)
	}
	return err
}

func (s *Signers) use(root *ca.Root, next *ca.Intermediate, life time.Duration) {
	s.update(root.ID, func(e *entry) { e.intermediate, e.life = next, life })
	s.Log.Info("received an intermediate certificate of the mesh CA", "provider", root.Provider, "not_after", next.NotAfter)
}
