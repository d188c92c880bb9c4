package controller

import (
	"context"
	"regexp"
	"slices"
	"time"

	"github.com/lictor/lictor/internal/lib/awsapi"
	"github.com/lictor/lictor/internal/lib/taskmeta"
	"github.com/lictor/lictor/internal/task/ecsconfig"
	"github.com/lictor/lictor/internal/task/taskenv"
)

const (
	batchSize = 100 // maximum number of tasks in a request of DescribeTasks and in a response of ListTasks

	// missingTime is how long ECS has to return MISSING for a task until the task counts as stopped. The API is
	// eventually consistent: AWS recommends waiting up to five minutes for a new task. A stopped task is returned for
	// an hour.
	missingTime = 10 * time.Minute

	// fullInterval is the interval for reading the status and the tags of all tasks. Between full reads, only the list
	// of stopped tasks is used, which may be incomplete.
	fullInterval = 5 * time.Minute
)

// ecsAPI reads the tasks of a cluster from ECS. It caches results, because ECS limits the request rate of an account.
type ecsAPI struct {
	aws     *awsapi.Service
	cluster string // ARN
	now     func() time.Time

	described time.Time            // last read of the status of all tasks
	missing   map[string]time.Time // first MISSING response by task
	tagsRead  time.Time            // last read of the tags of all tasks
	tagged    map[string]ecsTask   // running tasks with known tags
}

func newECSAPI(ctx context.Context, getenv func(string) string, region, cluster string) (*ecsAPI, error) {
	a, err := taskenv.OpenAWS(ctx, getenv, region, "ecs", "ECS")
	return &ecsAPI{aws: a, cluster: cluster, now: time.Now, missing: map[string]time.Time{}, tagged: map[string]ecsTask{}}, err
}

// running returns the tasks with desired status RUNNING, with their partition and namespace.
func (e *ecsAPI) running(ctx context.Context) ([]ecsTask, error) {
	var ids []string
	next := ""
	for {
		page, err := e.list(ctx, taskmeta.Running, next)
		if err != nil {
			return nil, err
		}
		ids = append(ids, page.ids()...)
		if next = page.NextToken; next == "" {
			break
		}
	}
	tagged := map[string]ecsTask{}
	if e.now().Sub(e.tagsRead) < fullInterval {
		tagged = e.tagged
	} else {
		e.tagsRead = e.now()
	}
	added := slices.DeleteFunc(slices.Clone(ids), func(id string) bool { _, ok := tagged[id]; return ok })
	for batch := range slices.Chunk(added, batchSize) {
		response, err := e.describe(ctx, batch, "TAGS")
		if err != nil {
			return nil, err
		}
		for _, t := range response.Tasks {
			tagged[taskmeta.ResourceName(t.TaskARN)] = t.task()
		}
	}
	e.tagged = map[string]ecsTask{}
	var found []ecsTask
	for _, id := range ids {
		if t, ok := tagged[id]; ok {
			e.tagged[id] = t
			found = append(found, t)
		}
	}
	return found, nil
}

// taskID matches task IDs in the current and the old format. DescribeTasks rejects requests with any other ID.
var taskID = regexp.MustCompile(`^([0-9a-f]{32}|[0-9a-f]{8}(-[0-9a-f]{4}){3}-[0-9a-f]{12})$`)

// ended returns the stopped tasks in ids, and the tasks reported as MISSING by ECS for missingTime. Stopping tasks are
// not included: the containers still use tokens.
func (e *ecsAPI) ended(ctx context.Context, ids []string) ([]string, error) {
	var ended, valid []string
	for _, id := range ids {
		if taskID.MatchString(id) {
			valid = append(valid, id)
		} else {
			ended = append(ended, id)
		}
	}
	candidates, all, err := e.stopped(ctx, valid)
	if err != nil {
		return nil, err
	}
	missing := map[string]time.Time{}
	for batch := range slices.Chunk(candidates, batchSize) {
		response, err := e.describe(ctx, batch)
		if err != nil {
			return nil, err
		}
		for _, t := range response.Tasks {
			if t.LastStatus == taskmeta.Stopped {
				ended = append(ended, taskmeta.ResourceName(t.TaskARN))
			}
		}
		for _, f := range response.Failures {
			if f.Reason != "MISSING" {
				continue
			}
			id := taskmeta.ResourceName(f.ARN)
			since, ok := e.missing[id]
			if !ok {
				since = e.now()
			}
			if missing[id] = since; e.now().Sub(since) >= missingTime {
				ended = append(ended, id)
			}
		}
	}
	if all {
		e.described, e.missing = e.now(), missing
	}
	return ended, nil
}

// stopped returns the tasks in ids with status stopped in ListTasks. The result is all ids if DescribeTasks needs no
// more requests for them, or if a full read is due.
func (e *ecsAPI) stopped(ctx context.Context, ids []string) (candidates []string, all bool, err error) {
	if len(ids) <= batchSize || e.now().Sub(e.described) >= fullInterval {
		return ids, true, nil
	}
	listed, next := map[string]bool{}, ""
	for range len(ids) / batchSize {
		page, err := e.list(ctx, taskmeta.Stopped, next)
		if err != nil {
			return nil, false, err
		}
		for _, id := range page.ids() {
			listed[id] = true
		}
		if next = page.NextToken; next == "" {
			return slices.DeleteFunc(ids, func(id string) bool { return !listed[id] }), false, nil
		}
	}
	return ids, true, nil
}

// taskPage is the response of ListTasks.
type taskPage struct {
	TaskARNs  []string `json:"taskArns"`
	NextToken string   `json:"nextToken"`
}

func (p taskPage) ids() []string {
	ids := make([]string, len(p.TaskARNs))
	for i, arn := range p.TaskARNs {
		ids[i] = taskmeta.ResourceName(arn)
	}
	return ids
}

func (e *ecsAPI) list(ctx context.Context, desiredStatus, next string) (page taskPage, err error) {
	input := map[string]any{"cluster": e.cluster, "desiredStatus": desiredStatus}
	if next != "" {
		input["nextToken"] = next
	}
	return page, e.aws.JSON(ctx, awsapi.ECS+"ListTasks", input, &page)
}

// describedTasks is the response of DescribeTasks.
type describedTasks struct {
	Tasks    []describedTask
	Failures []struct{ ARN, Reason string }
}

type describedTask struct {
	TaskARN, LastStatus string
	Tags                []struct{ Key, Value string }
}

func (e *ecsAPI) describe(ctx context.Context, tasks []string, include ...string) (described describedTasks, err error) {
	input := map[string]any{"cluster": e.cluster, "tasks": tasks}
	if len(include) > 0 {
		input["include"] = include
	}
	return described, e.aws.JSON(ctx, awsapi.ECS+"DescribeTasks", input, &described)
}

// task returns the task with its tags. Tags are missing unless the service or the caller of RunTask sets propagateTags.
func (t describedTask) task() ecsTask {
	tags := map[string]string{}
	for _, tag := range t.Tags {
		tags[tag.Key] = tag.Value
	}
	found := ecsTask{id: taskmeta.ResourceName(t.TaskARN)}
	if tags[ecsconfig.TagMesh] == "true" {
		found.partition, found.namespace = tags[ecsconfig.TagPartition], tags[ecsconfig.TagNamespace]
	}
	return found
}
