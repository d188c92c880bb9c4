package rules

import (
	"strings"
	"testing"
)

func TestGroupsForRule(t *testing.T) {
	for _, c := range []struct{ own, peer, want string }{
		{"api", "web", "api web"},
		{"api mesh", "mesh web", "mesh mesh"},
		{"team mesh", "team mesh", "mesh mesh"},
	} {
		group, peerGroup := groupsForRule(strings.Fields(c.own), strings.Fields(c.peer))
		if got := group + " " + peerGroup; got != c.want {
			t.Errorf("groupsForRule(%s; %s) = %s, want %s", c.own, c.peer, got, c.want)
		}
	}
}
