//go:build linux && (ci || release)

package controlplane

import (
	"errors"
	"fmt"
	"net/http"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/hashicorp/consul/api"

	"github.com/lictor/lictor/internal/dev/awslocal"
	"github.com/lictor/lictor/internal/lib/apiclient"
	"github.com/lictor/lictor/internal/model/recovery"
	"github.com/lictor/lictor/test/support/harness"
	"github.com/lictor/lictor/test/support/tier"
	"github.com/lictor/lictor/test/support/workload"
)

// movedRoute sends the calls of api to green, and then denies the calls of api and of stock.
var movedRoute = map[string]string{
	"route.json": `{"Kind": "service-resolver", "Name": "api", "Redirect": {"Service": "green"}}`,
	"green.json": `{"Kind": "service-intentions", "Name": "green", "Sources": [{"Name": "web", "Action": "allow"}]}`,
	"api.json":   `{"Kind": "service-intentions", "Name": "api", "Sources": [{"Name": "web", "Action": "deny"}]}`,
	"stock.json": `{"Kind": "service-intentions", "Name": "stock", "Sources": [{"Name": "job", "Action": "deny"}]}`,
}

var (
	allowedCalls = workload.Pair{From: "web", To: "api"}
	deniedCalls  = workload.Pair{From: "job", To: "stock"}
)

// s3Outage is a mesh whose servers cannot reach S3.
type s3Outage struct {
	*harness.System
	t *testing.T
}

// While S3 is down for ten minutes, or for three in the short form, tasks start, calls continue, and a person's denial holds.
// Afterwards the servers save everything by themselves.
func TestS3Outage_MeshKeepsWorking(t *testing.T) {
	tier.In(t, "release:s3-outage")
	t.Parallel()
	duration := 3 * time.Minute
	if tier.Release.Enabled() {
		duration = 10 * time.Minute
	}
	s := s3Outage{harness.New(t, harness.Config{Servers: 3}), t}
	calls := func(to string) []workload.Load {
		return []workload.Load{{To: to, Rate: 2, NewConnections: true, Timeout: callTimeout}}
	}
	s.Start(t, harness.ServiceSpec{Name: "api", Port: 8080}, harness.ServiceSpec{Name: "web", Calls: calls("api")},
		harness.ServiceSpec{Name: "stock", Port: 8080}, harness.ServiceSpec{Name: "job", Calls: calls("stock")})
	s.awaitCalls(time.Now())
	session, _, err := s.API.Session().Create(nil, nil)
	harness.Must(t, err)

	began := time.Now()
	s.AWS.SetFault("s3", unavailable)
	s.redeploy("api")
	s.Create(t, harness.ServiceSpec{Name: "green", Port: 8080}).AwaitSteady(t)
	s.expectLockRefused(session)
	applying := time.Now()
	s.applyDenial()
	applied := time.Now()

	// The second half has a new leader, and requests that hang.
	time.Sleep(time.Until(began.Add(duration / 2))) // The sleeps are the outage.
	s.AWS.SetFault("s3", awslocal.Fault{Delay: time.Minute, Cut: true})
	_, err = s.API.Operator().RaftLeaderTransfer("", nil)
	harness.Must(t, err)
	s.redeploy("web")
	s.expectLockRefused(session)
	time.Sleep(time.Until(began.Add(duration)))
	s.redeploy("green")
	// The denied calls and the unsaved writes are lasting errors too.
	alarms := slices.DeleteFunc(s.Alarms(), func(name string) bool { return strings.HasSuffix(name, "lasting-error") })
	if !slices.Equal(alarms, []string{"lictor-writes-fail"}) {
		t.Errorf("the alarms %q have fired, want only lictor-writes-fail", alarms)
	}

	s.AWS.SetFault("s3", awslocal.Fault{})
	returned := time.Now()
	s.awaitSaved()
	t.Logf("REPORT: S3 was down for %v, and had all writes %v later", returned.Sub(began).Round(time.Second), since(returned))
	s.killServers()
	s.expectApplied()
	s.awaitCalls(time.Now())

	all := s.Calls()
	allowed := append(all.Of(allowedCalls).Between(began, time.Now()), all.Of(deniedCalls).Between(began, applying)...)
	denied := all.Of(deniedCalls).Between(applied.Add(propagation), time.Now())
	t.Logf("REPORT: %v allowed calls have failed, and %v denied ones", allowed.Count(), denied.Count())
	if failed := allowed.Where(workload.Call.Failed); len(failed) > 0 {
		t.Errorf("SAFETY: %d allowed calls have failed, first %+v", len(failed), failed[0])
	}
	if count := denied.Count(); count.Calls == 0 || count.Failed < count.Calls {
		t.Errorf("SAFETY: only %v denied calls have failed", count)
	}
}

// propagation is ample time for a written denial to reach a proxy.
const propagation = 5 * time.Second

func since(moment time.Time) time.Duration { return time.Since(moment).Round(time.Millisecond) }

// awaitCalls waits until both callers have made some calls after a moment.
func (s s3Outage) awaitCalls(after time.Time) {
	s.t.Helper()
	harness.Await(s.t, "both callers have called", func() error {
		for _, pair := range []workload.Pair{allowedCalls, deniedCalls} {
			if n := len(s.Calls().Of(pair).Between(after, time.Now())); n < 10 {
				return fmt.Errorf("%v has %d calls", pair, n)
			}
		}
		return nil
	})
}

func (s s3Outage) redeploy(name string) {
	s.t.Helper()
	began := time.Now()
	redeploy(s.t, s.Service(name))
	s.t.Logf("the deployment of %s took %v", name, since(began))
}

func redeploy(t testing.TB, service *harness.Service) {
	t.Helper()
	old := service.Tasks()
	service.Deploy(t, func(*harness.ServiceSpec) {})
	for _, task := range old {
		task.AwaitStopped(t)
	}
	service.AwaitSteady(t)
}

func (s s3Outage) expectLockRefused(session string) {
	s.t.Helper()
	acquired, _, err := s.API.KV().Acquire(&api.KVPair{Key: "lock", Session: session}, nil)
	status, _ := errors.AsType[api.StatusError](err)
	if status.Code != http.StatusServiceUnavailable || strings.Contains(status.Body, apiclient.UnsavedText) {
		s.t.Errorf("SAFETY: Acquire() = %t, %v; want a refusal with status 503", acquired, err)
	}
	pair, _, err := s.API.KV().Get("lock", nil)
	harness.Must(s.t, err)
	if pair != nil && pair.Session != "" {
		s.t.Errorf("SAFETY: the refused lock is held: %+v", pair)
	}
}

// applyDenial is the operator's first command, so it begins with a login.
func (s s3Outage) applyDenial() {
	s.t.Helper()
	laptop := s.Laptop("operator")
	harness.Must(s.t, os.Mkdir(filepath.Join(laptop.Dir, "mesh"), 0o700))
	for name, content := range movedRoute {
		harness.Must(s.t, os.WriteFile(filepath.Join(laptop.Dir, "mesh", name), []byte(content), 0o600))
	}
	began := time.Now()
	result := laptop.Run("lictor apply -yes mesh")
	s.t.Logf("after %v, lictor apply has ended with %v", since(began), result)
	finished := strings.Contains(result.Stdout, "Step 3 of 3 (revoke)")
	if result.Exit != 1 || !finished || !strings.Contains(result.Stderr, apiclient.UnsavedText) {
		s.t.Error("lictor apply has to finish its three steps, and then to fail because they are not yet safe")
	}
	s.expectApplied()
}

func (s s3Outage) expectApplied() {
	s.t.Helper()
	if result := s.Laptop("operator").Run("lictor apply -plan mesh"); result.Exit != 0 {
		s.t.Errorf("SAFETY: the servers lack a part of the applied entries: %v", result)
	}
}

// awaitSaved only reads, since a write would start an upload.
func (s s3Outage) awaitSaved() {
	s.t.Helper()
	harness.Await(s.t, "the bucket has all writes", func() error {
		var status recovery.Backup
		_, err := s.API.Raw().Query(recovery.BackupPath, &status, nil)
		if err == nil && (status.SavedIndex == 0 || status.SavedIndex < status.DueIndex || status.Error != "") {
			return fmt.Errorf("the status is %+v", status)
		}
		return err
	})
}

func (s s3Outage) killServers() {
	s.t.Helper()
	kill(s.Plane.Tasks()...)
	s.Plane.AwaitSteady()
}
