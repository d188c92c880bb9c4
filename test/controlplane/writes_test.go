//go:build ci || release

package controlplane

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"net/http"
	"slices"
	"sync"
	"time"

	"github.com/hashicorp/consul/api"
)

const (
	keyPrefix = "writes/"
	cloudMap  = "Cloud Map" // the client that is bound to no server
)

// write is an acknowledged write. Each has its own key.
type write struct {
	key, through       string
	sent, acknowledged time.Time
}

func (w write) String() string {
	return fmt.Sprintf("%s (acknowledged at %s through %s)", w.key, w.acknowledged.Format("15:04:05.000"), w.through)
}

// writes is the clients' own list of acknowledged writes. None may ever be lost.
type writes struct {
	mu   sync.Mutex
	sent int
	all  []write // in the order of acknowledgement
}

func (w *writes) nextKey() string {
	w.mu.Lock()
	defer w.mu.Unlock()
	w.sent++
	return fmt.Sprintf("%s%06d", keyPrefix, w.sent)
}

func (w *writes) add(key, through string, sent time.Time) {
	w.mu.Lock()
	defer w.mu.Unlock()
	w.all = append(w.all, write{key, through, sent, time.Now()})
}

// matching returns the writes for which match is true.
func (w *writes) matching(match func(write) bool) []write {
	w.mu.Lock()
	defer w.mu.Unlock()
	return slices.DeleteFunc(slices.Clone(w.all), func(one write) bool { return !match(one) })
}

func (w *writes) list() []write { return w.matching(func(write) bool { return true }) }

func (w *writes) latest() (write, bool) {
	w.mu.Lock()
	defer w.mu.Unlock()
	if len(w.all) == 0 {
		return write{}, false
	}
	return w.all[len(w.all)-1], true
}

// write writes new keys until ctx ends. Before each it reads the last write of any client, which only the one cluster can have.
func (s *system) write(ctx context.Context, through string, client *api.Client, interval time.Duration) {
	ctx, stop := context.WithCancel(ctx)
	defer stop()
	works := false
	repeat(ctx, interval, func() {
		limited, cancel := context.WithTimeout(ctx, 5*time.Second)
		defer cancel()
		err := s.readLatest(limited, client)
		if errors.Is(err, errMissing) {
			s.t.Errorf("SAFETY: a second cluster or a lost write, at %s through %s: %v", time.Now().Format(time.TimeOnly), through, err)
			stop()
			return
		}
		key, sent := s.writes.nextKey(), time.Now()
		_, writeErr := client.KV().Put(&api.KVPair{Key: key}, new(api.WriteOptions).WithContext(limited))
		if writeErr == nil {
			s.writes.add(key, through, sent)
		} else if works && through == cloudMap && ctx.Err() == nil {
			s.logf("writes pause: %v", cmp.Or(err, writeErr))
		}
		works = writeErr == nil
	})
}

var errMissing = errors.New("a consistent read misses")

// readLatest returns errMissing if a server lacks the last write, or the management token.
func (s *system) readLatest(ctx context.Context, client *api.Client) error {
	last, ok := s.writes.latest()
	if !ok {
		return nil
	}
	pair, _, err := client.KV().Get(last.key, (&api.QueryOptions{RequireConsistent: true}).WithContext(ctx))
	if status, _ := errors.AsType[api.StatusError](err); status.Code == http.StatusForbidden {
		return fmt.Errorf("%w the management token: %w", errMissing, err)
	}
	if err == nil && pair == nil {
		return fmt.Errorf("%w %v", errMissing, last)
	}
	return err
}

// writeToEachServer gives each task a client for its whole life, whether it is starting, stopping or cut off.
func (s *system) writeToEachServer() {
	known := map[string]bool{}
	repeat(s.load, 250*time.Millisecond, func() {
		for _, task := range s.Tasks() {
			if known[task.ID] {
				continue
			}
			client, err := s.Client(task)
			if err != nil { // the test has ended
				return
			}
			known[task.ID] = true
			ctx, cancel := context.WithCancel(s.load)
			s.clients.Go(func() { s.write(ctx, task.ID, client, time.Second) })
			s.clients.Go(func() {
				defer cancel()
				select {
				case <-task.Done():
				case <-ctx.Done():
				}
			})
		}
	})
}

// awaitWrite waits until a client that uses Cloud Map has made a new write; a timeout of 0 is the default.
func (s *system) awaitWrite(timeout time.Duration) {
	s.t.Helper()
	since := time.Now()
	s.Await("a write", timeout, func() error {
		if len(s.writes.matching(func(w write) bool { return w.through == cloudMap && w.sent.After(since) })) == 0 {
			return errors.New("none was acknowledged")
		}
		return nil
	})
}

// longestPause returns the longest time between two writes through Cloud Map since a time.
func (s *system) longestPause(since time.Time) (longest time.Duration) {
	for _, w := range s.writes.matching(func(w write) bool { return w.through == cloudMap }) {
		if w.acknowledged.After(since) {
			longest, since = max(longest, w.acknowledged.Sub(since)), w.acknowledged
		}
	}
	return longest.Round(100 * time.Millisecond)
}

// missing returns the writes that a server lacks.
func (s *system) missing(client *api.Client, options api.QueryOptions, want []write) []write {
	s.t.Helper()
	var keys []string
	s.Await("the keys", 0, func() (err error) {
		keys, _, err = client.KV().Keys(keyPrefix, "", &options)
		return err
	})
	slices.Sort(keys)
	return slices.DeleteFunc(slices.Clone(want), func(w write) bool {
		_, found := slices.BinarySearch(keys, w.key)
		return found
	})
}

func (s *system) expectStored(want []write) {
	s.t.Helper()
	if lost := s.missing(s.client, api.QueryOptions{RequireConsistent: true}, want); len(lost) > 0 {
		s.t.Errorf("SAFETY: %d of %d acknowledged writes are lost, from %v to %v", len(lost), len(want), lost[0], lost[len(lost)-1])
	}
}
