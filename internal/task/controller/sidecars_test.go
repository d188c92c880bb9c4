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
	web, plain := start("127.0.0.2", "web", "consul-ecs"), start("127.0.0.3", "db", "logs")
	start("127.0.0.4", "unregistered", "consul-ecs")
	want := map[string]netip.AddrPort{web: netip.MustParseAddrPort("127.0.0.2:20000")}
	report := func(ids ...string) {
		if got, err := c.ecs.sidecars(t.Context(), ids); err != nil || !maps.Equal(got, want) {
			t.Errorf("sidecars(%q) = %v, %v, want %v", ids, got, err, want)
		}
	}

	report(web, plain, strings.Repeat("0", 32), "no ID")
	if calls := c.calls(func() { report(web, plain) }); calls != 0 {
		t.Errorf("the second report took %d requests to ECS, want none", calls)
	}
	clear(want)
	report(plain)
}
