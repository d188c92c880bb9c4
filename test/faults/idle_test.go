//go:build ci || release

package faults

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"io"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"
	"time"

	"github.com/lictor/lictor/internal/cluster/fsm"
	"github.com/lictor/lictor/internal/cluster/state"
	"github.com/lictor/lictor/internal/lib/snapshot"
	"github.com/lictor/lictor/test/support/cluster"
	"github.com/lictor/lictor/test/support/tier"
)

// idleTime is how long an idle cluster must not write to its log.
func idleTime() time.Duration {
	if tier.Release.Enabled() {
		return time.Minute
	}
	return 10 * time.Second
}

// Three servers, two client agents with passing checks every second, and two tasks without a client agent are idle for
// a while. The logs of the servers must not grow.
func TestCluster_IdleWithoutWrites(t *testing.T) {
	tier.In(t, "release:faults")
	t.Parallel()
	aws := startAWS(t)
	useStored := time.Now().Add(time.Minute) // at the earliest
	c := startStableCluster(t, 2, awsEnv(aws)...)
	startTasks(t, c, aws)
	web := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) {
		fmt.Fprint(w, time.Now()) // changes of the output alone are synced later (check_update_interval)
	}))
	defer web.Close()
	ctx := t.Context()
	for _, a := range c.Clients {
		agent := newCaller(a.HTTP, requestTimeout)
		defer agent.close()
		for _, name := range []string{"web", "api"} {
			must(t, agent.do(ctx, http.MethodPut, "/v1/agent/service/register", map[string]any{
				"Name": name, "Port": 80, "Checks": []any{
					map[string]any{"Name": "alive", "CheckID": name + "-alive", "HTTP": web.URL, "Interval": "1s"},
					map[string]any{"Name": "port", "CheckID": name + "-port", "TCP": web.Listener.Addr().String(), "Interval": "1s"},
					map[string]any{"Name": "word", "CheckID": name + "-word", "TTL": "1h", "Status": "passing"},
				},
			}, nil))
		}
		allPass(ctx, t, agent, a.Name, 7)
	}
	for attempt := 1; ; attempt++ {
		events, before := eventsOf(c), awaitIdle(ctx, t, c)
		if time.Until(useStored) < idleTime()+5*time.Second {
			awaitStoredUse(t, c.Servers[0])
			before = awaitIdle(ctx, t, c)
		}
		<-time.After(idleTime())
		after := lastIndexes(ctx, t, c)
		switch {
		case after == before:
			return
		case attempt < attempts && eventsOf(c) != events:
			t.Log("the machine is so busy that there was an election, or a member was taken for dead: not idle, once more")
		default:
			t.Fatalf("in %v without a change the logs of the servers went from %v to %v", idleTime(), before, after)
		}
	}
}

// awaitStoredUse waits for the one write of the day that records the use of the management token, a minute after the servers' start.
// Only a snapshot shows it.
func awaitStoredUse(t *testing.T, server *cluster.Agent) {
	t.Helper()
	client := managementClient(t, server)
	for deadline := time.Now().Add(3 * time.Minute); time.Now().Before(deadline); <-time.After(time.Second) {
		var archive io.ReadCloser
		again(t, func() (err error) {
			archive, _, err = client.Snapshot().Save(nil)
			return err
		})
		var content bytes.Buffer
		_, err := snapshot.Read(archive, &content)
		must(t, errors.Join(err, archive.Close()))

		store := state.New()
		must(t, fsm.New(store).Restore(io.NopCloser(&content)))
		token, err := store.Read().TokenBySecret(nil, cluster.Management)
		must(t, err)
		used, err := store.Read().LastUse(token.AccessorID)
		if must(t, err); !used.IsZero() {
			return
		}
	}
	t.Fatal("the use of the management token is not stored")
}

// eventsOf counts elections and membership changes.
func eventsOf(c *cluster.Cluster) (events int) {
	for _, times := range c.Elections() {
		events += times
	}
	for _, s := range c.Servers {
		events += strings.Count(s.Log(), "EventMember")
	}
	return events
}

// attempts limits the retries after an election or membership change.
const attempts = 5

// awaitIdle waits until the logs of the servers do not change any more, and returns their last entries.
func awaitIdle(ctx context.Context, t *testing.T, c *cluster.Cluster) [3]string {
	t.Helper()
	before := lastIndexes(ctx, t, c)
	for calm := 0; calm < 2; calm++ {
		<-time.After(time.Second)
		if now := lastIndexes(ctx, t, c); now != before {
			before, calm = now, 0
		}
	}
	return before
}

// requestTimeout is the timeout for requests that wait for an event.
const requestTimeout = 40 * time.Second

// allPass waits until a node has this number of checks and all are passing.
func allPass(ctx context.Context, t *testing.T, agent *caller, node string, checks int) {
	t.Helper()
	deadline := time.Now().Add(requestTimeout)
	index := "0"
	for time.Now().Before(deadline) {
		var list []struct{ Status string }
		var err error
		index, err = agent.block(ctx, "/v1/health/node/"+node+"?wait=5s&index="+index, &list)
		must(t, err)
		passing := 0
		for _, check := range list {
			if check.Status == "passing" {
				passing++
			}
		}
		if passing == checks && len(list) == checks {
			return
		}
	}
	t.Fatalf("the checks of %s do not pass", node)
}

// lastIndexes returns the last log entry of each server.
func lastIndexes(ctx context.Context, t *testing.T, c *cluster.Cluster) (last [3]string) {
	t.Helper()
	for i, s := range c.Servers {
		server := newCaller(s.HTTP, requestTimeout)
		var self struct{ Stats map[string]map[string]string }
		must(t, server.do(ctx, http.MethodGet, "/v1/agent/self", nil, &self))
		server.close()
		if last[i] = self.Stats["raft"]["last_log_index"]; last[i] == "" {
			t.Fatalf("%s does not say how long its log is: %v", s.Name, self.Stats["raft"])
		}
	}
	return last
}
