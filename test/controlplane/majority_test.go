//go:build ci || release

package controlplane

import (
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/hashicorp/consul/api"

	"github.com/lictor/lictor/internal/dev/awslocal"
	"github.com/lictor/lictor/internal/dev/awslocal/taskrun"
	"github.com/lictor/lictor/internal/model/revocation"
	"github.com/lictor/lictor/test/support/controlplane"
	"github.com/lictor/lictor/test/support/tier"
)

// recoveryTime is what the manual states.
const recoveryTime = 3 * time.Minute

// The survivor is a follower.
func TestLostMajority_TwoTasks(t *testing.T) {
	tier.In(t, "ci:servers")
	s := start(t)
	leader, others := s.Leader()
	s.loseMajority(leader, others[0])
	s.finish()
}

// A task that has started while S3 was down is unknown to the recovered cluster, and has to keep working too.
func TestLostMajority_AllTasks(t *testing.T) {
	tier.In(t, "ci:servers")
	s := start(t)
	s.AWS.SetFault("s3", unavailable)
	s.startCaller()
	s.loseMajority(s.Tasks()...)
	s.finish()
}

// The bucket has a revocation and a denial, but not the deployment after them, for which S3 was down.
func TestLostMajority_AfterRevocationAndDeployment(t *testing.T) {
	tier.In(t, "ci:servers")
	s := newSystem(t)
	s.Config.Timers.SnapshotSeconds = 3600
	s.Create(1)
	s.Await("the secrets", 0, func() (err error) {
		s.client, err = s.Client(nil)
		return err
	})
	s.clients.Go(func() { s.write(s.load, cloudMap, s.client, time.Second) })
	s.startMesh()
	_, err := s.client.Raw().Write(revocation.Path+"/task/"+strings.Repeat("a", 32), revocation.Options{Force: true}, nil, nil)
	s.must(err)
	_, err = s.client.Connect().IntentionUpsert(&api.Intention{SourceName: "thief", DestinationName: "api", Action: "deny"}, nil)
	s.must(err)
	s.AWS.SetFault("s3", unavailable)
	stopped := s.api
	s.replaceAPI()

	s.loseMajority(s.Tasks()...)
	var list revocation.List
	_, err = s.client.Raw().Query(revocation.Path, &list, nil)
	s.must(err)
	denial, _, err := s.client.Connect().IntentionGetExact("thief", "api", nil)
	s.must(err)
	if len(list.Records) != 1 || denial == nil {
		t.Errorf("SAFETY: the recovered servers have %d revocations and the denial %v, want both", len(list.Records), denial)
	}
	s.Await("the catalog to catch up", 0, func() error {
		instances, _, err := s.client.Health().Connect("api", "", true, nil)
		if err == nil && (len(instances) != 1 || strings.Contains(instances[0].Service.ID, stopped.ID)) {
			err = fmt.Errorf("api has %d instances, want only the new one", len(instances))
		}
		return err
	})
	s.hold(2 * time.Second) // for some calls
}

// loseMajority kills tasks at once, ends an outage of S3, and checks the recovery and its report.
func (s *system) loseMajority(tasks ...*taskrun.Task) {
	s.t.Helper()
	kill(tasks...)
	killed := time.Now()
	s.AWS.SetFault("s3", awslocal.Fault{})
	s.awaitWrite(recoveryTime)
	s.logf("writes work %.0f s after %d tasks were killed", time.Since(killed).Seconds(), len(tasks))
	s.settle()

	if report := s.recovery(); report == nil || !report.Complete {
		s.t.Fatalf("the report of the recovery is %+v, want a complete one", report)
	}
	s.Await("the metric of the alarm", 0, func() error {
		prints := func(t *taskrun.Task) bool { return strings.Contains(t.Log(controlplane.Container), `"Recovered":1`) }
		if !slices.ContainsFunc(s.Tasks(), prints) {
			return fmt.Errorf("no task of %+v prints it", s.State())
		}
		return nil
	})
}

// Tasks that ECS does not report as stopped may return, however silent they are.
func TestCutOff_NoRecovery(t *testing.T) {
	tier.In(t, "ci:servers")
	const silence = 45 * time.Second // several times what a recovery takes to begin
	s := start(t)
	cut := func(tasks ...*taskrun.Task) func() {
		heal, err := s.Network.Cut(tasks...)
		s.must(err)
		return func() { s.must(heal()) }
	}
	before := s.Tasks()
	for _, tc := range []struct {
		name  string
		fault func(a, b *taskrun.Task) (heal func())
	}{
		{"two tasks keep their majority behind a cut", func(a, b *taskrun.Task) func() { return cut(a, b) }},
		{"each of two tasks reaches only AWS", func(a, b *taskrun.Task) func() {
			healA, healB := cut(a), cut(b)
			return func() { healA(); healB() }
		}},
		{"two tasks are paused", func(a, b *taskrun.Task) func() {
			a.SetPaused(true)
			b.SetPaused(true)
			return func() { a.SetPaused(false); b.SetPaused(false) }
		}},
	} {
		s.logf("%s", tc.name)
		leader, others := s.Leader()
		heal := tc.fault(leader, others[0])
		began := time.Now()
		s.hold(silence)
		if alone := s.writes.matching(func(w write) bool { return w.through == others[1].ID && w.sent.After(began) }); len(alone) > 0 {
			t.Errorf("SAFETY: one server of three has acknowledged %v", alone[0])
		}
		heal()
		s.settle()
		s.expectNoRecovery()
		s.expectKept(before, 3)
	}
	s.finish()
}
