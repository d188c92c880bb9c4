//go:build ci || release

package faults

import (
	"context"
	"fmt"
	"io"
	"net/http"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/lictor/lictor/internal/mesh/callstats"
	"github.com/lictor/lictor/internal/model/finding"
	"github.com/lictor/lictor/internal/model/lasting"
	"github.com/lictor/lictor/test/support/cluster"
	"github.com/lictor/lictor/test/support/programs"
	"github.com/lictor/lictor/test/support/tier"
)

// Two of three servers are killed ten times, and one of them wins each election. api keeps failing, and db has failed earlier.
func TestAlarm_OutlastsLostQuorum(t *testing.T) {
	tier.In(t, "release:faults")
	t.Parallel()
	s := startAlarmStory(t, consulBinary())
	restarted, erased := 0, 0
	for range 10 {
		before := s.awaitHistory()
		s.killMajority()
		leader := s.restartMajority()
		alarmStays, resolvedStays := s.watch(leader, before)
		if !alarmStays {
			restarted++
		}
		if !resolvedStays {
			erased++
		}
	}
	if restarted+erased > 0 {
		t.Errorf("in 10 losses of the quorum, the alarm has started again %d times, and the resolved problem was erased %d times",
			restarted, erased)
	}
}

func TestAlarm_SurvivorOfLastRelease(t *testing.T) {
	tier.In(t, "release:faults")
	t.Parallel()
	released, err := programs.Release("consul", programs.LastRelease)
	must(t, err)
	s := startAlarmStory(t, released)
	before := s.awaitHistory()
	for range 2 {
		s.killMajority()
		if alarmStays, resolvedStays := s.watch(s.restartMajority(), before); !alarmStays || !resolvedStays {
			t.Fatalf("the alarm stays: %t, the resolved problem stays: %t, want both", alarmStays, resolvedStays)
		}
	}
}

// The survivor responds only after the new leader has begun a history of its own.
func TestAlarm_SurvivorRespondsLate(t *testing.T) {
	tier.In(t, "release:faults")
	t.Parallel()
	s := startAlarmStory(t, consulBinary())
	before := s.awaitHistory()
	s.killMajority()
	must(t, s.survivor.Pause())
	leader := s.restartMajority()
	awaitChanges(t, leader)
	must(t, s.survivor.Resume())

	s.eventually("the survivor's history at the leader", func() bool {
		got, _ := readProblemHistory(leader)
		return got.alarm.Equal(before.alarm)
	})
	if alarmStays, resolvedStays := s.watch(leader, before); !alarmStays || !resolvedStays {
		t.Errorf("the alarm stays: %t, the resolved problem stays: %t, want both", alarmStays, resolvedStays)
	}
}

func TestAlarm_StaysInMetricsWithoutLeader(t *testing.T) {
	tier.In(t, "release:faults")
	t.Parallel()
	s := startAlarmStory(t, consulBinary())
	s.awaitHistory()
	s.killMajority()
	s.eventually("the alarm in the survivor's metrics", func() bool {
		return hasMetric(s.survivor, "consul_lasting_error{") && hasMetric(s.survivor, "consul_lasting_errors ")
	})
	s.restartMajority()
	s.eventually("the end of the survivor's series", func() bool { return !hasMetric(s.survivor, "consul_lasting_error{") })
}

// alarmStory is a cluster whose first server has such long timeouts that it rarely wins an election.
type alarmStory struct {
	t        *testing.T
	cluster  *cluster.Cluster
	survivor *cluster.Agent
	majority []*cluster.Agent
	dbFails  atomic.Bool
	changes  int
}

func startAlarmStory(t *testing.T, survivorBinary string) *alarmStory {
	c := startWith(t, cluster.Config{
		Dir: t.TempDir(), Binary: consulBinary(), Servers: 3, RaftMultipliers: []int{10, 2, 2},
		Settings: `telemetry { prometheus_retention_time = "1m" }`,
	})
	s := &alarmStory{t: t, cluster: c, survivor: c.Servers[0], majority: c.Servers[1:]}
	if survivorBinary != consulBinary() {
		s.survivor.Use(survivorBinary)
		restart(t, s.survivor)
	}
	for _, name := range []string{"api", "db"} {
		proxy := map[string]any{
			"ID": name, "Service": name + "-proxy", "Kind": "connect-proxy", "Port": 20000,
			"Proxy": map[string]any{"DestinationServiceName": name},
		}
		registration := map[string]any{"Node": "ecs", "Address": "127.0.0.1", "Service": proxy}
		sendRequest(t, s.survivor, http.MethodPut, "/v1/catalog/register", registration, nil)
	}
	sendRequest(t, s.survivor, http.MethodPut, "/v1/config", map[string]any{"Kind": "service-alarm", "Name": "api", "For": "20s"}, nil)

	var reporting sync.WaitGroup
	reporting.Go(func() { s.report(t.Context()) })
	t.Cleanup(reporting.Wait)
	return s
}

// report sends the proxies' statuses to a server that is killed, so that each new leader begins without them.
func (s *alarmStory) report(ctx context.Context) {
	c := newCaller(s.majority[0].HTTP, finalAnswer)
	defer c.close()
	tick := time.NewTicker(10 * time.Second)
	defer tick.Stop()
	for {
		for name, fails := range map[string]bool{"api": true, "db": s.dbFails.Load()} {
			status := callstats.Status{ID: name, Node: "ecs", Proxy: callstats.EnvoyProxy}
			if fails {
				status.Failures = []callstats.Failure{{Cause: callstats.AppErrors, Failed: 60, Calls: 60, All: true}}
			}
			_ = c.do(ctx, http.MethodPut, "/v1/agent/connect/calls", map[string]any{"Service": name, "Proxy": status}, nil) // it may be down
		}
		select {
		case <-ctx.Done():
			return
		case <-tick.C:
		}
	}
}

// problemHistory has the starts of api's alarm and of db's resolved problem. Each is zero if it is missing.
type problemHistory struct {
	alarm, resolved time.Time
	dbFails         bool
}

func readProblemHistory(s *cluster.Agent) (h problemHistory, err error) {
	var report lasting.Report
	if err := readJSON(s, "/v1/operator/lasting-errors", &report); err != nil {
		return h, err
	}
	for _, e := range report.Errors {
		if e.Subject == "service api" && e.Code == finding.AppErrors {
			h.alarm = e.Since
		}
	}

	var concerns []struct{ Items, Resolved []finding.Finding }
	err = readJSON(s, "/v1/operator/attention", &concerns)
	for _, c := range concerns {
		for _, f := range slices.Concat(c.Items, c.Resolved) {
			switch {
			case f.Code != finding.AppErrors:
			case f.Name == "api" && !f.Resolved.IsZero():
				h.alarm = time.Time{}
			case f.Name == "db" && f.Resolved.IsZero():
				h.dbFails = true
			case f.Name == "db":
				h.resolved = f.Since
			}
		}
	}
	return h, err
}

// awaitHistory waits until api has an alarm and db a resolved problem, and the survivor has copied both.
func (s *alarmStory) awaitHistory() (h problemHistory) {
	isComplete := func() bool {
		h, _ = readProblemHistory(s.survivor)
		return !h.alarm.IsZero() && !h.resolved.IsZero() && !h.dbFails
	}
	if isComplete() {
		return h
	}

	s.dbFails.Store(true)
	s.eventually("errors of db", func() bool { return !isComplete() && h.dbFails })
	s.awaitRound(func() {})
	s.awaitRound(func() {}) // Only every other round looks at calls.
	s.dbFails.Store(false)
	s.eventually("an alarm and a resolved problem", isComplete)
	s.awaitRound(func() {})
	return h
}

// killMajority returns once the survivor has no leader.
func (s *alarmStory) killMajority() {
	for _, server := range s.majority {
		server.Kill()
	}
	s.eventually("the loss of the quorum", func() bool {
		var leader string
		return readJSON(s.survivor, "/v1/status/leader?stale", &leader) == nil && leader == ""
	})
}

// restartMajority returns the restarted server that has become the leader.
func (s *alarmStory) restartMajority() *cluster.Agent {
	elections := s.cluster.Elections()
	for _, server := range s.majority {
		must(s.t, server.Launch())
	}
	leader, err := s.cluster.AwaitLeader(elections, nil)
	must(s.t, err)
	if leader == s.survivor {
		s.killMajority()
		return s.restartMajority()
	}
	return leader
}

// watch reads a new leader from its election until the survivor has copied its first round.
func (s *alarmStory) watch(leader *cluster.Agent, before problemHistory) (alarmStays, resolvedStays bool) {
	alarmStays, resolvedStays = true, true
	check := func() (responded bool) {
		got, err := readProblemHistory(leader)
		if err == nil {
			alarmStays = alarmStays && got.alarm.Equal(before.alarm) && !hasMetric(leader, "consul_lasting_errors 0")
			resolvedStays = resolvedStays && got.resolved.Equal(before.resolved)
		}
		return err == nil
	}
	s.eventually("a response of the new leader", check)
	s.awaitRound(func() { check() })
	s.eventually("a response of the new leader", check)
	return alarmStays, resolvedStays
}

// awaitRound makes a change, and calls meanwhile until the leader has recorded it and the survivor has copied that.
func (s *alarmStory) awaitRound(meanwhile func()) {
	s.changes++
	name := fmt.Sprint("changed-", s.changes)
	sendRequest(s.t, s.majority[0], http.MethodPut, "/v1/config", map[string]any{"Kind": "service-defaults", "Name": name}, nil)
	s.eventually("the change of "+name, func() bool {
		meanwhile()
		var history struct{ Changes []finding.Change }
		return readJSON(s.survivor, "/v1/connect/traffic/history/"+name+"?stale", &history) == nil && len(history.Changes) > 0
	})
}

func (s *alarmStory) eventually(what string, holds func() bool) {
	s.t.Helper()
	tick := time.NewTicker(250 * time.Millisecond)
	defer tick.Stop()
	for deadline := time.Now().Add(3 * time.Minute); !holds(); <-tick.C {
		if time.Now().After(deadline) {
			s.t.Fatalf("timeout while waiting for %s", what)
		}
	}
}

func hasMetric(s *cluster.Agent, line string) bool {
	req, err := http.NewRequest(http.MethodGet, "http://"+s.HTTP+"/v1/agent/metrics?format=prometheus", nil)
	if err != nil {
		return false
	}
	req.Header.Set("X-Consul-Token", cluster.Management)
	res, err := http.DefaultClient.Do(req)
	if err != nil {
		return false
	}
	defer res.Body.Close()
	metrics, _ := io.ReadAll(res.Body)
	return strings.Contains(string(metrics), "\n"+line)
}
