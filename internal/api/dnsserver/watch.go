package dnsserver

import (
	"context"
	"sync"
	"sync/atomic"
	"time"

	"github.com/lictor/lictor/internal/lib/backoff"
)

const (
	maxWatched    = 512             // number of cached names
	blockingTime  = 5 * time.Minute // of a blocking query
	idleTime      = time.Minute     // after this time without a query a name is removed
	lookupTimeout = 7 * time.Second // timeout of a lookup
	minRetryWait  = 100 * time.Millisecond
	maxRetryWait  = 15 * time.Second
)

// watchedNames are recently used names, updated by blocking queries, so that DNS queries for them need no request.
// Other names are looked up for each query.
type watchedNames struct {
	mu    sync.RWMutex
	names map[lookupKey]*watchedName
	work  sync.WaitGroup
}

// get returns a watched name, or nil.
func (l *watchedNames) get(w lookupKey) *watchedName {
	l.mu.RLock()
	defer l.mu.RUnlock()
	return l.names[w]
}

// watchedName is the cached result for a name.
type watchedName struct {
	first       chan struct{} // closed after the first result or error
	result      atomic.Pointer[lookupResult]
	lastQuery   atomic.Int64
	outageStart atomic.Int64 // start of an outage of the servers in Unix seconds; 0 without
	cancel      context.CancelFunc
}

// lookup returns the result for w, from the cache if possible.
func (s *Server) lookup(ctx context.Context, w lookupKey) (*lookupResult, error) {
	if s.inTables(w) {
		return s.readTables(ctx, w)
	}
	f := s.watch(w)
	if now := s.latest(f); now != nil {
		return now, nil
	}
	if ctx.Err() != nil {
		return nil, ctx.Err()
	}
	ctx, cancel := context.WithTimeout(ctx, lookupTimeout)
	defer cancel()
	if f != nil {
		select {
		case <-f.first:
		case <-ctx.Done():
			return nil, ctx.Err()
		}
		if now := s.latest(f); now != nil {
			return now, nil
		}
	}
	select {
	case s.lookups <- struct{}{}:
		defer func() { <-s.lookups }()
	case <-ctx.Done():
		return nil, ctx.Err()
	}
	out, _, err := s.request(ctx, w, 0)
	return out, err
}

// latest returns the cached result of f, nil if there is none or if it is too old. f may be nil.
func (s *Server) latest(f *watchedName) *lookupResult {
	if f == nil {
		return nil
	}
	f.lastQuery.Store(time.Now().Unix())
	if s.tooOld(f) {
		return nil
	}
	return f.result.Load()
}

// tooOld reports whether the servers have been unavailable for longer than MaxStale.
func (s *Server) tooOld(f *watchedName) bool {
	since := f.outageStart.Load()
	return since != 0 && time.Since(time.Unix(since, 0)) > s.config.Load().MaxStale
}

// watch returns the watched name for w, and starts watching if the cache has room. It returns nil for names that cannot
// be cached.
func (s *Server) watch(w lookupKey) *watchedName {
	if !s.config.Load().AllowStale || w.kind == query || w.kind == reverse {
		return nil
	}
	if f := s.watched.get(w); f != nil {
		return f
	}
	s.watched.mu.Lock()
	defer s.watched.mu.Unlock()
	if f := s.watched.names[w]; f != nil {
		return f
	}
	if len(s.watched.names) >= maxWatched || s.lookupCtx.Err() != nil {
		return nil
	}
	f := &watchedName{first: make(chan struct{})}
	f.lastQuery.Store(time.Now().Unix())
	var ctx context.Context
	ctx, f.cancel = context.WithCancel(s.lookupCtx)
	if s.watched.names == nil {
		s.watched.names = map[lookupKey]*watchedName{}
	}
	s.watched.names[w] = f
	s.watched.work.Go(func() {
		defer f.cancel()
		s.runWatch(ctx, w, f)
		s.watched.mu.Lock()
		defer s.watched.mu.Unlock()
		delete(s.watched.names, w)
	})
	return f
}

// runWatch updates f with blocking queries until ctx ends. Names without instances are not watched: there could be any
// number of them.
func (s *Server) runWatch(ctx context.Context, w lookupKey, f *watchedName) {
	index, pause := uint64(0), backoff.Backoff{First: minRetryWait, Last: maxRetryWait}
	answered := false
	for ctx.Err() == nil {
		out, next, err := s.request(ctx, w, index)
		if ctx.Err() != nil {
			break
		}
		if err == nil {
			f.result.Store(out)
			f.outageStart.Store(0)
			pause.Reset()
		} else {
			f.outageStart.CompareAndSwap(0, time.Now().Unix())
		}
		if !answered {
			answered = true
			close(f.first)
		}
		if err == nil && (next == 0 || len(out.instances) == 0) {
			return
		}
		if next < index || err != nil {
			next = 0 // the servers were restored, or another one responded
		}
		if index = next; err != nil {
			pause.Wait(ctx)
		}
	}
	if !answered {
		close(f.first)
	}
}

// removeIdle stops watching names without recent queries.
func (s *Server) removeIdle() {
	now, idle := time.Now().Unix(), int64(idleTime/time.Second)
	s.watched.mu.RLock()
	defer s.watched.mu.RUnlock()
	for _, f := range s.watched.names {
		if lastQuery := f.lastQuery.Load(); lastQuery < now-idle || lastQuery > now+idle { // the latter if the clock was set back
			f.cancel()
		}
	}
}
