package attentionapi_test

import (
	"context"
	"encoding/json"
	"maps"
	"os"
	"testing"
	"time"

	"github.com/lictor/lictor/internal/api/apitest"
	"github.com/lictor/lictor/internal/api/v1/attentionapi"
	"github.com/lictor/lictor/internal/model/catalog"
	"github.com/lictor/lictor/internal/model/ecsstatus"
	"github.com/lictor/lictor/internal/model/finding"
	"github.com/lictor/lictor/internal/model/tenancy"
)

// mixedOutages lets a check fail and the callers of api pause, while a controller's error has not lasted for its delay. It returns the
// start of the first two.
func (l *leader) mixedOutages() time.Time {
	began := l.Clock.Add(20 * time.Second)
	l.task(catalog.Passing, "")
	l.pass(10 * time.Second)
	l.task(catalog.Critical, "closed")
	l.callersFind(finding.CalledStopped)
	l.pass(5 * time.Minute)
	l.callersFind("")
	report := ecsstatus.Report{Cluster: clusterARN, Command: "controller", Error: "AccessDenied"}
	if err := l.watcher.API.SetControllerStatus(l.Root, tenancy.DefaultName, &report); err != nil {
		l.t.Fatal(err)
	}
	l.pass(30 * time.Second)
	return began
}

// The file is what the leader of 0.5.0 sends after mixedOutages.
func TestHistory_TakesOverFromRelease(t *testing.T) {
	released, err := os.ReadFile("testdata/history-0.5.0.json")
	if err != nil {
		t.Fatal(err)
	}
	l := newLeader(t)
	began := l.mixedOutages()
	follower := attentionapi.Watcher{API: l.watcher.API, Leads: func() bool { return false }}
	follower.FromLeader = func(_ context.Context, response any) error { return json.Unmarshal(released, response) }
	l.watcher.API.History = &attentionapi.History{}
	if err := follower.Round(apitest.Ctx); err != nil {
		t.Fatal(err)
	}

	for range 2 {
		l.pass(10 * time.Second)
		current, resolved := l.read(l.Root)
		starts := map[finding.Code]time.Duration{}
		for _, f := range current {
			starts[f.Code] = f.Since.Sub(began)
		}
		want := map[finding.Code]time.Duration{finding.CalledStopped: 0, finding.ProxyUnhealthy: 0, finding.ControllerFails: 5 * time.Minute}
		if !maps.Equal(starts, want) || len(resolved) > 0 {
			t.Errorf("the problems have begun after %v, and %v are resolved; want %v, and none", starts, resolved, want)
		}
		l.wantLasting(l.Root, 2)
	}
}
