package controller

import (
	"maps"
	"net/netip"
	"strings"
	"testing"

	"github.com/lictor/lictor/internal/dev/awslocal"
)

func TestSidecars_OnlyTasksWithOne(t *testing.T) {
	c := newCluster(t)
	start := func(address string, containers ...string) string {
		task, err := c.aws.StartTask(awslocal.TaskSpec{Role: "web", Cluster: "prod", Region: "us-west-2", IPv4: address, Containers: containers})
		if err != nil {
			t.Fatal(err)
		}
		return task.ID
	}
	web := start("127.0.0.2", "web", "consul-ecs")
	start("127.0.0.3", "db", "logs")
	want := map[string]netip.AddrPort{web: netip.MustParseAddrPort("127.0.0.2:20000")}
	report := func(registered ...string) {
		t.Helper()
		if got, err := c.ecs.sidecars(t.Context(), registered); err != nil || !maps.Equal(got, want) {
			t.Errorf("sidecars(%q) = %v, %v, want %v", registered, got, err, want)
		}
	}

	report(strings.Repeat("0", 32), "no ID")
	if calls := c.calls(func() { report(web) }); calls != 1 {
		t.Errorf("the second report took %d requests to ECS, want only the list", calls)
	}
	c.aws.StopTask(web)
	report(web)
	clear(want)
	report()
}
