package awslocal

import (
	"encoding/json"
	"fmt"
	"strings"
	"testing"
)

// startJob registers the task definition job, and returns the requests for its tasks.
func startJob(t *testing.T) (*Server, <-chan RunRequest) {
	t.Helper()
	s := start(t, Demo(), Options{})
	requests := make(chan RunRequest, 1)
	s.OnRunTask(func(r RunRequest) (string, error) {
		requests <- r
		task, err := s.StartTask(TaskSpec{Role: r.Definition.TaskRoleARN, Region: r.Region, Family: "job"})
		return task.ID, err
	})
	const definition = `{"family": "job", "cpu": "256", "memory": "512", "networkMode": "awsvpc", "requiresCompatibilities": ["FARGATE"],
		"taskRoleArn": "arn:aws:iam::123456789012:role/consul-ecs/web", "executionRoleArn": "arn:aws:iam::123456789012:role/execution",
		"containerDefinitions": [{"name": "job", "image": "app", "command": ["serve"], "secrets": [{"name": "KEY", "valueFrom": "key"}],
			"environment": [{"name": "A", "value": "1"}, {"name": "B", "value": "2"}]}]}`
	if got := askJSON(t, s, demoKey, "ecs", "RegisterTaskDefinition", json.RawMessage(definition), nil); got.status != 200 {
		t.Fatal(got.body)
	}
	return s, requests
}

func runJob(t *testing.T, s *Server, overrides string, out any) reply {
	t.Helper()
	return askJSON(t, s, demoKey, "ecs", "RunTask", json.RawMessage(`{"taskDefinition": "job", "overrides": `+overrides+`}`), out)
}

func TestRunTask_Overrides(t *testing.T) {
	s, requests := startJob(t)
	const all = `{"cpu": "512", "memory": "1 GB", "taskRoleArn": "arn:aws:iam::123456789012:role/consul-ecs/api",
		"containerOverrides": [{"name": "job", "command": ["refresh", "-all"], "cpu": 128, "memory": 900, "memoryReservation": 64,
			"environment": [{"name": "B", "value": "3"}, {"name": "C", "value": "4"}]}]}`
	for _, c := range []struct{ overrides, want, described string }{
		{overrides: all, want: "512 1 GB api [refresh -all] [{A 1} {B 3} {C 4}] 128 900 64", described: `"command":["refresh","-all"]`},
		{overrides: `{"containerOverrides": []}`, want: "256 512 web [serve] [{A 1} {B 2}] 0 0 0", described: `[{"name":"job"}]`},
	} {
		var started struct{ Tasks []struct{ TaskArn string } }
		if got := runJob(t, s, c.overrides, &started); len(started.Tasks) != 1 {
			t.Fatalf("RunTask with %s = %s, want a task", c.overrides, got.body)
		}
		d := (<-requests).Definition
		job, role := d.Containers[0], d.TaskRoleARN[strings.LastIndex(d.TaskRoleARN, "/")+1:]
		got := fmt.Sprintln(d.CPU, d.Memory, role, job.Command, job.Environment, job.CPU, job.Memory, job.MemoryReservation)
		if got != c.want+"\n" {
			t.Errorf("the task with %s has %s, want %s", c.overrides, got, c.want)
		}
		described := askJSON(t, s, demoKey, "ecs", "DescribeTasks", map[string]any{"tasks": []string{started.Tasks[0].TaskArn}}, nil)
		if !strings.Contains(described.body, c.described) {
			t.Errorf("DescribeTasks = %s, want %s", described.body, c.described)
		}
	}
}

func TestRunTask_InvalidOverrides(t *testing.T) {
	s, requests := startJob(t)
	container := func(fields string) string { return `{"containerOverrides": [{` + fields + `}]}` }
	for overrides, want := range map[string]string{
		container(`"name": "Job"`):    "Override for container named Job is not a container in the TaskDefinition.",
		container(`"command": ["a"]`): "name should not be null or empty",
		container(`"name": "job", "command": ["` + strings.Repeat("a", 8192) + `"]`): "Container Overrides length must be at most 8192",
		container(`"name": "job", "environment": [{"name": "KEY", "value": "a"}]`):   "is defined twice",
		container(`"name": "job", "environmentFiles": [{"type": "s3"}]`):             "does not support environmentFiles",
		container(`"name": "job", "memory": 1024`):                                   "more than the task's 512",
		`{"cpu": "1024"}`:                        "Fargate supports 2048 to 8192 MiB",
		`{"ephemeralStorage": {"sizeInGiB": 5}}`: "between 21 and 200",
	} {
		got := runJob(t, s, overrides, nil)
		refused(t, got, "InvalidParameterException")
		if !strings.Contains(got.body, want) || len(requests) > 0 {
			t.Fatalf("RunTask with %.100s = %s and %d tasks, want %s", overrides, got.body, len(requests), want)
		}
	}
}
