package ui_test

import (
	"testing"
)

// The parts of a page have different indexes. Nothing has changed, so the page has to wait instead of being rendered again
// and again.
func TestFollow_WaitsWithoutChange(t *testing.T) {
	s := newTeamSite(t, 3)
	s.Must("PUT", "/v1/kv/a", "x", nil)
	s.Must("PUT", "/v1/connect/intentions/exact?source=search&destination=checkout", `{"Action":"allow"}`, nil) // newer than the instances
	for _, target := range []string{"/ui/", "/ui/service?name=checkout", "/ui/nodes"} {
		index := s.get(target).Header().Get("Lictor-Index")
		answer := make(chan string, 1)
		go func() { answer <- s.get(target, "Lictor-Since: "+index).Header().Get("Lictor-Index") }()
		s.Must("PUT", "/v1/kv/a", "y", nil)
		s.breakService()
		if now := <-answer; len(now) < len(index) || len(now) == len(index) && now <= index {
			t.Errorf("%s: updated without a change: index %s after %s", target, now, index)
		}
		s.Must("PUT", "/v1/catalog/register", `{"Node":"ip-10-0-0-0","Address":"10.0.0.1","Checks":[{"CheckID":"new","ServiceID":"checkout-0","Status":"passing"}]}`, nil)
	}
}
