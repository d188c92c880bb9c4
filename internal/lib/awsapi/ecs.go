package awsapi

import (
	"context"
	"slices"
	"time"

	"github.com/aws/aws-sdk-go-v2/aws"
)

// ECSBatch is the maximum number of tasks in a request of DescribeTasks and in a response of ListTasks.
const ECSBatch = 100

// ECSClient reads clusters, tasks and task definitions. Its errors are those of Service.JSON.
type ECSClient struct{ *Service }

// NewECS is New for ECS.
func NewECS(ctx context.Context, cfg aws.Config, endpoint string) (ECSClient, error) {
	s, err := New(ctx, cfg, "ecs", endpoint)
	return ECSClient{s}, err
}

// Time converts a time of the ECS API, in seconds since 1970, to UTC.
func Time[S ~float64](seconds S) time.Time { return time.UnixMilli(int64(seconds * 1000)).UTC() }

// Tag is a tag of a task or a task definition.
type Tag struct{ Key, Value string }

// Task is a task in the format of the ECS API. Times are seconds since 1970, 0 for none.
type Task struct {
	TaskARN, TaskDefinitionARN, Group string
	StartedBy                         string
	DesiredStatus, LastStatus         string
	StoppedReason, StopCode           string
	HealthStatus                      string
	CreatedAt, StartedAt              float64
	StoppingAt, StoppedAt             float64
	Containers                        []Container
	Tags                              []Tag
	Attachments                       []struct {
		Details []struct{ Name, Value string }
	}
}

// Container is a container of a Task.
type Container struct {
	Name, Image, LastStatus, HealthStatus, Reason string
	ExitCode                                      *int

	NetworkInterfaces []struct{ PrivateIPv4Address, IPv6Address string } `json:",omitempty"` // the same in all containers of a task
	NetworkBindings   []struct{ ContainerPort, HostPort uint16 }         `json:",omitempty"`
}

// Attachment returns a detail of the task's network interface, such as privateIPv4Address; "" for none.
func (t *Task) Attachment(name string) string {
	for _, a := range t.Attachments {
		for _, d := range a.Details {
			if d.Name == name {
				return d.Value
			}
		}
	}
	return ""
}

// TaskFilter selects the tasks of a cluster.
type TaskFilter struct {
	Cluster       string
	DesiredStatus string // RUNNING or STOPPED; ECS lists stopped tasks for an hour
	Family        string // "" for all
	MaxPages      int    // limits the requests of ListTasks; 0 is unlimited
}

// ListClusters returns the ARNs of all clusters.
func (c ECSClient) ListClusters(ctx context.Context) ([]string, error) {
	arns, _, err := c.list(ctx, "ListClusters", map[string]any{}, 0)
	return arns, err
}

// ListTasks returns the ARNs of tasks. complete is false if there are more than MaxPages.
func (c ECSClient) ListTasks(ctx context.Context, f TaskFilter) (arns []string, complete bool, err error) {
	input := map[string]any{"cluster": f.Cluster, "desiredStatus": f.DesiredStatus}
	if f.Family != "" {
		input["family"] = f.Family
	}
	return c.list(ctx, "ListTasks", input, f.MaxPages)
}

// ListServices returns the ARNs of a cluster's services.
func (c ECSClient) ListServices(ctx context.Context, cluster string) ([]string, error) {
	arns, _, err := c.list(ctx, "ListServices", map[string]any{"cluster": cluster, "maxResults": ECSBatch}, 0)
	return arns, err
}

func (c ECSClient) list(ctx context.Context, action string, input map[string]any, maxPages int) (arns []string, complete bool, err error) {
	for pages := 1; ; pages++ {
		var page struct {
			ClusterARNs, ServiceARNs, TaskARNs []string
			NextToken                          string
		}
		if err := c.JSON(ctx, ECS+action, input, &page); err != nil {
			return nil, false, err
		}
		arns = slices.Concat(arns, page.ClusterARNs, page.ServiceARNs, page.TaskARNs)
		if page.NextToken == "" || pages == maxPages {
			return arns, page.NextToken == "", nil
		}
		input["nextToken"] = page.NextToken
	}
}

// DescribeTasks returns any number of tasks by ID or ARN, and the ARNs of those that ECS reports as missing. include is
// TAGS or nothing.
func (c ECSClient) DescribeTasks(ctx context.Context, cluster string, ids []string, include ...string) ([]*Task, []string, error) {
	var tasks []*Task
	var missing []string
	for batch := range slices.Chunk(ids, ECSBatch) {
		input := map[string]any{"cluster": cluster, "tasks": batch}
		if len(include) > 0 {
			input["include"] = include
		}
		var output struct {
			Tasks    []*Task
			Failures []Failure
		}
		if err := c.JSON(ctx, ECS+"DescribeTasks", input, &output); err != nil {
			return nil, nil, err
		}
		tasks = append(tasks, output.Tasks...)
		for _, f := range output.Failures {
			if f.Reason == "MISSING" {
				missing = append(missing, f.ARN)
			}
		}
	}
	return tasks, missing, nil
}

// Tasks lists tasks and returns them with their tags.
func (c ECSClient) Tasks(ctx context.Context, f TaskFilter) ([]*Task, error) {
	arns, _, err := c.ListTasks(ctx, f)
	if err != nil {
		return nil, err
	}
	tasks, _, err := c.DescribeTasks(ctx, f.Cluster, arns, "TAGS")
	return tasks, err
}

// DescribeTaskDefinition decodes a task definition into definition, and returns its tags.
func (c ECSClient) DescribeTaskDefinition(ctx context.Context, arn string, definition any) ([]Tag, error) {
	output := struct {
		TaskDefinition any
		Tags           []Tag
	}{TaskDefinition: definition}
	err := c.JSON(ctx, ECS+"DescribeTaskDefinition", map[string]any{"taskDefinition": arn, "include": []string{"TAGS"}}, &output)
	return output.Tags, err
}
