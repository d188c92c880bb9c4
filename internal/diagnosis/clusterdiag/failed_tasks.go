package clusterdiag

import (
	"cmp"
	"slices"
	"strings"
	"time"

	"github.com/lictor/lictor/internal/lib/taskmeta"
	"github.com/lictor/lictor/internal/model/catalog"
	"github.com/lictor/lictor/internal/model/ecsstatus"
	"github.com/lictor/lictor/internal/model/finding"
)

const (
	// failureWindow is the time for which ECS lists stopped tasks.
	failureWindow = time.Hour
	// The numbers of failures in that time for a warning, and for an error.
	minRepeated = 2
	minFrequent = 3
)

// ECSCluster is an ECS cluster with its failed tasks.
type ECSCluster struct {
	Name      string              // or ARN
	Partition string              // of the findings
	Failures  []ecsstatus.Failure // see ecsstatus.Failures
}

// FailedTasks reports the revisions whose tasks keep failing, at their start or after a long run. Registration.ID is the last task.
// The servers call it for the reports of controllers, and the doctor for what it reads from ECS.
func FailedTasks(cluster ECSCluster, now time.Time) []finding.Finding {
	loops := ecsstatus.CrashLoops(cluster.Failures, now)
	found := cluster.crashLoops(loops)

	// A service may end its tasks on purpose, with exit code 0.
	recent := slices.DeleteFunc(slices.Clone(cluster.Failures), func(f ecsstatus.Failure) bool {
		return now.Sub(f.Stopped) > failureWindow || f.Cause == ecsstatus.Completed || f.Cause == ecsstatus.NotStarted
	})
	for _, failures := range ecsstatus.ByRevision(recent) {
		last := failures[len(failures)-1]
		sameRevision := func(l ecsstatus.CrashLoop) bool { return l.Family == last.Family && l.Revision == last.Revision }
		if !slices.ContainsFunc(loops, sameRevision) && keepFailing(failures, now) {
			found = append(found, cluster.repeatedFailures(failures))
		}
	}
	return found
}

// keepFailing reports whether the failures of a revision go on. They have ended once a replacement has run twice as long as any of them.
func keepFailing(failures []ecsstatus.Failure, now time.Time) bool {
	last := failures[len(failures)-1]
	longest := slices.MaxFunc(failures, func(a, b ecsstatus.Failure) int { return cmp.Compare(a.Lifetime(), b.Lifetime()) })
	if len(failures) < minRepeated {
		return false
	}
	return last.Job || !longest.Early() && now.Sub(last.Stopped) < 2*longest.Lifetime()
}

func (c *ECSCluster) crashLoops(loops []ecsstatus.CrashLoop) (found []finding.Finding) {
	for _, loop := range loops {
		last := ecsstatus.Failure{Family: loop.Family, Revision: loop.Revision, Task: loop.Task, Stopped: loop.Last, Reason: loop.Reason}
		f := c.finding(finding.CrashLoop, &last, finding.Values{"count": loop.Tasks})
		f.Since = loop.First
		f.Remedy = cmp.Or(executionRoleRemedy(loop.Reason), f.Remedy)
		found = append(found, f)
	}
	return found
}

// repeatedFailures names the cause if all failures of a revision have the same.
func (c *ECSCluster) repeatedFailures(failures []ecsstatus.Failure) finding.Finding {
	last := &failures[len(failures)-1]
	code := finding.TasksKeepExiting
	switch mixed := slices.ContainsFunc(failures, func(f ecsstatus.Failure) bool { return f.Cause != last.Cause }); {
	case !mixed && last.Cause == ecsstatus.OutOfMemory:
		code = finding.TasksOutOfMemory
	case !mixed && last.Cause == ecsstatus.Unhealthy:
		code = finding.TasksTurnUnhealthy
	}

	lifetime := strings.TrimSuffix(max(time.Minute, last.Lifetime().Round(time.Minute)).String(), "0s")
	f := c.finding(code, last, finding.Values{"count": len(failures), "lifetime": lifetime})
	f.Since = failures[0].Stopped
	if len(failures) < minFrequent || last.Job {
		f.Severity = finding.Warning
	}
	return f
}

func (c *ECSCluster) finding(code finding.Code, last *ecsstatus.Failure, values finding.Values) finding.Finding {
	revision := last.Family + ":" + last.Revision
	values["revision"] = revision
	values["cluster"] = taskmeta.ResourceName(c.Name)
	values["task"] = catalog.ShortID(last.Task)
	values["time"] = timestamp(last.Stopped)
	values["reason"] = last.Reason

	f := finding.New(code, ofPartition(c.Partition), values)
	f.Last = last.Stopped
	f.Family = last.Family
	f.Key = c.Name + " " + revision
	f.Registration.ID = last.Task
	return f
}
