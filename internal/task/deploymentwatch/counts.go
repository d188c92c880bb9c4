package deploymentwatch

import (
	"context"
	"maps"
	"reflect"
	"slices"
	"strings"
	"time"

	"github.com/lictor/lictor/internal/lib/awsapi"
	"github.com/lictor/lictor/internal/lib/logging"
	"github.com/lictor/lictor/internal/lib/taskmeta"
	"github.com/lictor/lictor/internal/model/ecsstatus"
)

// countsValidity is how long a service's counts are reported after they were read. The turn of one among 1,000 comes every 200 s.
const countsValidity = 10 * time.Minute

// failureEvents are parts of the events with which ECS reports that it cannot start or keep tasks. Events have no codes.
var failureEvents = []string{"unable to", "failed", "is unhealthy", "throttled"}

// countsState is what the watcher remembers of its reports of counts.
//
// The role may not list services, so a service without tasks is found only by its name. The servers remember these names for the next
// controller. Its first report is empty and only requests them, since a part of the services would end the findings about the others.
type countsState struct {
	known    []string // from the servers' last response; sorted
	accepted bool     // there has been a response
	complete bool     // every service was described once since then

	last   ecsstatus.ServiceReport // that the servers have accepted
	sent   time.Time               // of the last attempt
	failed bool                    // that attempt has failed
}

// countsOf returns nil for a service that is deleted, or whose desired count an external controller scales.
func countsOf(s *awsapi.ECSService) *ecsstatus.Service {
	if s.Status != "ACTIVE" || s.DeploymentController.Type == "EXTERNAL" {
		return nil
	}
	connects := func(d awsapi.TaskSet) bool { return d.Status == "PRIMARY" && d.ServiceConnectConfiguration.Enabled }
	counts := &ecsstatus.Service{
		Name: s.ServiceName, Desired: s.DesiredCount, Running: s.RunningCount, Pending: s.PendingCount,
		TaskDefinition: taskmeta.ResourceName(s.TaskDefinition),
		Discovery:      len(s.ServiceRegistries) > 0 || slices.ContainsFunc(s.Deployments, connects),
	}
	if counts.Running < counts.Desired {
		counts.Event = ecsstatus.Shorten(lastFailure(s.Events))
	}
	return counts
}

// lastFailure returns the newest event about a failure since the last steady state, or "". ECS lists the newest first, and omits the
// repetitions of an event for six hours, so its age does not matter.
func lastFailure(events []awsapi.ServiceEvent) string {
	for _, e := range events {
		_, text, _ := strings.Cut(e.Message, ") ") // the service's name may contain anything
		switch {
		case strings.HasPrefix(text, "has reached a steady state"):
			return ""
		case slices.ContainsFunc(failureEvents, func(part string) bool { return strings.Contains(" "+text, " "+part) }):
			return e.Message
		}
	}
	return ""
}

// lacksTasks reports whether the service has fewer tasks than desired, by its description or by the last list of tasks.
func (s *service) lacksTasks() bool {
	return s.counts != nil && min(s.counts.Running, len(s.runningTasks())) < s.counts.Desired
}

func (s *service) runningTasks() []*task {
	return slices.DeleteFunc(slices.Clone(s.tasks), func(t *task) bool { return !t.running })
}

func (w *Watcher) isKnown(name string) bool {
	_, found := slices.BinarySearch(w.counts.known, name)
	return found
}

// reportCounts sends the report if it has changed or is due.
func (w *Watcher) reportCounts(ctx context.Context) {
	state := &w.counts
	state.complete = state.complete || state.accepted && w.hasDescribedKnown()
	var report ecsstatus.ServiceReport
	if state.complete && !w.tasks.failed {
		report = w.serviceReport()
	}
	age := w.now().Sub(state.sent)
	switch {
	case state.failed && age < retryInterval:
		return
	case age < idleInterval && reflect.DeepEqual(report, state.last):
		return
	}

	bounded, cancel := context.WithTimeout(ctx, requestTimeout)
	defer cancel()
	known, err := w.SendServices(bounded, report)
	switch {
	case err == nil:
		state.last = report
		state.accepted = true
		w.storeKnown(known.Names)
	case !state.failed && ctx.Err() == nil:
		w.Log.Warn("failed to report the desired and running counts to the servers; retrying", logging.Err, err)
	}
	state.sent = w.now()
	state.failed = err != nil
}

func (w *Watcher) storeKnown(names []string) {
	w.counts.known = slices.Sorted(slices.Values(names))
	for _, name := range names {
		w.service(name)
	}
}

func (w *Watcher) hasDescribedKnown() bool {
	unread := func(name string) bool { return serviceName.MatchString(name) && w.service(name).read.IsZero() }
	return w.hasDescribedAll() && !slices.ContainsFunc(w.counts.known, unread)
}

func (w *Watcher) serviceReport() (report ecsstatus.ServiceReport) {
	listed := 0
	for _, name := range slices.Sorted(maps.Keys(w.services)) {
		s := w.services[name]
		tasks := s.runningTasks()
		fits := listed+len(tasks) <= ecsstatus.MaxServiceTasks && len(report.Services) < ecsstatus.MaxServices
		if s.counts == nil || w.now().Sub(s.read) > countsValidity || !fits {
			continue
		}
		counts := *s.counts
		for _, t := range tasks {
			counts.Tasks = append(counts.Tasks, t.id)
			if t.hasSidecar {
				counts.Sidecars++
			}
		}
		slices.Sort(counts.Tasks)
		counts.OldSidecars = oldSidecars(tasks)
		listed += len(tasks)
		report.Services = append(report.Services, counts)
	}
	return report
}
