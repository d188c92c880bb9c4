package trafficapi_test

import (
	"context"
	"net/url"
	"strings"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/lictor/lictor/internal/api/apitest"
	"github.com/lictor/lictor/internal/api/v1/configapi"
	"github.com/lictor/lictor/internal/api/v1/trafficapi"
	"github.com/lictor/lictor/internal/cluster/gossip"
	"github.com/lictor/lictor/internal/mesh/callstats"
	"github.com/lictor/lictor/internal/model/configentry"
)

// recordEvents returns the graph of a server that has run for some time before its first minute. A proxy reports to it, and in each
// minute something happens to another agent. "x" is a minute with a value, and "-" an unknown one.
func recordEvents(t *testing.T, first time.Duration, otherIsServer bool, events []string) (graph string) {
	time.Sleep(time.Minute + 5*time.Second - first) // This advances synctest's clock, like the sleeps below.
	w := apitest.NewWorld(t)
	w.Now = time.Now
	var other atomic.Pointer[callstats.History]
	other.Store(&callstats.History{})
	e, known := trafficapi.Graph{Intentions: &configapi.Intentions{Backend: w.Backend}}, heard()
	known.Recorded = &callstats.Series{}
	known.Members = func() []gossip.Member {
		return []gossip.Member{{Name: known.Node, Server: true}, {Name: "other", Server: otherIsServer}}
	}
	known.Others = func(context.Context, url.Values) []callstats.AgentCounts {
		if h := other.Load(); h != nil {
			return []callstats.AgentCounts{h.AgentCounts("other")}
		}
		return nil
	}
	ctx, cancel := context.WithCancel(t.Context())
	defer cancel()
	go e.RecordTraffic(ctx, known, func(context.Context) bool { return true })

	for _, event := range events {
		time.Sleep(time.Until(time.Now().Truncate(time.Minute).Add(50 * time.Second)))
		switch event {
		case "dead":
			other.Store(nil)
		case "restart", "restart-idle":
			other.Store(&callstats.History{})
		}
		known.History.Add(traffic("shop", "api", 60))
		if event == "calls" || event == "restart" {
			other.Load().Add(traffic("web", "api", 60))
		}
		time.Sleep(20 * time.Second)
	}
	_, minutes := known.Recorded.Sum(e.Time(), func(s configentry.Service) bool { return s.Name == "api" })
	for _, m := range minutes[len(minutes)-len(events):] {
		graph += map[bool]string{true: "-", false: "x"}[m == nil]
	}
	return graph
}

func TestRecordTraffic_ServerLosesCounts(t *testing.T) {
	for _, c := range []struct {
		first        time.Duration
		server       bool
		events, want string
	}{
		{time.Minute, true, "calls calls idle idle calls", "xxxxx"},
		{time.Minute, true, "calls restart calls restart restart calls", "x-x--x"},
		{time.Minute, true, "calls restart-idle idle", "x-x"},
		{time.Minute, true, "calls dead dead restart calls", "x-xxx"},
		{time.Minute, true, "idle dead restart-idle", "xxx"},
		{time.Minute, false, "calls restart dead idle", "xxxx"},
		{30 * time.Second, true, "calls calls", "-x"},
	} {
		synctest.Test(t, func(t *testing.T) {
			if got := recordEvents(t, c.first, c.server, strings.Fields(c.events)); got != c.want {
				t.Errorf("%+v: the graph is %s", c, got)
			}
		})
	}
}
