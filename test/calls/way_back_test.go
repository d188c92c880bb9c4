//go:build linux && (ci || release)

package calls

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"sync"
	"testing"
	"time"

	"github.com/aws/aws-sdk-go-v2/service/ecs"
	"github.com/hashicorp/consul/api"

	"github.com/lictor/lictor/test/support/harness"
	"github.com/lictor/lictor/test/support/programs"
	"github.com/lictor/lictor/test/support/tier"
	"github.com/lictor/lictor/test/support/workload"
)

// Under calls and writes, managed servers are upgraded, and return to the last release by a deployment, since it has their format.
// In between, api and its caller web get the new sidecar, while the caller job keeps its task.
func TestWayBack_OnManagedServers(t *testing.T) {
	tier.In(t, "release:mixed-releases")
	t.Parallel()
	s := newSystem(t, harness.Config{Commit: programs.LastRelease, Upgradable: true, Servers: 3})
	loads := []workload.Load{{To: "api", Rate: 5, NewConnections: true}}
	s.Start(t, harness.ServiceSpec{Name: "api", Port: appPort},
		harness.ServiceSpec{Name: "web", Calls: loads, Flags: []string{"-proxy=envoy"}}, harness.ServiceSpec{Name: "job", Calls: loads})
	awaitCallsAfter(t, s, time.Now())
	began := time.Now()
	stopWriter := startWriter(t, s)

	s.Upgrade(t)
	redeploy(t, s, "api", "web")
	awaitCallsAfter(t, s, time.Now())

	s.SelectRelease()
	s.ReplaceServers(t)
	for _, name := range []string{"api", "web"} { // New tasks of the same definition, whose sidecars register with the last release.
		old := s.Service(name).Tasks()[0]
		s.Service(name).Update(t, &ecs.UpdateServiceInput{ForceNewDeployment: true})
		old.AwaitStopped(t)
		s.Service(name).AwaitSteady(t)
		s.Service(name).AwaitPassing(t, 1)
	}
	awaitCallsAfter(t, s, time.Now())

	acknowledged := stopWriter()
	stored, _, err := s.API.KV().Keys("written/", "", &api.QueryOptions{RequireConsistent: true})
	harness.Must(t, err)
	lost := slices.DeleteFunc(slices.Clone(acknowledged), func(key string) bool { return slices.Contains(stored, key) })
	if len(acknowledged) == 0 || len(lost) > 0 {
		t.Errorf("SAFETY: of %d acknowledged writes, these are lost: %q", len(acknowledged), lost)
	}

	calls := s.Calls().Where(func(c workload.Call) bool { return c.Began.After(began) })
	failed := calls.Where(workload.Call.Failed)
	t.Logf("REPORT: %d of %d calls failed, and %d of %d writes are lost", len(failed), len(calls), len(lost), len(acknowledged))
	if len(failed) > 0 {
		t.Errorf("calls have failed from %v to %v after the start", failed[0].Began.Sub(began), failed[len(failed)-1].Began.Sub(began))
	}
}

// startWriter writes five new keys a second. stop returns those that the servers have acknowledged.
func startWriter(t *testing.T, s *harness.System) (stop func() []string) {
	ctx, cancel := context.WithCancel(t.Context())
	var acknowledged []string
	var writer sync.WaitGroup
	writer.Go(func() {
		tick := time.Tick(200 * time.Millisecond)
		for n := 0; ctx.Err() == nil; n++ {
			key := fmt.Sprint("written/", n)
			if _, err := s.API.KV().Put(&api.KVPair{Key: key}, new(api.WriteOptions).WithContext(ctx)); err == nil {
				acknowledged = append(acknowledged, key)
			}
			<-tick
		}
	})
	t.Cleanup(writer.Wait)
	return func() []string {
		cancel()
		writer.Wait()
		return acknowledged
	}
}

func awaitCallsAfter(t *testing.T, s *harness.System, moment time.Time) {
	harness.Await(t, "both callers reach api", func() (err error) {
		for _, from := range []string{"web", "job"} {
			later := s.Calls().Where(func(c workload.Call) bool { return c.From == from && c.Began.After(moment) && !c.Failed() })
			if len(later) < 10 {
				err = errors.Join(err, fmt.Errorf("%s has made %d calls", from, len(later)))
			}
		}
		return err
	})
}

func redeploy(t *testing.T, s *harness.System, names ...string) {
	for _, name := range names {
		old := s.Service(name).Tasks()[0]
		s.Service(name).Deploy(t, func(*harness.ServiceSpec) {})
		old.AwaitStopped(t)
		s.Service(name).AwaitSteady(t)
	}
}
