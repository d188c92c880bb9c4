//go:build ci || release

package faults

import (
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/lictor/lictor/test/support/tier"
)

// The test kills a client agent and starts it again: the service stays passing in the catalog. If the application ends
// while the agent is stopped, the status changes after the first check, not after a whole interval.
func TestRestart_AgentOfAHealthyService(t *testing.T) {
	tier.In(t, "release:faults")
	t.Parallel()
	c := startStableCluster(t, 1)
	probed := make(chan struct{}, 1000)
	app := httptest.NewServer(http.HandlerFunc(func(http.ResponseWriter, *http.Request) { probed <- struct{}{} }))
	defer app.Close()
	ctx, client := t.Context(), c.Clients[0]
	agent, server := newCaller(client.HTTP, requestTimeout), newCaller(c.Servers[0].HTTP, requestTimeout)
	defer agent.close()
	defer server.close()
	must(t, agent.do(ctx, http.MethodPut, "/v1/agent/service/register", map[string]any{
		"Name": "web", "Port": 80, "Check": map[string]any{"HTTP": app.URL, "Interval": "1h"},
	}, nil))
	type check struct {
		Status      string
		ModifyIndex uint64
	}
	// waits until the service has this status, and returns the check
	status := func(want string) check {
		t.Helper()
		for index, deadline := "0", time.Now().Add(requestTimeout); time.Now().Before(deadline); {
			var checks []check
			var err error
			index, err = server.block(ctx, "/v1/health/checks/web?wait=5s&index="+index, &checks)
			must(t, err)
			if len(checks) == 1 && checks[0].Status == want {
				return checks[0]
			}
		}
		t.Fatalf("the service is never %s", want)
		return check{}
	}
	before := status("passing")
	saved := filepath.Join(client.Dir, "data", "checks", "state", "results")
	for deadline := time.Now().Add(requestTimeout); ; <-time.After(10 * time.Millisecond) {
		if text, _ := os.ReadFile(saved); strings.Contains(string(text), `"passing"`) {
			break
		}
		if time.Now().After(deadline) {
			t.Fatal("the results of checks are not saved")
		}
	}
	client.Kill()
	for len(probed) > 0 {
		<-probed
	}
	must(t, client.Start())
	select {
	case <-probed:
	case <-time.After(requestTimeout):
		t.Fatal("the agent does not probe the application")
	}
	if after := status("passing"); after != before {
		t.Errorf("the restart changed the check from %+v to %+v", before, after)
	}
	client.Kill()
	app.Close()
	must(t, client.Start())
	status("critical")
}
