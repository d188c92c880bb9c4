package deploymentwatch

import (
	"fmt"
	"slices"
	"testing"
	"time"

	"github.com/lictor/lictor/internal/dev/awslocal"
	"github.com/lictor/lictor/internal/dev/awslocal/ecsdeploy"
	"github.com/lictor/lictor/internal/model/deployment"
)

func TestECS_FollowsEachStep(t *testing.T) {
	steps := map[deployment.Strategy][]float64{deployment.BlueGreen: {100}, deployment.Canary: {5, 100}, deployment.Linear: {40, 80, 100}}
	for strategy, weights := range steps {
		for _, unnamed := range []bool{false, true} {
			t.Run(fmt.Sprint(strategy, "/unnamed=", unnamed), func(t *testing.T) {
				c := newCluster(t)
				c.behave(ecsdeploy.Behavior{NoCurrentDeployment: unnamed})
				s := c.create("api", strategy)
				s.expect("")
				s.deploy(ecsdeploy.PreScaleUp, ecsdeploy.PostScaleUp, ecsdeploy.ProductionShift)
				s.expect("in progress 1=2/100% 2=0/0%")
				c.ContinueDeployment(s.arn)
				s.awaitStage(ecsdeploy.PostScaleUp, 0)
				s.expect("in progress 1=2/100% 2=2/0%")
				for _, weight := range weights {
					c.ContinueDeployment(s.arn)
					s.awaitStage(ecsdeploy.ProductionShift, weight)
					s.expect(fmt.Sprintf("in progress 1=2/%v%% 2=2/%v%%", 100-weight, weight))
				}
				s.awaitEnd()
				s.expect("successful")
				c.expectProblems()
			})
		}
	}
}

func TestECS_StageBeatsWeights(t *testing.T) {
	for name, test := range map[string]struct {
		behavior ecsdeploy.Behavior
		before   string
	}{
		"absent":  {ecsdeploy.Behavior{NoWeights: true}, "in progress 1=2/0% 2=2/0%"},
		"lagging": {ecsdeploy.Behavior{WeightLag: time.Hour}, "in progress 1=2/100% 2=2/0%"},
	} {
		t.Run(name, func(t *testing.T) {
			c := newCluster(t)
			c.behave(test.behavior)
			s := c.create("api", deployment.BlueGreen)
			s.deploy(ecsdeploy.ProductionShift, ecsdeploy.BakeTime)
			s.awaitStage(ecsdeploy.ProductionShift, 100)
			s.expect(test.before)
			c.ContinueDeployment(s.arn)
			s.awaitStage(ecsdeploy.BakeTime, 100)
			s.expect("in progress 1=2/0% 2=2/100%")

			c.HoldDeployments(s.arn, ecsdeploy.BakeTime, ecsdeploy.PostProductionShift)
			c.must(c.watcher.ECS.RollBack(t.Context(), s.last().Deployment))
			s.awaitStage(ecsdeploy.PostProductionShift, 0)
			s.expect("rolling back 1=2/100% 2=2/0%")
			s.awaitEnd()
			s.expect("rolled back")
			c.expectProblems()
		})
	}
}

func TestECS_OddResponseSparesTheOthers(t *testing.T) {
	c := newCluster(t)
	odd, good := c.create("odd", deployment.Canary), c.create("good", deployment.Canary)
	c.SetDeploymentBehavior(odd.arn, ecsdeploy.Behavior{Minute: time.Microsecond, OddWeights: true})
	for _, s := range []*ecsService{odd, good} {
		s.deploy(ecsdeploy.ProductionShift)
		s.awaitStage(ecsdeploy.ProductionShift, 5)
	}
	odd.expect("")
	good.expect("in progress 1=2/95% 2=2/5%")
	c.expectProblems("odd ecs:DescribeServiceDeployments false")
	odd.awaitEnd()
	odd.expect("")
	c.expectProblems()
}

func TestECS_SecondDeployment(t *testing.T) {
	for _, unnamed := range []bool{false, true} {
		t.Run(fmt.Sprint("unnamed=", unnamed), func(t *testing.T) {
			c := newCluster(t)
			c.behave(ecsdeploy.Behavior{NoCurrentDeployment: unnamed})
			s := c.create("api", deployment.Canary)
			s.deploy(ecsdeploy.ProductionShift)
			s.awaitStage(ecsdeploy.ProductionShift, 5)
			s.expect("in progress 1=2/95% 2=2/5%")
			s.condemn()
			bad := s.last().Target
			s.deploy(ecsdeploy.ProductionShift, ecsdeploy.PostScaleUp)
			s.awaitStage(ecsdeploy.PostScaleUp, 0)
			s.expect("in progress 1=2/95% 2=2/5% 3=2/0%")
			if got := c.rows["api"].Withdrawn; !slices.Equal(got, []string{bad}) || c.calls("StopServiceDeployment") > 0 {
				t.Errorf("Withdrawn = %q after %d stops, want %q and none", got, c.calls("StopServiceDeployment"), bad)
			}
		})
	}
}

func TestECS_EndWhileAway(t *testing.T) {
	for want, second := range map[string]bool{"successful": false, "stopped": true} {
		t.Run(want, func(t *testing.T) {
			c := newCluster(t)
			s := c.create("api", deployment.Rolling)
			s.deploy(ecsdeploy.CleanUp)
			s.awaitTasks(4)
			s.expect("in progress 1=2/0% 2=2/0%")
			if second {
				s.deploy(ecsdeploy.CleanUp)
			}
			s.awaitEnd()
			c.restartWatcher()
			s.expect(want)
		})
	}
}

func TestECS_KeepsStoppingTasks(t *testing.T) {
	c := newCluster(t)
	s := c.create("api", deployment.BlueGreen)
	s.deploy(ecsdeploy.PostScaleUp)
	s.awaitStage(ecsdeploy.PostScaleUp, 0)
	s.expect("in progress 1=2/100% 2=2/0%")
	c.BeginStop(c.ServiceState(s.arn).Tasks[0].ID, "", "UserInitiated")
	s.awaitTasks(5)
	s.expect("in progress 1=3/100% 2=2/0%")
	c.restartWatcher()
	s.expect("in progress 1=3/100% 2=2/0%")
	c.ahead += stoppingTime
	s.expect("in progress 1=2/100% 2=2/0%")
}

// With minimumHealthyPercent 0 the old tasks stop first. Without them the new ones would skip their probation, in which ECS's circuit
// breaker rolls back a revision that crashes.
func TestECS_KeepsTasksThatHaveLeft(t *testing.T) {
	c := newCluster(t)
	s := c.create("api", deployment.BlueGreen)
	s.deploy(ecsdeploy.PostScaleUp)
	s.awaitStage(ecsdeploy.PostScaleUp, 0)
	old := c.ServiceState(s.arn).Tasks[0].ID
	c.registered = []string{old}
	c.BeginStop(old, "", "UserInitiated")
	s.awaitTasks(5)
	s.expect("in progress 1=3/100% 2=2/0%")
	c.ahead += registrationTime
	c.registered = nil
	s.expect("in progress 1=3/100% 2=2/0%")
}

func TestECS_LaggingTasks(t *testing.T) {
	c := newCluster(t)
	s := c.create("api", deployment.BlueGreen)
	s.expect("")
	c.SetTaskLag(time.Hour)
	s.deploy(ecsdeploy.PostScaleUp)
	s.awaitStage(ecsdeploy.PostScaleUp, 0)
	s.expect("in progress 1=2/100% 2=0/0%")
	c.SetTaskLag(0)
	s.expect("in progress 1=2/100% 2=2/0%")
}

// The local ECS cannot delete a service or create those that are not followed, so these are responses.
func TestECS_ServiceThatIsNotFollowed(t *testing.T) {
	const running = `"serviceName": "api", "status": "ACTIVE", "currentServiceDeployment": "x"`
	for name, body := range map[string]string{
		"deleted":  `{"services": [{"serviceName": "api", "status": "INACTIVE"}]}`,
		"external": `{"services": [{` + running + `, "deploymentController": {"type": "EXTERNAL"}}]}`,
		"daemon":   `{"services": [{` + running + `, "schedulingStrategy": "DAEMON"}]}`,
		"missing":  `{"failures": [{"reason": "MISSING"}]}`,
	} {
		t.Run(name, func(t *testing.T) {
			c := newCluster(t)
			s := c.create("api", deployment.Rolling)
			s.deploy(ecsdeploy.CleanUp)
			s.awaitTasks(4)
			s.expect("in progress 1=2/0% 2=2/0%")
			c.SetFault("ecs:DescribeServices", awslocal.Fault{Status: 200, Body: body})
			if name == "missing" {
				s.expect("in progress 1=2/0% 2=2/0%")
				c.ahead += missingTime
			}
			s.expect("unknown")
			c.expectProblems()
		})
	}
}

func TestECS_OutdatedResponse(t *testing.T) {
	c := newCluster(t)
	s := c.create("api", deployment.Rolling)
	s.deploy(ecsdeploy.CleanUp)
	s.awaitTasks(4)
	s.expect("in progress 1=2/0% 2=2/0%")
	outdated := awslocal.Fault{Status: 200, Body: fmt.Sprintf(`{"serviceDeployments": [{"serviceDeploymentArn": %q, "status": "IN_PROGRESS",
		"createdAt": 9e9, "targetServiceRevision": {"arn": %q}}]}`, s.last().Deployment, s.last().Target)}
	s.awaitEnd()
	s.expect("successful")
	c.SetFault("ecs:DescribeServiceDeployments", outdated)
	s.expect("successful")
}

// A row that a stolen token has written must not fail the requests for the other services, or stop another cluster's deployment.
func TestECS_ForeignOrders(t *testing.T) {
	c := newCluster(t)
	s := c.create("api", deployment.Rolling)
	for _, name := range []string{"api", "no name"} {
		row := deployment.Deployment{Verdict: deployment.Verdict{Result: deployment.Worse}}
		row.ECSService, row.ID, row.Status = name, arnPrefix+":service-deployment/other/api/1", deployment.InProgress
		c.rows[name] = row
	}
	s.expect("unknown")
	c.expectProblems()
	if got := c.rows["no name"].Status; got != deployment.Unknown || c.calls("StopServiceDeployment") > 0 {
		t.Errorf("the other row is %q after %d stops, want unknown and none", got, c.calls("StopServiceDeployment"))
	}
}
