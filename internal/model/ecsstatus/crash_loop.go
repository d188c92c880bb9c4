package ecsstatus

import (
	"cmp"
	"fmt"
	"maps"
	"slices"
	"strings"
	"time"

	"github.com/lictor/lictor/internal/lib/awsapi"
	"github.com/lictor/lictor/internal/lib/taskmeta"
	"github.com/lictor/lictor/internal/model/catalog"
)

const (
	minCrashes  = 3
	maxLifetime = 15 * time.Minute // of a task that counts; ECS needs minutes to give up on its health checks

	// ECS waits ever longer between attempts, so a loop has ended after twice its longest pause, within these bounds.
	minPause = 3 * time.Minute
	maxPause = 30 * time.Minute
)

// CrashLoop is a task definition whose tasks keep failing in an ECS service.
type CrashLoop struct {
	Family   string    // of the task definition
	Revision string    // of the task definition
	Tasks    int       // number of failed tasks
	First    time.Time // when the first one stopped
	Last     time.Time // when the last one stopped
	Task     string    // ID of the last one
	Reason   string    // why it stopped
}

// Headline names the problem.
func (c *CrashLoop) Headline() string { return c.Family + ":" + c.Revision + " is in a crash loop" }

func (c *CrashLoop) String() string {
	return fmt.Sprintf("%s: %d tasks failed soon after their start. The last one, task %s, stopped at %s: %s",
		c.Headline(), c.Tasks, catalog.ShortID(c.Task), c.Last.UTC().Format(time.RFC3339), c.Reason)
}

// CrashLoops returns the current loops among the stopped tasks of a cluster, sorted by task definition.
func CrashLoops(stopped []*awsapi.Task, now time.Time) (loops []CrashLoop) {
	byDefinition := map[string][]*awsapi.Task{}
	for _, t := range stopped {
		if crashed(t) {
			byDefinition[t.TaskDefinitionARN] = append(byDefinition[t.TaskDefinitionARN], t)
		}
	}
	for _, definition := range slices.Sorted(maps.Keys(byDefinition)) {
		tasks := byDefinition[definition]
		slices.SortFunc(tasks, func(a, b *awsapi.Task) int { return stopTime(a).Compare(stopTime(b)) })
		pause, last := minPause, tasks[len(tasks)-1]
		for i, t := range tasks[1:] {
			pause = max(pause, 2*stopTime(t).Sub(stopTime(tasks[i])))
		}
		if len(tasks) < minCrashes || now.Sub(stopTime(last)) > min(pause, maxPause) {
			continue
		}
		family, revision, _ := strings.Cut(taskmeta.ResourceName(definition), ":")
		loops = append(loops, CrashLoop{
			Family: family, Revision: revision, Tasks: len(tasks), First: stopTime(tasks[0]), Last: stopTime(last),
			Task: taskmeta.ResourceName(last.TaskARN), Reason: Shorten(stopReason(last)),
		})
	}
	return loops
}

func stopTime(t *awsapi.Task) time.Time {
	return time.UnixMilli(int64(1000 * max(t.StoppingAt, t.StoppedAt))).UTC()
}

// crashed reports whether the task of an ECS service has failed early. Jobs, deployments, scaling and Spot interruptions do not count.
func crashed(t *awsapi.Task) bool {
	failed := t.StopCode == "EssentialContainerExited" || t.StopCode == "TaskFailedToStart" ||
		strings.HasPrefix(t.StoppedReason, "Task failed") // the health checks of a container or a load balancer
	stopped := max(t.StoppingAt, t.StoppedAt)
	return failed && strings.HasPrefix(t.Group, "service:") && stopped > 0 && stopped-t.CreatedAt < maxLifetime.Seconds()
}

func stopReason(t *awsapi.Task) string {
	const terminated = 143 // by the SIGTERM that ECS sends to the remaining containers
	parts := []string{cmp.Or(t.StoppedReason, t.StopCode)}
	for _, c := range t.Containers {
		switch {
		case c.Reason != "":
			parts = append(parts, fmt.Sprintf("container %s: %s", c.Name, c.Reason))
		case c.ExitCode != nil && *c.ExitCode != 0 && *c.ExitCode != terminated:
			parts = append(parts, fmt.Sprintf("container %s exited with code %d", c.Name, *c.ExitCode))
		}
	}
	return strings.Join(parts, "; ")
}
