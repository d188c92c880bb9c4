//go:build ci || release

package controlplane

import (
	"context"
	"encoding/json"
	"fmt"
	"slices"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/hashicorp/consul/api"

	"github.com/lictor/lictor/internal/dev/awslocal"
	"github.com/lictor/lictor/internal/dev/awslocal/taskrun"
	"github.com/lictor/lictor/internal/model/recovery"
	"github.com/lictor/lictor/test/support/controlplane"
	"github.com/lictor/lictor/test/support/testkit"
)

func TestMain(m *testing.M) {
	testkit.RaiseParallel(8)
	controlplane.Main(m)
}

// system is a control plane with three servers, clients that write, and a task of shop that calls one of api.
type system struct {
	*controlplane.Service
	t          *testing.T
	client     *api.Client // through Cloud Map
	began      time.Time
	writes     writes
	kind       string // of the task definitions
	rolePrefix string // of the names of the task roles
	api        *taskrun.Task
	// For each task of shop, whether it has had a response from the replacement of api.
	moved []*atomic.Bool

	load     context.Context // of writes and calls
	stopLoad func()
	clients  sync.WaitGroup
}

// newSystem returns a system whose service does not exist yet.
func newSystem(t *testing.T) *system { return newSystemIn(t, controlplane.Options{}) }

func newSystemIn(t *testing.T, o controlplane.Options) *system {
	t.Parallel()
	s := &system{Service: controlplane.New(t, o).NewService("mesh"), t: t, began: time.Now(), kind: "dataplane"}
	var cancel context.CancelFunc
	s.load, cancel = context.WithCancel(t.Context())
	s.stopLoad = func() {
		cancel()
		s.clients.Wait()
	}
	t.Cleanup(s.stopLoad)
	s.Config.Timers.MissingSeconds = 60 // the only change to the module: no test waits the hour after which ECS forgets a task
	return s
}

func start(t *testing.T) *system {
	s := newSystem(t)
	s.Create(3)
	s.Await("the secrets", 0, func() (err error) {
		s.client, err = s.Client(nil)
		return err
	})
	s.clients.Go(func() { s.write(s.load, cloudMap, s.client, 200*time.Millisecond) })
	s.clients.Go(s.writeToEachServer)
	s.startMesh()
	s.settle()
	return s
}

func (s *system) must(err error) {
	s.t.Helper()
	if err != nil {
		s.t.Fatal(err)
	}
}

func (s *system) logf(format string, args ...any) {
	s.t.Helper()
	s.t.Logf("%s %4.0fs %s", time.Now().Format(time.TimeOnly), time.Since(s.began).Seconds(), fmt.Sprintf(format, args...))
}

// repeat calls f after each interval until ctx ends.
func repeat(ctx context.Context, interval time.Duration, f func()) {
	for {
		select {
		case <-ctx.Done():
			return
		case <-time.After(interval):
			f()
		}
	}
}

// hold lets a fault last for some time.
func (s *system) hold(d time.Duration) {
	select {
	case <-time.After(d):
	case <-s.load.Done():
	}
}

// settle waits until, without an operator, the service's tasks are the voters and accept writes. Then it checks that no write is
// lost, and ends a test that has failed.
func (s *system) settle() {
	s.t.Helper()
	s.awaitVoters()
	s.awaitWrite(0)
	s.expectStored(s.writes.list())
	if s.t.Failed() {
		s.t.FailNow()
	}
}

// awaitVoters waits until exactly the service's tasks are healthy voters.
func (s *system) awaitVoters() {
	s.t.Helper()
	s.AwaitSteady()
	s.Await("the tasks to be the voters", 0, func() error {
		health, err := s.client.Operator().AutopilotServerHealth(nil)
		if err != nil {
			return err
		}
		var got, want []string
		for _, server := range health.Servers {
			got = append(got, fmt.Sprintf("%s voter=%t healthy=%t", server.Address, server.Voter, server.Healthy))
		}
		for _, task := range s.State().Tasks {
			want = append(want, task.IPv4+":8300 voter=true healthy=true")
		}
		if !slices.Equal(slices.Sorted(slices.Values(got)), slices.Sorted(slices.Values(want))) {
			return fmt.Errorf("the servers are %q, want %q", got, want)
		}
		return nil
	})
}

// recovery returns the stored report of the last recovery, nil if there was none.
func (s *system) recovery() (record *recovery.Record) {
	s.t.Helper()
	s.Await("the report of a recovery", 0, func() error {
		pair, _, err := s.client.KV().Get(recovery.Key, &api.QueryOptions{RequireConsistent: true})
		if pair == nil {
			return err
		}
		return json.Unmarshal(pair.Value, &record)
	})
	return record
}

// takeRecovery returns the report of a recovery, and deletes it as an operator does.
func (s *system) takeRecovery() recovery.Record {
	s.t.Helper()
	record := s.recovery()
	if record == nil {
		s.t.Fatal("no recovery is reported")
	}
	s.Await("the deletion of the report", 0, func() error {
		_, err := s.client.KV().Delete(recovery.Key, nil)
		return err
	})
	return *record
}

func (s *system) expectNoRecovery() {
	s.t.Helper()
	if record := s.recovery(); record != nil {
		s.t.Fatalf("SAFETY: the cluster was recovered although no majority has stopped: %+v", record)
	}
}

// kill kills tasks at once, and waits for their end.
func kill(tasks ...*taskrun.Task) {
	for _, task := range tasks { // so that none notices the end of another
		task.SetPaused(true)
	}
	for _, task := range tasks {
		task.Kill()
	}
	for _, task := range tasks {
		<-task.Done()
	}
}

// crashAll kills all tasks of a service, which starts no new ones until it is scaled out.
func crashAll(s *controlplane.Service) {
	tasks := s.Tasks()
	for _, task := range tasks { // so that none handles the SIGTERM
		task.SetPaused(true)
	}
	s.Scale(0)
	kill(tasks...)
	s.AwaitSteady()
}

// finish checks that the running tasks follow the catalog of today's servers, and that the module's policy was enough.
func (s *system) finish() {
	s.t.Helper()
	s.replaceAPI()
	s.stopLoad()
	written := s.writes.list()
	s.expectStored(written)
	if denied := s.AWS.Denied(awslocal.DemoAccount); len(denied) > 0 {
		s.t.Errorf("IAM has denied %q", denied)
	}
	s.logf("%d acknowledged writes are stored", len(written))
}
