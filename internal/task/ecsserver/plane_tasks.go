package ecsserver

import (
	"context"
	"fmt"
	"slices"
	"time"

	"github.com/lictor/lictor/internal/lib/awsapi"
	"github.com/lictor/lictor/internal/task/ecsserver/membership"
)

// missingAge is longer than ECS needs to know a new task, for which AWS advises retries of up to five minutes, and shorter than
// the hour for which it keeps a stopped one.
const missingAge = 15 * time.Minute

// missingResponses is how often in a row ECS has to miss a task. One wrong response would let a server that is cut off start a second
// cluster.
const missingResponses = 30

// tasks are the tasks of the control plane, as ECS reports them.
type tasks struct {
	ecs                   awsapi.ECSClient
	self, cluster, family string
	missingAge            time.Duration
	history               map[string]statusHistory // by task
}

// statusHistory is what ECS has reported about a member.
type statusHistory struct {
	lastFound time.Time
	missing   int // responses since then
}

// ended returns the members that have ended. After an error it has those that are known.
func (t *tasks) ended(ctx context.Context, members []membership.Member) (ended []string, err error) {
	ctx, cancel := context.WithTimeout(ctx, requestTimeout)
	defer cancel()
	byCluster := map[string][]string{}
	for _, m := range members {
		if m.Task != t.self {
			byCluster[m.Cluster] = append(byCluster[m.Cluster], m.Task)
		}
	}
	statuses := map[string]string{}
	for cluster, arns := range byCluster {
		if cluster == t.cluster {
			arns = append(arns, t.self)
		}
		found, missing, failure := t.ecs.DescribeTasks(ctx, cluster, arns)
		if failure != nil {
			err = fmt.Errorf("cannot read the status of the other servers' tasks: %w", failure)
		}
		for _, task := range found {
			statuses[task.TaskARN] = task.LastStatus
		}
		if !slices.Contains(missing, t.self) { // a response that misses this running task proves nothing about others
			for _, arn := range missing {
				statuses[arn] = membership.Missing
			}
		}
	}
	return t.confirm(members, statuses), err
}

// confirm records the statuses of one response, and returns the members that have ended by all responses.
func (t *tasks) confirm(members []membership.Member, statuses map[string]string) (ended []string) {
	now, before := time.Now(), t.history
	t.history = map[string]statusHistory{}
	for _, m := range members {
		status, h := statuses[m.Task], before[m.Task]
		if status == membership.Missing {
			if h.missing++; h.missing < missingResponses || now.Sub(h.lastFound) < t.missingAge {
				status = ""
			}
		} else if status != "" {
			h = statusHistory{lastFound: now}
		}
		t.history[m.Task] = h
		if m.Task != t.self && m.HasEnded(status, now, t.missingAge) {
			ended = append(ended, m.Task)
		}
	}
	return ended
}

// others returns the other tasks of this task's family, including those that are stopping or have stopped.
func (t *tasks) others(ctx context.Context) (members []membership.Member, err error) {
	ctx, cancel := context.WithTimeout(ctx, requestTimeout)
	defer cancel()
	seen := map[string]bool{t.self: true}
	for _, desired := range []string{"RUNNING", "STOPPED"} {
		arns, _, err := t.ecs.ListTasks(ctx, awsapi.TaskFilter{Cluster: t.cluster, Family: t.family, DesiredStatus: desired})
		if err != nil {
			return nil, fmt.Errorf("cannot list the tasks of the family %s: %w", t.family, err)
		}
		for _, arn := range arns {
			if !seen[arn] {
				seen[arn] = true
				members = append(members, membership.Member{Task: arn, Cluster: t.cluster, Added: time.Now().UTC()})
			}
		}
	}
	return members, nil
}

// isExtra reports whether the cluster tolerates as many failures without this task. It has 1, 3 or 5 servers, so that is true of the task
// that a deployment adds, and false of one that replaces a lost server.
func (t *tasks) isExtra(ctx context.Context) (bool, error) {
	ctx, cancel := context.WithTimeout(ctx, requestTimeout)
	defer cancel()
	arns, _, err := t.ecs.ListTasks(ctx, awsapi.TaskFilter{Cluster: t.cluster, Family: t.family, DesiredStatus: "RUNNING"})
	if err != nil {
		return false, fmt.Errorf("cannot list the tasks of the family %s: %w", t.family, err)
	}
	others := slices.DeleteFunc(arns, func(arn string) bool { return arn == t.self })
	return len(others)%2 == 1, nil
}
