//go:build ci || release

package faults

import (
	"fmt"
	"net/http"
	"slices"
	"testing"
	"time"

	"github.com/lictor/lictor/internal/mesh/callstats"
	"github.com/lictor/lictor/internal/model/finding"
	"github.com/lictor/lictor/test/support/cluster"
	"github.com/lictor/lictor/test/support/tier"
)

// A service is reset from four tasks to one, and then fails. Every server shows that change, also after each has been restarted.
func TestChanges_SurviveRollingRestart(t *testing.T) {
	tier.In(t, "release:faults")
	t.Parallel()
	const settings = "ui_config { enabled = true }"
	c := startWith(t, cluster.Config{Dir: t.TempDir(), Binary: consulBinary(), Servers: 3, Settings: settings})
	first := c.Servers[0]
	for i := range 4 {
		proxy := map[string]any{
			"ID": fmt.Sprint("api-", i), "Service": "api-proxy", "Kind": "connect-proxy", "Port": 20000,
			"Proxy": map[string]any{"DestinationServiceName": "api"}, "Meta": map[string]string{"task-family": "api", "task-revision": "7"},
		}
		registration := map[string]any{"Node": "ecs", "Address": "127.0.0.1", "Service": proxy}
		sendRequest(t, first, http.MethodPut, "/v1/catalog/register", registration, nil)
	}
	awaitChanges(t, currentLeader(t, c))

	for i := 1; i < 4; i++ {
		instance := map[string]any{"Node": "ecs", "ServiceID": fmt.Sprint("api-", i)}
		sendRequest(t, first, http.MethodPut, "/v1/catalog/deregister", instance, nil)
	}
	sendRequest(t, first, http.MethodPut, "/v1/config", map[string]any{"Kind": "service-defaults", "Name": "api", "Protocol": "http"}, nil)
	want := []string{"4 tasks became 1", `the service-defaults api was created: Protocol = "http"`}
	for _, s := range c.Servers {
		awaitChanges(t, s, want...)
	}
	for _, s := range c.Servers {
		restart(t, s)
		awaitChanges(t, s, want...)
	}

	failure := callstats.Failure{Cause: callstats.AppErrors, Failed: 60, Calls: 60, All: true}
	status := callstats.Status{ID: "api-0", Node: "ecs", Proxy: callstats.EnvoyProxy, Failures: []callstats.Failure{failure}}
	sendRequest(t, first, http.MethodPut, "/v1/agent/connect/calls", map[string]any{"Service": "api", "Proxy": status}, nil)
	var problems []finding.CallProblem
	var concerns []struct{ Items []finding.Finding }
	sendRequest(t, first, http.MethodGet, "/v1/connect/problems", nil, &problems)
	sendRequest(t, first, http.MethodGet, "/v1/operator/attention", nil, &concerns)
	var found []finding.Finding
	for i := range problems {
		found = append(found, problems[i].Finding)
	}
	for _, concern := range concerns {
		found = append(found, concern.Items...)
	}
	found = slices.DeleteFunc(found, func(f finding.Finding) bool { return f.Code != finding.AppErrors })
	if len(found) != 2 {
		t.Fatalf("the errors of api are in %d of 2 lists: %v, %v", len(found), problems, concerns)
	}
	for i := range found {
		if f := &found[i]; !hasOnce(f.Changes, want) || !hasOnce(f.Changes[:len(want)], want) {
			t.Errorf("the finding has the changes %v, want %q first", f.Changes, want)
		}
	}

	page := logInToUI(t, first)
	page.base += "service?name=api"
	must(t, page.follow(`id="marks"`, `aria-label="What has changed"`, want[0]))
}

// awaitChanges waits until a server has a current history of api, with some changes.
func awaitChanges(t *testing.T, s *cluster.Agent, want ...string) {
	t.Helper()
	tick := time.NewTicker(time.Second)
	defer tick.Stop()
	for deadline := time.Now().Add(2 * time.Minute); ; <-tick.C {
		var history struct {
			Changes      []finding.Change
			ChangesSince time.Time
		}
		err := readJSON(s, "/v1/connect/traffic/history/api?stale", &history)
		if err == nil && !history.ChangesSince.IsZero() && hasOnce(history.Changes, want) {
			return
		}
		if time.Now().After(deadline) {
			t.Fatalf("%s has the history %+v, %v, want %q", s.Name, history, err, want)
		}
	}
}

func hasOnce(changes []finding.Change, texts []string) bool {
	counts := map[string]int{}
	for _, c := range changes {
		counts[c.What]++
	}
	return !slices.ContainsFunc(texts, func(text string) bool { return counts[text] != 1 })
}
