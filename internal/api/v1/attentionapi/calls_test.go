package attentionapi_test

import (
	"context"
	"strings"
	"testing"
	"time"

	"github.com/lictor/lictor/internal/api/apitest"
	"github.com/lictor/lictor/internal/api/operation"
	"github.com/lictor/lictor/internal/cluster/fsm"
	"github.com/lictor/lictor/internal/cluster/raftnode"
	"github.com/lictor/lictor/internal/diagnosis/clusterdiag"
	"github.com/lictor/lictor/internal/model/catalog"
	"github.com/lictor/lictor/internal/model/tenancy"
)

func TestAttention_Deployment(t *testing.T) {
	for _, c := range []struct {
		name              string
		started, stopping time.Duration // ago; 0 is not
		other             string        // status of another task
		want              int
	}{
		{"a task starts", time.Minute, 0, catalog.Passing, 0},
		{"a task does not become healthy", 3 * time.Minute, 0, catalog.Passing, 1},
		{"a task stops", time.Hour, time.Minute, catalog.Passing, 0},
		{"a task stays after it stopped", time.Hour, 4 * time.Minute, catalog.Passing, 1},
		{"a task starts beside a broken one", time.Minute, 0, catalog.Critical, 1},
	} {
		w := apitest.NewWorld(t)
		ago := func(d time.Duration) string { return w.Clock.Add(-d).Format(time.RFC3339) }
		register := func(id, status, output string, meta map[string]string) {
			w.Propose(fsm.Register{
				Node:     catalog.Node{Node: "n1", Scope: tenancy.Default},
				Instance: &catalog.Instance{Service: catalog.Service{ID: id, Service: "web", Meta: meta, Scope: tenancy.Default}},
				Checks:   []catalog.Check{{CheckID: id, ServiceID: id, Status: status, Output: output, Scope: tenancy.Default}},
			})
		}
		output := "not known yet"
		if c.stopping > 0 {
			output = catalog.StoppingSince + ago(c.stopping)
		}
		register("a", catalog.Critical, output, map[string]string{catalog.MetaTaskStarted: ago(c.started)})
		register("b", c.other, "", nil)
		all, _, err := healthyAPI(w).Attention(apitest.Ctx, w.Root, "default", operation.Read{})
		got := 0
		for _, concern := range all {
			got += concern.Count
		}
		if err != nil || got != c.want {
			t.Errorf("%s: %d problems, %v, want %d", c.name, got, err, c.want)
		}
	}
}

func TestQuorum_Problems(t *testing.T) {
	up, down := clusterdiag.ServerState{Name: "s1", Voter: true, Responds: true}, clusterdiag.ServerState{Name: "s2", Voter: true}
	full := clusterdiag.ServerState{Name: "s3", Voter: true, Responds: true, Trouble: raftnode.ErrDiskFull.Error(), DiskFull: true}
	w := apitest.NewWorld(t)
	for _, c := range []struct {
		servers []clusterdiag.ServerState
		quorum  bool
		want    string
	}{
		{[]clusterdiag.ServerState{up, up, down}, true, "1 of 3 servers are not responding: s2"},
		{[]clusterdiag.ServerState{up, down}, false, "1 of 2 servers do not respond: s2"},
		{[]clusterdiag.ServerState{up, down, down, {Responds: true}}, false, "Calls between running tasks continue"},
		{[]clusterdiag.ServerState{up, up, full}, true, "Server s3 has a problem: the disk of the data directory is full: free space"},
	} {
		a := healthyAPI(w)
		a.ProbeServers = func(context.Context) []clusterdiag.ServerState { return c.servers }
		q, _, err := a.Quorum(apitest.Ctx, w.Root)
		if err != nil || q.Quorum != c.quorum || !strings.Contains(q.Problem.What+": "+q.Problem.Remedy, c.want) {
			t.Errorf("Quorum() of %+v = %+v, %v, want %v and %q", c.servers, q, err, c.quorum, c.want)
		}
	}
}
