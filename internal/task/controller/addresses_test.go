package controller

import (
	"context"
	"encoding/json"
	"net/http"
	"slices"
	"strings"
	"testing"

	"github.com/hashicorp/consul/api"

	"github.com/lictor/lictor/internal/lib/awsapi"
	"github.com/lictor/lictor/internal/mesh/taskowner"
	"github.com/lictor/lictor/internal/task/serverlink"
	"github.com/lictor/lictor/internal/task/taskenv"
	"github.com/lictor/lictor/internal/task/tasktest"
)

// stoppedJob is an addressLister with one task.
type stoppedJob struct {
	addressLister
	reads int
}

func (j *stoppedJob) addresses(context.Context) ([]taskowner.Task, error) {
	j.reads++
	var task awsapi.Task
	err := json.Unmarshal([]byte(`{"group":"family:job","createdAt":60.5,"stoppedAt":120.5,
		"attachments":[{"details":[{"name":"privateIPv4Address","value":"127.0.0.9"}]}]}`), &task)
	return []taskowner.Task{addressOf(&task)}, err
}

func TestAddresses_OnlyWhenWanted(t *testing.T) {
	const want = `{"Address":"127.0.0.9","Group":"family:job","Created":"1970-01-01T00:01:00Z","Stopped":"1970-01-01T00:02:00Z"}`
	for _, tc := range []struct {
		name      string
		wanted    bool
		wantReads int
	}{
		{name: "no move"},
		{name: "a move", wanted: true, wantReads: 1},
	} {
		t.Run(tc.name, func(t *testing.T) {
			w := tasktest.New(t)
			received := make(chan string, 2)
			w.Answer = func(r *http.Request, body string) (int, any) {
				if r.URL.Path == "/v1/controller/addresses/"+clusterARN && strings.Contains(body, want) {
					received <- body
				}
				return http.StatusOK, taskowner.Result{Wanted: tc.wanted}
			}
			consul, err := serverlink.NewClient(api.DefaultConfig())
			if err != nil {
				t.Fatal(err)
			}
			job := &stoppedJob{}
			c := &controller{Env: taskenv.Env{Log: w.Logger()}, consul: consul, clusterARN: clusterARN, addresses: job}
			if err := c.reportAddresses(t.Context()); err != nil || job.reads != tc.wantReads || len(received) != tc.wantReads {
				t.Errorf("reportAddresses() = %v after %d reads and the requests %q, want %d", err, job.reads, w.RequestList(), tc.wantReads)
			}
		})
	}
}

func TestAddresses_RunningAndStoppedTasks(t *testing.T) {
	c := newCluster(t)
	c.start(nil)
	job := c.start(nil)
	for wantStopped := range 2 {
		if _, err := c.ecs.failures(t.Context()); err != nil {
			t.Fatal(err)
		}
		got, err := c.ecs.addresses(t.Context())
		stopped := slices.DeleteFunc(slices.Clone(got), func(task taskowner.Task) bool { return task.Stopped.IsZero() })
		if err != nil || len(got) != 2 || len(stopped) != wantStopped {
			t.Errorf("addresses() = %+v, %v; want two tasks, %d of them stopped", got, err, wantStopped)
		}
		c.aws.StopTask(job)
	}
}
