package ui_test

import (
	"net/url"
	"strings"
	"testing"
)

// Each read of findings makes a server collect the reports of all agents. A leader of 0.7.0 ignores ?calls.
func TestMap_ReadsFindingsOnce(t *testing.T) {
	s := newSite(t)
	s.logIn(s.Token("admin", `service_prefix "" { policy = "read", intentions = "read" } node_prefix "" { policy = "read" }`))
	s.breakShop()
	reads := s.countReads("/v1/connect/problems")
	current := s.get("/ui/map").Body.String()
	if reads.Load() != 0 {
		t.Errorf("the map reads /v1/connect/problems %d times beside the overview, want 0", reads.Load())
	}

	s.onQuery = func(q url.Values) { q.Del("calls") }
	old := s.get("/ui/map").Body.String()
	if reads.Load() != 1 || current != old || !strings.Contains(old, "calls fail") {
		t.Errorf("with an old leader the map reads the findings %d times, want once, and the same failures as\n%s\nbut has\n%s",
			reads.Load(), current, old)
	}
}
