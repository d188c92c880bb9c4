package e2e

import (
	"context"
	"strings"
	"testing"

	"github.com/hashicorp/consul/api"

	"github.com/lictor/lictor/internal/dev/awslocal/taskrun"
	"github.com/lictor/lictor/test/support/tier"
)

// The test follows the published ECS example for locality-aware routing: a client, and a server in two availability zones. Calls
// stay in the client's zone as long as the server runs there.
func TestLocalityAwareRouting_Tasks(t *testing.T) {
	tier.In(t, "release:tasks")
	t.Parallel()
	ctx, cancel := context.WithTimeout(t.Context(), lifeTime)
	defer cancel()
	dc := startDatacenter(t, ctx, "dc1", "")
	dc.reach(t)
	dc.write(t, &api.ProxyConfigEntry{
		Kind: api.ProxyDefaults, Name: api.ProxyConfigGlobal, PrioritizeByLocality: &api.ServiceResolverPrioritizeByLocality{Mode: "failover"},
	})
	dc.write(t, &api.ServiceConfigEntry{Kind: api.ServiceDefaults, Name: exampleServer, Protocol: "http"})
	dc.write(t, &api.ServiceIntentionsConfigEntry{Kind: api.ServiceIntentions, Name: exampleServer, Sources: []*api.SourceIntention{
		{Name: exampleClient, Action: api.IntentionActionAllow, Precedence: 9, Type: api.IntentionSourceConsul},
	}})
	servers := dc.createService(t, dc.server(t), "a", "b")
	upstream := map[string]any{"destinationName": exampleServer, "localBindPort": 1234}
	var clients []*taskrun.Task
	var calls []*callLog
	for _, dataplane := range []string{"envoy", "built-in"} {
		client := dc.task(t, dc.application(t, exampleClient, dataplane, upstream), dataplaneContainers...)
		clients, calls = append(clients, client), append(calls, dc.countCalls(t, dataplane, client))
	}
	near, far := servers.host(t, "a"), servers.host(t, "b")
	dc.until(t, "all tasks are healthy", func() error { return dc.healthyInstances(exampleServer, 2) })
	for _, c := range calls {
		c.until(t, near, 1)
		if counted := c.next(t, 100); counted.servers[near] != counted.all {
			t.Errorf("%s: while the server runs in both zones: %s", c.client, counted)
		}
	}
	explained := dc.explain(exampleClient, exampleServer)
	if !strings.Contains(explained, " > "+exampleServer+": "+servers.tasks(t, "a")[0].IPv4) {
		t.Errorf("explained:\n%s", explained)
	}

	for _, end := range []struct {
		name          string
		stop          func(*taskrun.Task)
		calls, failed int // answered in the other zone, and failed at most until the task is replaced
	}{
		{"stops", func(task *taskrun.Task) { task.Stop("a user stops it") }, 10, 0},
		// Nothing answers at the address of a killed task, so that each call waits before it is made in the other zone.
		{"is killed", (*taskrun.Task).Kill, 1, 10},
	} {
		end.stop(servers.tasks(t, "a")[0])
		for _, c := range calls {
			t.Logf("the only task in the zone %s, %s: %s", end.name, c.client, c.reaches(t, far, end.calls))
		}
		near = servers.host(t, "a")
		for _, c := range calls {
			if counted := c.until(t, near, 10); counted.failed > end.failed {
				t.Errorf("%s loses calls when a server starts: %s", c.client, counted)
			}
		}
	}
	servers.scale(t, 0)
	dc.until(t, "no server is left", func() error { return dc.withoutInstances(exampleServer) })
	dc.end(t, clients...)
}
