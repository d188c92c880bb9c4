// Package notify wakes goroutines that wait for a change.
package notify

import "sync"

// Signal wakes all goroutines that wait for the next change. To miss no change, a reader calls Next before it reads the
// state, or under the lock that guards the state. The zero value is ready to use, and safe for concurrent use.
type Signal struct {
	mu   sync.Mutex
	next chan struct{} // nil without waiters
}

// Next returns a channel that the next call of Notify closes.
func (s *Signal) Next() <-chan struct{} {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.next == nil {
		s.next = make(chan struct{})
	}
	return s.next
}

// Notify closes the channels that Next has returned.
func (s *Signal) Notify() {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.next != nil {
		close(s.next)
		s.next = nil
	}
}
