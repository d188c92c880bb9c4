package kv

import (
	"sync"
	"time"
)

// Renewals has the time of the last renewal of each session, in the memory of the leader: a renewal needs no write to
// the log. All methods are safe for concurrent use; the zero value is empty.
type Renewals struct {
	mu   sync.Mutex
	last map[string]time.Time // by session ID; guarded by mu
}

// Note records the creation or renewal of a session.
func (r *Renewals) Note(id string, at time.Time) {
	r.mu.Lock()
	defer r.mu.Unlock()
	if r.last == nil {
		r.last = map[string]time.Time{}
	}
	if at.After(r.last[id]) {
		r.last[id] = at
	}
}

// Len returns the number of sessions whose expiration is tracked.
func (r *Renewals) Len() int {
	r.mu.Lock()
	defer r.mu.Unlock()
	return len(r.last)
}

// Begin removes all renewals: a new leader knows of none.
func (r *Renewals) Begin() {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.last = nil
}

// Due returns the sessions with an expired TTL, and when the next session expires; the zero time if there is none.
// Sessions without a known renewal count as renewed now. Renewals of other sessions are removed. A session expires
// after one and a half times its TTL.
func (r *Renewals) Due(sessions []*Session, now time.Time) (over []*Session, next time.Time) {
	r.mu.Lock()
	defer r.mu.Unlock()
	kept := make(map[string]time.Time, len(sessions))
	for _, s := range sessions {
		ttl := s.TTLDuration()
		if ttl <= 0 {
			continue
		}
		last, known := r.last[s.ID]
		if !known {
			last = now
		}
		kept[s.ID] = last
		end := last.Add(ttl + ttl/2)
		switch {
		case !end.After(now):
			over = append(over, s)
		case next.IsZero() || end.Before(next):
			next = end
		}
	}
	r.last = kept
	return over, next
}
