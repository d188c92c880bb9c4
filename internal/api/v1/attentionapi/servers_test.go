package attentionapi_test

import (
	"testing"
	"time"

	"github.com/lictor/lictor/internal/cluster/autopilot"
)

func TestServers_RemovedAfterFailure(t *testing.T) {
	for _, c := range []struct{ size, expect, failed int }{{3, 3, 1}, {3, 0, 1}, {5, 3, 1}, {5, 5, 2}} {
		l, all := newLeader(t), servers(true, true, true, true, true).Servers[:c.size]
		var members []autopilot.Member
		var want []string
		for n := range all {
			all[n].ID, all[n].Expect = all[n].Name, c.expect
			if n < c.failed {
				all[n].Healthy, all[n].Status = false, autopilot.Failed
				want = append(want, "Server "+all[n].Name+" has failed")
			}
			members = append(members, all[n].Member)
		}
		l.watcher.API.AutopilotState = func() (autopilot.State, bool) { return autopilot.State{Servers: all}, true }
		l.watcher.API.Members = func() []autopilot.Member { return members }
		l.pass(20 * time.Second)
		all = all[c.failed:]
		l.pass(5 * time.Minute)
		l.want(0, want...)
		all = append(all, servers(true, true).Servers[:c.failed]...) // with other IDs
		l.pass(10 * time.Second)
		l.want(c.failed)
	}
}

func TestServers_PlannedChanges(t *testing.T) {
	for name, c := range map[string]struct {
		status         autopilot.Status
		voter, healthy bool
		quiet          time.Duration
	}{
		"a new leader": {autopilot.Alive, true, false, 4 * time.Second},
		"leaves":       {autopilot.Leaving, true, false, 20 * time.Second},
		"catches up":   {autopilot.Alive, false, false, 20 * time.Second},
		"stabilizes":   {autopilot.Alive, false, true, 20 * time.Second},
	} {
		t.Run(name, func(t *testing.T) {
			l, s := newLeader(t), servers(c.voter, true, true)
			s.Servers[0].Status, s.Servers[0].Healthy, s.Servers[0].StableSince = c.status, c.healthy, l.Clock.Add(-c.quiet)
			l.watcher.API.AutopilotState = func() (autopilot.State, bool) { return s, true }
			l.want(0)
			l.pass(10 * time.Second)
			l.want(0, "Server s1")
		})
	}
}
