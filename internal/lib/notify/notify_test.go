package notify

import "testing"

func isClosed(ch <-chan struct{}) bool {
	select {
	case <-ch:
		return true
	default:
		return false
	}
}

func TestSignal_WakesEarlierWaitersOnly(t *testing.T) {
	var s Signal
	s.Notify() // without waiters
	first, second := s.Next(), s.Next()
	if isClosed(first) {
		t.Error("a channel is closed by a Notify before Next")
	}
	s.Notify()
	if !isClosed(first) || !isClosed(second) {
		t.Error("Notify does not close all channels")
	}
	if isClosed(s.Next()) {
		t.Error("the channel for the next change is closed")
	}
}
