//go:build linux && (ci || release)

package calls

import (
	"bytes"
	"errors"
	"fmt"
	"io"
	"strings"
	"testing"
	"time"

	"github.com/aws/aws-sdk-go-v2/service/iam"
	"github.com/aws/aws-sdk-go-v2/service/s3"
	"github.com/hashicorp/consul/api"

	"github.com/lictor/lictor/test/support/harness"
	"github.com/lictor/lictor/test/support/tier"
	"github.com/lictor/lictor/test/support/workload"
)

// The managed servers return to the last release as docs/operate/upgrades.md says. Since the snapshot, api and its caller web have got
// the new sidecar, while the caller job has kept its task.
func TestWayBack_OnManagedServers(t *testing.T) {
	tier.In(t, "release:mixed-releases", "release:older-streams")
	t.Parallel()
	s := newSystem(t, harness.Config{Commit: releaseCommit, Upgradable: true, Servers: 3})
	loads := []workload.Load{{To: "api", Rate: 5, NewConnections: true}}
	s.Start(t, harness.ServiceSpec{Name: "api", Port: appPort},
		harness.ServiceSpec{Name: "web", Calls: loads}, harness.ServiceSpec{Name: "job", Calls: loads})
	released := serverReleases(t, s)
	putKey(t, s, "before")
	snapshot := saveSnapshot(t, s)

	s.Upgrade(t)
	putKey(t, s, "after")
	redeploy(t, s, "api", "web")

	began := time.Now()
	startOver(t, s, snapshot)
	took := time.Since(began).Round(time.Second)
	if got := serverReleases(t, s); got != released {
		t.Errorf("the servers run %s, want %s", got, released)
	}
	for key, want := range map[string]bool{"before": true, "after": false} {
		if pair, _, err := s.API.KV().Get(key, nil); err != nil || (pair != nil) != want {
			t.Errorf("the key %q is %v, %v; want it stored = %t", key, pair, err, want)
		}
	}

	// The controller removes the task of the snapshot, and the running one registers again.
	s.Service("api").AwaitPassing(t, 1)
	awaitCallsAfter(t, s, began.Add(took+30*time.Second)) // callers can keep their old instances that long
	redeploy(t, s, "api", "web")
	awaitCallsAfter(t, s, time.Now())

	calls := s.Calls().Where(func(c workload.Call) bool { return c.Began.After(began) })
	failed := calls.Where(workload.Call.Failed)
	t.Logf("REPORT: the way back took %v, and %d of %d calls failed", took, len(failed), len(calls))
	if len(failed) > 0 {
		t.Errorf("calls have failed from %v to %v after the start", failed[0].Began.Sub(began), failed[len(failed)-1].Began.Sub(began))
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

// startOver follows that runbook, with the release from before the upgrade.
func startOver(t *testing.T, s *harness.System, snapshot []byte) {
	const key = "before.snap"
	bucket, objects := &s.Plane.Config.Bucket, s3.NewFromConfig(s.VPC.Operator)
	_, err := objects.PutObject(t.Context(), &s3.PutObjectInput{Bucket: bucket, Key: new(key), Body: bytes.NewReader(snapshot)})
	harness.Must(t, err)

	// The module adds this statement for restore_from.
	policy := fmt.Sprintf(`{"Version": "2012-10-17", "Statement": [
		{"Effect": "Allow", "Action": "s3:GetObject", "Resource": "arn:aws:s3:::%s/%s"}]}`, *bucket, key)
	_, err = iam.NewFromConfig(s.VPC.Operator).PutRolePolicy(t.Context(), &iam.PutRolePolicyInput{
		RoleName: &s.Plane.Name, PolicyName: new("restore"), PolicyDocument: &policy,
	})
	harness.Must(t, err)
	s.Plane.Config.RestoreFrom = key
	s.ReplaceServers(t)

	s.Plane.Scale(0)
	s.Plane.AwaitSteady()
	stored, _ := s.AWS.Objects(*bucket)
	for name := range stored {
		if strings.HasPrefix(name, "snapshots/") || name == "cluster.json" {
			_, err = objects.DeleteObject(t.Context(), &s3.DeleteObjectInput{Bucket: bucket, Key: &name})
			harness.Must(t, err)
		}
	}

	s.SelectRelease()
	s.Plane.Deploy(nil)
	s.Plane.Scale(3)
	s.Plane.AwaitSteady()
}

func redeploy(t *testing.T, s *harness.System, names ...string) {
	for _, name := range names {
		old := s.Service(name).Tasks()[0]
		s.Service(name).Deploy(t, func(*harness.ServiceSpec) {})
		old.AwaitStopped(t)
		s.Service(name).AwaitSteady(t)
	}
}

func putKey(t *testing.T, s *harness.System, key string) {
	harness.Await(t, "a key is written", func() error {
		_, err := s.API.KV().Put(&api.KVPair{Key: key}, nil)
		return err
	})
}

func saveSnapshot(t *testing.T, s *harness.System) []byte {
	archive, _, err := s.API.Snapshot().Save(nil)
	harness.Must(t, err)
	defer archive.Close()
	snapshot, err := io.ReadAll(archive)
	harness.Must(t, err)
	return snapshot
}

// serverReleases returns what step 1 of the upgrade counts: the releases of the servers that are alive.
func serverReleases(t *testing.T, s *harness.System) string {
	counts := map[string]int{}
	harness.Await(t, "the members are read", func() error {
		members, err := s.API.Agent().Members(false)
		for _, m := range members {
			if m.Status == 1 {
				counts[m.Tags["lictor"]]++
			}
		}
		return err
	})
	return fmt.Sprint(counts)
}
