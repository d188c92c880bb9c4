package deploymentwatch

import (
	"errors"
	"fmt"
	"strings"
	"testing"

	"github.com/lictor/lictor/internal/dev/awslocal"
	"github.com/lictor/lictor/internal/dev/awslocal/ecsdeploy"
	"github.com/lictor/lictor/internal/model/deployment"
)

// heldDeployment returns a service whose deployment has started its tasks, and has not been read yet.
func (c *cluster) heldDeployment(name string) *ecsService {
	s := c.create(name, deployment.BlueGreen)
	s.deploy(ecsdeploy.PostScaleUp, ecsdeploy.TestShift)
	s.awaitStage(ecsdeploy.PostScaleUp, 0)
	return s
}

const held = "in progress 1=2/100% 2=2/0%"

func (c *cluster) expectLogged(text string, want int) {
	c.t.Helper()
	if got := strings.Count(c.log.String(), text); got != want {
		c.t.Errorf("the log has %q %d times, want %d:\n%s", text, got, want, c.log.String())
	}
}

func TestWatcher_DeniedActions(t *testing.T) {
	for _, action := range []string{actionListTasks, actionDescribeTasks, actionDescribeServices, actionDescribeDeployments} {
		t.Run(action, func(t *testing.T) {
			c := newCluster(t)
			s := c.heldDeployment("api")
			c.SetFault(action, denied)
			c.rounds(3)
			s.expect("")
			c.expectProblems(" " + action + " true")
			c.expectLogged("\n", 1)
			c.SetFault(action, awslocal.Fault{})
			s.expect(held)
			c.expectProblems()
		})
	}
}

func TestWatcher_Throttled(t *testing.T) {
	c := newCluster(t)
	s := c.heldDeployment("api")
	c.SetFault("ecs:DescribeServices", awslocal.Fault{Status: 400, Code: "ThrottlingException"})
	c.round()
	if got := c.round(); got < 2*interval {
		t.Errorf("the second throttled round lasts %v, want at least %v", got, 2*interval)
	}
	c.expectProblems(" ecs:DescribeServices false")
	c.SetFault("ecs:DescribeServices", awslocal.Fault{})
	s.expect(held)
	if got := c.round(); got != interval {
		t.Errorf("a round after the throttling lasts %v, want %v", got, interval)
	}
}

func TestWatcher_OnlyMeshServices(t *testing.T) {
	c := newCluster(t)
	s := c.heldDeployment("plain")
	s.expect("")
	if got := c.calls("DescribeServices"); got != 0 {
		t.Errorf("%d calls of DescribeServices without a mesh task, want none", got)
	}
	c.registered = []string{c.ServiceState(s.arn).Tasks[0].ID}
	s.expect(held)
}

func TestStop_RetriesUntilECSRollsBack(t *testing.T) {
	c := newCluster(t)
	s := c.heldDeployment("api")
	s.expect(held)
	s.condemn()
	c.SetFault("ecs:StopServiceDeployment", denied)
	c.rounds(3)
	if got := c.rows["api"].StopError; !strings.Contains(got, "ecs:StopServiceDeployment") {
		t.Errorf("StopError = %q, want the action", got)
	}
	c.ahead += deniedInterval
	c.round()
	c.expectLogged("failed to request a rollback", 1)

	c.SetFault("ecs:StopServiceDeployment", awslocal.Fault{})
	c.ahead += deniedInterval
	c.sendErr = errors.New("the servers are away")
	c.round()
	c.sendErr = nil
	s.expect("rolling back 1=2/100% 2=2/0%")
	c.ahead += stopLag
	c.round()
	if got := c.calls("StopServiceDeployment"); got != 3 || c.rows["api"].StopError != "" {
		t.Errorf("%d stops, StopError = %q; want 3 and none", got, c.rows["api"].StopError)
	}
	s.awaitEnd()
	s.expect("rolled back")
}

func TestStop_WithoutReading(t *testing.T) {
	c := newCluster(t)
	s := c.heldDeployment("api")
	s.expect(held)
	s.condemn()
	c.restartWatcher()
	c.SetFault("ecs:ListTasks", denied)
	c.round()
	if got := s.last().Status; got == ecsdeploy.InProgress {
		t.Errorf("the deployment is %s after the first round of a new controller, want a rollback", got)
	}
}

func TestWatcher_RequestRates(t *testing.T) {
	for services, limit := range map[int]float64{40: 1.5, 1000: 3} { // requests a second; ECS allows 20 for each action
		t.Run(fmt.Sprint(services), func(t *testing.T) {
			c := newCluster(t)
			s := c.create("zebra", deployment.BlueGreen) // the last in turn
			for i := range 2 * (services - 1) {
				spec := awslocal.TaskSpec{Role: "web", Region: region, Group: fmt.Sprint("service:s", i/2), StartedBy: fmt.Sprint("ecs-svc/", i/2)}
				_, err := c.StartTask(spec)
				c.must(err)
			}
			c.ThrottleLikeECS()
			c.round()
			c.Throttle("ecs:ListTasks", awslocal.Limit{}) // from here on, the watcher's clock runs ahead of that of ECS
			s.deploy(ecsdeploy.PostScaleUp)
			s.awaitStage(ecsdeploy.PostScaleUp, 0)
			before, start := c.calls(""), c.ahead
			c.rounds(2)
			s.expect(held)
			c.rounds(3)
			got := float64(c.calls("")-before) / (c.ahead - start).Seconds()
			t.Logf("%.2f requests a second", got)
			if got > limit {
				t.Errorf("%.2f requests a second, want at most %v", got, limit)
			}
		})
	}
}
