package deploymentapi_test

import (
	"encoding/json"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/lictor/lictor/internal/api/apitest"
	"github.com/lictor/lictor/internal/api/audit"
	"github.com/lictor/lictor/internal/cluster/fsm"
	"github.com/lictor/lictor/internal/diagnosis/canary"
	"github.com/lictor/lictor/internal/mesh/callstats"
	"github.com/lictor/lictor/internal/model/deployment"
)

func TestRound_WhatCountsAsFailed(t *testing.T) {
	with := func(requests uint64, f callstats.Failure) callstats.Status {
		return callstats.Status{Inbound: callstats.Traffic{Requests: requests}, Failures: []callstats.Failure{f}}
	}
	for _, c := range []struct {
		name   string
		status callstats.Status
		want   deployment.Result
	}{
		{"errors", failing, deployment.Worse},
		{"calls that hang", with(0, callstats.Failure{Cause: callstats.Stalled, Failed: 80, Calls: 80}), deployment.Worse},
		{"connections above a limit", with(20, callstats.Failure{Cause: callstats.Overload, Failed: 180, Calls: 200}), deployment.Worse},
		{"denials", with(200, callstats.Failure{Cause: callstats.Denied, Failed: 900, Calls: 1100}), deployment.NoWorse},
		{"a hanging upstream", with(200, callstats.Failure{Cause: callstats.Stalled, Upstream: apiService, Failed: 90}), deployment.NoWorse},
	} {
		w := newWorld(t)
		w.report(shifting(10))
		w.pass(30*time.Second, w.calling(c.status))
		stop := w.report(shifting(10))[0].Stop
		if got := w.view().Verdict; got.Result != c.want || stop != (c.want == deployment.Worse) {
			t.Errorf("%s: the verdict is %+v, and Stop is %t; want %s", c.name, got, stop, c.want)
		}
	}
}

func TestRound_RollbackIsAudited(t *testing.T) {
	w, path := newWorld(t), filepath.Join(t.TempDir(), "audit.json")
	sink := audit.Sink{Name: "a", Type: audit.TypeFile, Path: path, Exclude: []string{"GET"}}
	w.api.Audit = apitest.Must(audit.Open(audit.Config{Sinks: []audit.Sink{sink}}))(t)
	w.report(shifting(10))
	w.pass(time.Minute, w.calling(failing))
	w.wantShares("after the verdict", "50, 50, 0 standby")
	for _, status := range []deployment.Status{deployment.RollingBack, deployment.RolledBack} {
		w.report(withStatus(status))
		w.report(withStatus(status))
	}
	w.api.Audit.Close()

	var stages []string
	for line := range strings.Lines(string(apitest.Must(os.ReadFile(path))(t))) {
		var event struct {
			Payload struct {
				Stage      string
				Deployment audit.Deployment
			}
		}
		if err := json.Unmarshal([]byte(line), &event); err != nil {
			t.Fatal(err)
		}
		stages = append(stages, event.Payload.Stage)
		if d := event.Payload.Deployment; d.TaskDefinition != "api:2" || d.Failed != 200 || d.EarlierCalls != 1800 {
			t.Errorf("the event %s lacks the revision or the counts", line)
		}
	}
	if want := []string{"Withdrawn", "RollingBack", "RolledBack"}; !slices.Equal(stages, want) {
		t.Errorf("the events are %q, want %q", stages, want)
	}
}

func TestRound_NoLostUpdate(t *testing.T) {
	w := newWorld(t)
	w.report(shifting(10))
	interleave := func(other func()) {
		w.Raft.Before = func(fsm.Command) {
			w.Raft.Before = nil
			other()
		}
	}
	interleave(func() { w.report(shifting(15)) })
	w.pass(2*canary.Interval, nil)
	if v := w.view(); v.Revisions[0].Weight != 15 || v.FirstCalls.IsZero() {
		t.Errorf("SAFETY: after a report during a round the row is %+v, want both changes", v.Deployment)
	}

	interleave(func() { w.pass(30*time.Second, w.calling(failing)) })
	w.report(shifting(20))
	if v := w.view(); v.Revisions[0].Weight != 20 || len(v.Withdrawn) != 1 {
		t.Errorf("SAFETY: after a verdict during a report the row is %+v, want both changes", v.Deployment)
	}
}

func TestRound_WithoutReports(t *testing.T) {
	w := newWorld(t)
	w.report(shifting(20))
	w.pass(100*time.Second, nil)
	w.elect()
	w.pass(110*time.Second, nil)
	if w.view().Stale {
		t.Error("the deployment is stale less than two minutes after an election")
	}
	w.pass(15*time.Minute, func() { w.report() })
	if v := w.view(); !v.Stale || v.Status.Final() {
		t.Errorf("the row is %+v, want a stale one while both revisions run", v.Deployment)
	}
	w.wantShares("without reports", "40, 40, 20")
	w.report(shifting(20))
	w.pass(time.Minute, nil)
	if w.view().Stale {
		t.Error("the deployment is stale after a report")
	}

	w.deregister("3")
	w.pass(12*time.Minute, nil)
	if v := w.view(); v.Status != deployment.Unknown {
		t.Errorf("the status is %q with one revision left, want unknown", v.Status)
	}
	w.Clock = w.Clock.Add(24 * time.Hour)
	w.pass(time.Second, nil)
	if rows, err := w.State.Read().AllDeployments(nil); len(rows) != 0 || err != nil {
		t.Errorf("AllDeployments() = %v, %v a day after the end, want none", rows, err)
	}
}

func TestRound_KeepsTheReasonAtTheEnd(t *testing.T) {
	w := newWorld(t)
	w.report(shifting(10))
	w.pass(100*time.Second, w.calling(callstats.Status{Inbound: callstats.Traffic{Requests: 2}}))
	before := w.Raft.Index
	w.pass(10*time.Second, nil)
	if w.Raft.Index != before {
		t.Error("rounds without a change write to the log")
	}
	w.deregister("1")
	w.deregister("2")
	w.pass(time.Second, nil)
	w.report(withStatus(deployment.Successful))
	w.elect()
	if v := w.view(); !v.Rollback || v.Verdict.ReasonCode != canary.ReasonCallsStay || v.Verdict.Target.Calls != 2 {
		t.Errorf("the ended deployment is %+v, want that its calls have stayed away, and their number", v)
	}
}
