package rules

import (
	"strings"
	"testing"

	"github.com/lictor/lictor/internal/cli/lictor/doctor/inspect"
)

func TestGroupsForRule(t *testing.T) {
	toItself := func(id string, port int) []inspect.GroupRule {
		return []inspect.GroupRule{{Protocol: "tcp", From: port, To: port, Groups: []string{id}}}
	}
	everywhere := []inspect.GroupRule{{Protocol: "-1", Ranges: []string{"0.0.0.0/0"}}}
	var n inspect.Network
	n.SetGroup(inspect.SecurityGroup{ID: "team", Ingress: toItself("team", 8080), Egress: everywhere})
	n.SetGroup(inspect.SecurityGroup{ID: "no-ingress", Egress: toItself("no-ingress", 20000)})
	n.SetGroup(inspect.SecurityGroup{ID: "no-egress", Ingress: toItself("no-egress", 20000)})

	for _, c := range []struct{ own, peer, want string }{
		{"api", "web", "api web"},
		{"api mesh", "mesh web", "mesh mesh"},
		{"team mesh", "team mesh", "mesh mesh"},
		{"no-ingress team", "no-ingress team", "no-ingress no-ingress"},
		{"no-egress team", "no-egress team", "no-egress no-egress"},
		{"no-ingress team", "team", "team team"},
	} {
		own := &inspect.NetworkInterface{Groups: strings.Fields(c.own)}
		peer := &inspect.NetworkInterface{Groups: strings.Fields(c.peer)}
		group, peerGroup := groupsForRule(&n, own, peer, 20000)
		if got := group + " " + peerGroup; got != c.want {
			t.Errorf("groupsForRule(%s; %s) = %s, want %s", c.own, c.peer, got, c.want)
		}
	}
}
