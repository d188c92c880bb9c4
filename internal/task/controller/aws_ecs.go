package controller

import (
	"context"
	"net/netip"
	"regexp"
	"slices"
	"time"

	"github.com/lictor/lictor/internal/lib/awsapi"
	"github.com/lictor/lictor/internal/lib/taskmeta"
	"github.com/lictor/lictor/internal/mesh/taskowner"
	"github.com/lictor/lictor/internal/task/ecsconfig"
	"github.com/lictor/lictor/internal/task/taskenv"
)

const (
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
	aws     awsapi.ECSClient
	cluster string // ARN
	now     func() time.Time

	described time.Time            // last read of the status of all tasks
	missing   map[string]time.Time // first MISSING response by task
	tagsRead  time.Time            // last read of the tags of all tasks
	tagged    map[string]ecsTask   // running tasks with known tags

	stoppedTasks map[string]*awsapi.Task   // by ID; see crashLoops
	addressByID  map[string]taskowner.Task // of running tasks
	sidecarByID  map[string]netip.AddrPort // invalid for a task without a sidecar
}

func newECSAPI(ctx context.Context, region, cluster string) (*ecsAPI, error) {
	a, err := taskenv.OpenAWS(ctx, region, "ecs")
	return &ecsAPI{aws: awsapi.ECSClient{Service: a}, cluster: cluster, now: time.Now, tagged: map[string]ecsTask{}}, err
}

// running returns the tasks with desired status RUNNING, with their partition and namespace.
func (e *ecsAPI) running(ctx context.Context) ([]ecsTask, error) {
	ids, _, err := e.list(ctx, taskmeta.Running, 0)
	if err != nil {
		return nil, err
	}
	tagged := map[string]ecsTask{}
	if e.now().Sub(e.tagsRead) < fullInterval {
		tagged = e.tagged
	} else {
		e.tagsRead = e.now()
	}
	added := slices.DeleteFunc(slices.Clone(ids), func(id string) bool { _, ok := tagged[id]; return ok })
	described, _, err := e.aws.DescribeTasks(ctx, e.cluster, added, "TAGS")
	if err != nil {
		return nil, err
	}
	for _, t := range described {
		tagged[taskmeta.ResourceName(t.TaskARN)] = newECSTask(t)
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
	described, missingARNs, err := e.aws.DescribeTasks(ctx, e.cluster, candidates)
	if err != nil {
		return nil, err
	}
	for _, t := range described {
		if t.LastStatus == taskmeta.Stopped {
			ended = append(ended, taskmeta.ResourceName(t.TaskARN))
		}
	}
	missing := map[string]time.Time{}
	for _, arn := range missingARNs {
		id := taskmeta.ResourceName(arn)
		since, ok := e.missing[id]
		if !ok {
			since = e.now()
		}
		if missing[id] = since; e.now().Sub(since) >= missingTime {
			ended = append(ended, id)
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
	if len(ids) <= awsapi.ECSBatch || e.now().Sub(e.described) >= fullInterval {
		return ids, true, nil
	}
	listed, complete, err := e.list(ctx, taskmeta.Stopped, len(ids)/awsapi.ECSBatch)
	if err != nil || !complete {
		return ids, true, err
	}
	slices.Sort(listed)
	return slices.DeleteFunc(ids, func(id string) bool { _, found := slices.BinarySearch(listed, id); return !found }), false, nil
}

// list returns the IDs of tasks, from at most maxPages responses unless that is 0.
func (e *ecsAPI) list(ctx context.Context, desiredStatus string, maxPages int) (ids []string, complete bool, err error) {
	arns, complete, err := e.aws.ListTasks(ctx, awsapi.TaskFilter{Cluster: e.cluster, DesiredStatus: desiredStatus, MaxPages: maxPages})
	for _, arn := range arns {
		ids = append(ids, taskmeta.ResourceName(arn))
	}
	return ids, complete, err
}

// newECSTask returns a task with its tags. Tags are missing unless the service or the caller of RunTask sets propagateTags.
func newECSTask(t *awsapi.Task) ecsTask {
	tags := map[string]string{}
	for _, tag := range t.Tags {
		tags[tag.Key] = tag.Value
	}
	found := ecsTask{id: taskmeta.ResourceName(t.TaskARN)}
	if mesh, tagged := tags[ecsconfig.TagMesh]; mesh == "true" || !tagged {
		found.partition, found.namespace = tags[ecsconfig.TagPartition], tags[ecsconfig.TagNamespace]
	}
	return found
}
