package deploymentwatch

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/lictor/lictor/internal/dev/awslocal"
	"github.com/lictor/lictor/internal/model/deployment"
)

// startTasks starts and registers the tasks of services with two tasks each, which have never had a deployment.
func (c *cluster) startTasks(n int) (ids []string) {
	c.t.Helper()
	for i := range n {
		task, err := c.StartTask(awslocal.TaskSpec{Role: "web", Region: region, Group: fmt.Sprint("service:s", i/2), StartedBy: "ecs-svc/1"})
		c.must(err)
		ids = append(ids, task.ID)
	}
	c.registered = append(c.registered, ids...)
	return ids
}

func (c *cluster) beginStop(ids ...string) {
	for _, id := range ids {
		c.BeginStop(id, "Scaling activity", "ServiceSchedulerInitiated")
	}
}

func (c *cluster) expectStopping(when string, want ...string) {
	c.t.Helper()
	if got := slices.Sorted(maps.Keys(c.stopping)); !slices.Equal(got, slices.Sorted(slices.Values(want))) {
		c.t.Fatalf("%s: the servers have the stopping tasks %q, want %q", when, got, want)
	}
}

func TestStopping_ReportedInTheNextRound(t *testing.T) {
	c := newCluster(t)
	ids := c.startTasks(4)
	c.rounds(2)
	c.expectStopping("at first")
	c.beginStop(ids[0])
	c.round()
	c.expectStopping("a round after the stop", ids[0])

	reports, described := c.reports, c.calls("DescribeTasks")
	c.rounds(5)
	if c.reports != reports || c.calls("DescribeTasks") != described {
		t.Errorf("%d reports and %d calls of DescribeTasks without a change, want none", c.reports-reports, c.calls("DescribeTasks")-described)
	}

	clear(c.stopping)
	c.beginStop(ids[1])
	c.restartWatcher()
	c.round()
	c.expectStopping("after a restore, with a new controller", ids[0], ids[1])
}

func TestStopping_NeverListedAsRunning(t *testing.T) {
	c := newCluster(t)
	c.round()
	ids := c.startTasks(2)
	c.beginStop(ids[0])
	c.rounds(2)
	c.expectStopping("two rounds after the stop", ids[0])
}

func TestStopping_RegistersLate(t *testing.T) {
	c := newCluster(t)
	ids := c.startTasks(2)
	c.registered = nil
	c.round()
	c.beginStop(ids[0])
	c.rounds(2)
	c.registered = ids
	c.round()
	c.expectStopping("a round after the registration", ids[0])
}

func TestStopping_OddResponses(t *testing.T) {
	for _, tc := range []struct {
		name   string
		faults map[string]string // bodies by action
	}{
		{name: "an empty list", faults: map[string]string{actionListTasks: `{}`}},
		{name: "both lists have a task", faults: map[string]string{actionListTasks: `{"taskArns": ["TASK"]}`}},
		{name: "no list or description", faults: map[string]string{actionListTasks: `{}`, actionDescribeTasks: `{"tasks": [null, {}]}`}},
	} {
		t.Run(tc.name, func(t *testing.T) {
			c := newCluster(t)
			ids := c.startTasks(2)
			c.round()
			for action, body := range tc.faults {
				c.SetFault(action, awslocal.Fault{Status: 200, Body: strings.ReplaceAll(body, "TASK", ids[0])})
			}
			c.rounds(3)
			c.expectStopping("SAFETY: with the odd response")
			for action := range tc.faults {
				c.SetFault(action, awslocal.Fault{})
			}
			c.beginStop(ids[1])
			c.round()
			c.expectStopping("afterwards", ids[1])
		})
	}
}

func TestStopping_AfterAnOutage(t *testing.T) {
	c := newCluster(t)
	ids := c.startTasks(2)
	c.round()
	c.SetFault("ecs", awslocal.Fault{Status: 400, Code: "ServerException"})
	unseen := c.startTasks(1)[0]
	c.beginStop(ids[0], unseen)
	c.round()
	c.ahead += 10 * time.Minute
	c.SetFault("ecs", awslocal.Fault{})
	c.sendErr = errors.New("no leader")
	c.round()
	c.sendErr = nil
	c.round()
	c.expectStopping("after outages of ECS and of the servers", ids[0], unseen)
}

func TestStopping_TakesBackAFalseReport(t *testing.T) {
	c := newCluster(t)
	ids := c.startTasks(2)
	c.stopping[ids[0]] = true
	c.round()
	c.expectStopping("after another sender's report")

	c.SetFault(actionListTasks, awslocal.Fault{Status: 200, Body: `{}`})
	stopped := `{"tasks": [{"taskArn": "` + ids[1] + `", "desiredStatus": "STOPPED"}]}`
	c.SetFault(actionDescribeTasks, awslocal.Fault{Status: 200, Body: stopped})
	c.round()
	c.SetFault(actionListTasks, awslocal.Fault{})
	c.SetFault(actionDescribeTasks, awslocal.Fault{})
	c.rounds(3)
	c.expectStopping("while the responses may lag", ids[1])
	c.ahead += missingTime
	c.round()
	c.expectStopping("after ECS has shown it as running")
}

func TestStopping_WithTheEndOfADeployment(t *testing.T) {
	c := newCluster(t)
	s := c.heldDeployment("api")
	s.expect(held)
	row := c.rows["api"]
	var old []string
	for _, r := range row.Revisions {
		if r.ID != row.Target {
			old = r.Tasks
		}
	}
	c.registered = old
	s.awaitEnd()
	c.watcher.tasks.next = c.start.Add(time.Hour) // as if ECS had stopped them after the lists
	c.watcher.tasks.stoppedListed = c.watcher.tasks.next
	s.expect("successful")
	c.expectStopping("with the final status", old...)
}

func TestStopping_BetweenSlowRounds(t *testing.T) {
	c := newCluster(t)
	ids := c.startTasks(2)
	c.SetFault(actionDescribeServices, denied)
	period := c.watcher.runRound(t.Context())
	c.beginStop(ids[0])

	ctx, cancel := context.WithTimeout(t.Context(), period)
	defer cancel()
	c.watcher.Send = func(ctx context.Context, report deployment.Report) (deployment.Orders, error) {
		defer cancel()
		return c.receive(ctx, report)
	}
	c.watcher.pause(ctx, c.start.Add(period))
	c.expectStopping("before the next round", ids[0])
	c.expectProblems(" ecs:DescribeServices true")
}

func TestStopping_LargeCluster(t *testing.T) {
	c := newCluster(t)
	ids := c.startTasks(5000)
	c.rounds(2)
	before, start := c.calls("ListTasks")+c.calls("DescribeTasks"), c.ahead
	const stops = 14 // two lists of the running tasks
	for n := range stops {
		c.beginStop(ids[n])
		c.round()
		c.expectStopping("a round after the stop", ids[:n+1]...)
	}
	rate := float64(c.calls("ListTasks")+c.calls("DescribeTasks")-before) / (c.ahead - start).Seconds()
	t.Logf("%.2f requests a second for tasks", rate)
	if rate > 3 {
		t.Errorf("%.2f requests a second for tasks, want at most 3", rate)
	}

	c.beginStop(ids[:deployment.MaxStopping+100]...)
	c.rounds(3)
	if got, want := len(c.stopping), deployment.MaxStopping+100; got != want {
		t.Errorf("%d tasks are stopping after more than a report has room for, want %d", got, want)
	}
}
