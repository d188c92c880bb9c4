package doctor

import (
	"context"
	"maps"
	"slices"
	"strings"
	"time"

	"github.com/lictor/lictor/internal/lib/awsapi"
	"github.com/lictor/lictor/internal/lib/shellquote"
	"github.com/lictor/lictor/internal/lib/taskmeta"
	"github.com/lictor/lictor/internal/task/ecsconfig"
)

// checkTags reports running tasks of the mesh without the tags of their definition. acl-controller creates the
// namespaces in these tags. ECS copies tags only if the service or task is started with propagateTags.
func (d *doctor) checkTags(ctx context.Context, f *findings) {
	if d.cluster == "" && d.task != nil {
		d.cluster = d.task.Cluster
	}
	switch {
	case d.aws == nil || d.aws.arn == "":
		f.addSkipped("no AWS credentials")
		return
	case d.cluster == "":
		f.addSkipped("cannot check the tags of tasks: select their ECS cluster with -cluster")
		return
	}
	tagged, others := 0, map[string]*ecsTask{} // by definition
	client, err := awsapi.NewECS(ctx, d.aws.config, "")
	if err == nil {
		var running []*ecsTask
		running, err = d.tasksOf(ctx, client, d.cluster, "RUNNING")
		for _, t := range running {
			if hasMeshTag(t.Tags) {
				tagged++
			} else {
				others[t.TaskDefinitionARN] = t
			}
		}
	}
	lost := 0
	for _, definition := range slices.Sorted(maps.Keys(others)) {
		if err != nil {
			break
		}
		var found *taskDefinition
		if found, err = d.definition(ctx, client, definition); err == nil && hasMeshTag(found.tags) {
			lost++
			f.addWarning(propagate(d.cluster, others[definition]),
				"tasks of %s lack the tags of their task definition, from which the controller creates their namespace",
				taskmeta.ResourceName(definition))
		}
	}
	switch {
	case accessDenied(err):
		f.addSkipped("cannot read the tasks of cluster %s: the AWS credentials need ecs:ListTasks, ecs:DescribeTasks and "+
			"ecs:DescribeTaskDefinition", d.cluster)
	case err != nil:
		what, remedy := explain(err)
		f.addError(remedy, "cannot read the tasks of cluster %s: %s", d.cluster, what)
	case lost == 0:
		f.addOK("checked %s in ECS cluster %s: no task is missing the tag consul.hashicorp.com/mesh that its task definition sets",
			plural(tagged, "task"), d.cluster)
	}
}

// ecsTask is a task of the ECS API, with the methods that checks need.
type ecsTask awsapi.Task

func (t *ecsTask) id() string { return taskmeta.ResourceName(t.TaskARN) }

// stopped returns when ECS began to stop the task, the zero time for a running one.
func (t *ecsTask) stopped() time.Time {
	if at := max(t.StoppingAt, t.StoppedAt); at > 0 {
		return time.UnixMilli(int64(at * 1000))
	}
	return time.Time{}
}

// rank ranks the tasks of a family: running tasks first, then stopped tasks. A task that ECS has started after a
// stopped task has no result until the first container runs.
func (t *ecsTask) rank() int {
	switch {
	case !t.stopped().IsZero():
		return 1
	case t.LastStatus == "RUNNING",
		slices.ContainsFunc(t.Containers, func(c awsapi.Container) bool { return c.LastStatus != "PENDING" && c.LastStatus != "" }):
		return 2
	}
	return 0
}

// networkInterface returns the ID of the task's network interface, "" for none.
func (t *ecsTask) networkInterface() string {
	return (*awsapi.Task)(t).Attachment("networkInterfaceId")
}

// family returns the family of the task definition.
func (t *ecsTask) family() string {
	name, _, _ := strings.Cut(taskmeta.ResourceName(t.TaskDefinitionARN), ":")
	return name
}

// tasksOf returns the tasks of a cluster with the desired status RUNNING or STOPPED. ECS lists stopped tasks for an
// hour.
func (d *doctor) tasksOf(ctx context.Context, ecs awsapi.ECSClient, cluster, status string) (tasks []*ecsTask, err error) {
	key := cluster + " " + status
	if known, ok := d.tasks[key]; ok {
		return known, nil
	}
	found, err := ecs.Tasks(ctx, awsapi.TaskFilter{Cluster: cluster, DesiredStatus: status})
	if err != nil {
		return nil, err
	}
	for _, t := range found {
		tasks = append(tasks, (*ecsTask)(t))
	}
	if d.tasks == nil {
		d.tasks = map[string][]*ecsTask{}
	}
	d.tasks[key] = tasks
	return tasks, nil
}

func hasMeshTag(tags []awsapi.Tag) bool {
	return slices.Contains(tags, awsapi.Tag{Key: ecsconfig.TagMesh, Value: "true"})
}

// propagate returns the command or setting that makes ECS copy tags to new tasks like t.
func propagate(cluster string, t *ecsTask) string {
	if service, ok := strings.CutPrefix(t.Group, "service:"); ok {
		return shellquote.Command("aws", "ecs", "update-service", "--cluster", cluster, "--service", service, "--propagate-tags", "TASK_DEFINITION", "--force-new-deployment")
	}
	return "start the tasks with aws ecs run-task --propagate-tags TASK_DEFINITION"
}
