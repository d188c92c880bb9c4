package awslocal

import (
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/aws/aws-sdk-go-v2/service/ecs"

	"github.com/lictor/lictor/internal/dev/awslocal/ecsdeploy"
)

// protect changes the protection of tasks by their index, and returns the reasons of the failures.
func (s *shopService) protect(enabled bool, indexes ...int) (reasons []string) {
	s.t.Helper()
	in := &ecs.UpdateTaskProtectionInput{Cluster: new("default"), ProtectionEnabled: enabled}
	for _, i := range indexes {
		in.Tasks = append(in.Tasks, s.tasks()[i].ID)
	}
	out, err := s.client.UpdateTaskProtection(s.t.Context(), in)
	s.must(err)
	for _, f := range out.Failures {
		reasons = append(reasons, *f.Reason)
	}
	return reasons
}

func TestTaskProtection_OutlastsDeployment(t *testing.T) {
	s := startShop(t, Options{}, 50, 200)
	before := s.tasks()
	s.protect(true, 0, 1, 2)
	s.deploy()
	s.expect("HHH???")
	s.set(Healthy, 3, 4, 5)
	s.expect("HHHHHH")

	state := s.ServiceState(s.arn)
	reported := slices.ContainsFunc(state.Events, func(e ecsdeploy.Event) bool {
		return strings.Contains(e.Message, "3 tasks under protection")
	})
	if state.Rollout != "IN_PROGRESS" || !reported {
		t.Errorf("the rollout is %s with the events %v, want IN_PROGRESS and an event about the protection", state.Rollout, state.Events)
	}
	if got := s.protect(true, 3); !slices.Equal(got, []string{"DEPLOYMENT_BLOCKED"}) {
		t.Errorf("protecting more than the desired tasks fails with %q, want DEPLOYMENT_BLOCKED", got)
	}

	if got := s.protect(true, 0); !slices.Equal(got, []string{"DEPLOYMENT_BLOCKED"}) {
		t.Errorf("renewing a protection that holds up the deployment fails with %q, want DEPLOYMENT_BLOCKED", got)
	}
	in := &ecs.GetTaskProtectionInput{Cluster: new("default"), Tasks: []string{before[0].ID, s.tasks()[3].ID}}
	read, err := s.client.GetTaskProtection(t.Context(), in)
	s.must(err)
	if got := read.ProtectedTasks; len(got) != 2 || !got[0].ProtectionEnabled || got[0].ExpirationDate == nil || got[1].ProtectionEnabled {
		t.Errorf("GetTaskProtection() = %+v, want a protected task with its expiry, and an unprotected one", got)
	}

	s.set(Unhealthy, 0)
	s.expect("HHHHH")
	s.protect(false, 0)
	s.expect("HHHH")

	s.mu.Lock()
	s.Server.tasks[before[2].ID].protectedUntil = time.Now().Add(50 * time.Millisecond)
	s.mu.Unlock()
	s.expect("HHH")
	s.expectReplaced(before, 3)
}

func TestTaskProtection_CountsTowardsMaximum(t *testing.T) {
	s := startShop(t, Options{}, 0, 100)
	before := s.tasks()
	s.protect(true, 0, 1, 2)
	s.deploy()
	s.expect("HHH")
	if got := s.tasks(); !slices.Equal(got, before) {
		t.Errorf("the tasks are %v, want the protected ones, %v", got, before)
	}
	s.protect(false, 0)
	s.expect("HH?")
}

func TestTaskProtection_Invalid(t *testing.T) {
	s := startShop(t, Options{}, 100, 200)
	id := s.tasks()[0].ID
	for _, in := range []ecs.UpdateTaskProtectionInput{
		{Tasks: slices.Repeat([]string{id}, 11)},
		{Tasks: []string{id}, ExpiresInMinutes: new(int32(2881))},
	} {
		in.Cluster = new("default")
		in.ProtectionEnabled = true
		_, err := s.client.UpdateTaskProtection(t.Context(), &in)
		expectRefusal(t, err, "InvalidParameterException")
	}
}
