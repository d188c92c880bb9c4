package connect

import (
	"cmp"
	"context"
	"fmt"
	"path"
	"slices"
	"strings"

	"github.com/lictor/lictor/internal/lib/awsapi"
	"github.com/lictor/lictor/internal/lib/shellquote"
)

const maxServers = 5

// serverTask is a task in the response of DescribeTasks.
type serverTask struct {
	TaskArn, ClusterArn, TaskDefinitionArn, Group string
	LastStatus, DesiredStatus, HealthStatus       string
	EnableExecuteCommand                          bool
	Containers                                    []container

	family family
}

type container struct{ Name, RuntimeID string }

func (t *serverTask) id() string { return path.Base(t.TaskArn) }

func (t *serverTask) healthy() bool { return t.HealthStatus == "HEALTHY" }

func (t *serverTask) running() bool { return t.LastStatus == "RUNNING" && t.DesiredStatus != "STOPPED" }

// isServer tells the modules apart by the audit container: prod-2 may be a server of prod, or another cluster.
func (t *serverTask) isServer(f family) bool {
	has := func(name string) bool {
		return slices.ContainsFunc(t.Containers, func(c container) bool { return c.Name == name })
	}
	return has("consul") && has("audit") == f.controlPlane
}

// replaceCommand returns the command that replaces the task without a loss of the quorum.
func (t *serverTask) replaceCommand(region string) string {
	service, found := strings.CutPrefix(t.Group, "service:")
	if !found {
		service = t.family.name
	}
	return shellquote.Command("aws", "ecs", "update-service", "--region", region, "--cluster", path.Base(t.ClusterArn),
		"--service", service, "--force-new-deployment")
}

// family is a family of task definitions in which servers may run.
type family struct {
	name         string
	servers      string // the module's variable name
	controlPlane bool   // the module control-plane has one for all servers, and the module servers one for each
}

// modules returns the families of each module that the options select. Two modules may be two clusters. 0.7.0 requires the numbered
// ones, for its module servers.
func (o *options) modules() [][]family {
	var numbered []family
	for n := 1; n <= maxServers; n++ {
		if name := cmp.Or(o.name, "consul-server"); o.server == 0 || o.server == n {
			numbered = append(numbered, family{name: fmt.Sprint(name, "-", n), servers: name})
		}
	}
	if o.server != 0 {
		return [][]family{numbered}
	}
	name := cmp.Or(o.name, "lictor")
	return [][]family{numbered, {{name: name, servers: name, controlPlane: true}}}
}

// servers are the servers of one cluster.
type servers struct {
	cluster  string // of ECS
	families []family
	tasks    []*serverTask // when they were found
}

// findServers returns the servers of the first module that has a healthy one, or else of the last that runs one.
func (a *account) findServers(ctx context.Context, o *options) (*servers, error) {
	var found *servers
	for _, families := range o.modules() {
		tasks, err := a.listServers(ctx, o.cluster, families)
		if err != nil {
			return nil, err
		}
		if len(tasks) == 0 {
			continue
		}
		found = &servers{cluster: o.cluster, families: families, tasks: tasks}
		if tasks[0].healthy() {
			break
		}
	}
	if found == nil {
		return nil, fmt.Errorf("no task of %s runs with ECS Exec enabled (ECS cluster %s, region %s). If -cluster, -region, -name and "+
			"-server are correct, set session_manager = true in the Terraform module, and for the module servers also managed = true",
			cmp.Or(o.name, "consul-server or lictor"), o.cluster, a.config.Region)
	}
	return found, nil
}

// listServers returns the servers that run with ECS Exec, the healthy ones first.
func (a *account) listServers(ctx context.Context, cluster string, families []family) ([]*serverTask, error) {
	var healthy, others []*serverTask
	for _, f := range families {
		var list struct{ TaskArns []string }
		if err := a.ecs.JSON(ctx, awsapi.ECS+"ListTasks", object{"cluster": cluster, "family": f.name}, &list); err != nil {
			return nil, fmt.Errorf("cannot list the tasks of ECS cluster %s: %w", cluster, err)
		}
		if len(list.TaskArns) == 0 {
			continue
		}
		tasks, err := a.describeTasks(ctx, cluster, list.TaskArns...)
		if err != nil {
			return nil, err
		}
		for _, task := range tasks {
			task.family = f
			switch {
			case !task.running() || !task.EnableExecuteCommand || !task.isServer(f):
			case task.healthy():
				healthy = append(healthy, task)
			default:
				others = append(others, task)
			}
		}
	}
	return append(healthy, others...), nil
}

func (a *account) describeTasks(ctx context.Context, cluster string, arns ...string) ([]*serverTask, error) {
	var described struct{ Tasks []*serverTask }
	err := a.ecs.JSON(ctx, awsapi.ECS+"DescribeTasks", object{"cluster": cluster, "tasks": arns}, &described)
	return described.Tasks, err
}
