package clusterdiag

import (
	"cmp"
	"time"

	"github.com/lictor/lictor/internal/lib/taskmeta"
	"github.com/lictor/lictor/internal/model/acl"
	"github.com/lictor/lictor/internal/model/configentry"
	"github.com/lictor/lictor/internal/model/ecsstatus"
	"github.com/lictor/lictor/internal/model/finding"
	"github.com/lictor/lictor/internal/model/tenancy"
)

// How long an ECS service may run fewer tasks than desired, if not for the delay of its code.
const (
	outageDelay  = time.Minute      // it runs less than half, and ECS has reported a failure
	pendingDelay = 10 * time.Minute // ECS has launched all, which may wait for an instance or a large image
)

// noSidecarDelay is for a service without any sidecar, which has no registration to wait for. Its callers fail meanwhile.
const noSidecarDelay = 10 * time.Second

// ECSService is an ECS service whose controller has found it in the mesh.
type ECSService struct {
	ecsstatus.Service
	Cluster string // ARN

	Mesh         configentry.Service // as which its tasks have last registered; zero if none is known to have
	Registered   int                 // of its Tasks
	HasIntention bool                // an intention names Mesh; set only if it LacksSidecar
}

// expected returns the number of tasks that should be registered. The counts and the list of tasks are read at different times.
func (s *ECSService) expected() int { return min(s.Desired, s.Running, len(s.Tasks)) }

// LacksSidecar reports whether too few tasks are registered because the others have no sidecar.
func (s *ECSService) LacksSidecar() bool { return max(s.Registered, s.Sidecars) < s.expected() }

// taskCounts compares the desired count of each ECS service with its running and its registered tasks.
func taskCounts(facts *Facts) (found []finding.Finding) {
	hasProxy := map[configentry.Service]bool{}
	for _, i := range runningProxies(facts) {
		hasProxy[i.service()] = true
	}
	for n := range facts.ECSServices {
		s := &facts.ECSServices[n]
		known := s.Mesh.Name != ""
		var problems []finding.Finding
		if s.Running < s.Desired {
			problems = append(problems, s.missingTasks(facts.Partition))
		}
		if known && s.Registered < s.expected() { // the tasks of any other may belong to another mesh or partition
			problems = append(problems, s.unregisteredTasks(facts.Partition))
		}
		for _, f := range problems {
			isAbsent := known && !hasProxy[configentry.Service{Name: tenancy.Fold(s.Mesh.Name), Scope: s.Mesh.Scope}]
			f.Blocks = isAbsent && f.Severity == finding.Error
			found = append(found, f)
		}
	}
	return found
}

// missingTasks is an error if less than half of the tasks run, unless some do and the others are only starting.
func (s *ECSService) missingTasks(partition string) finding.Finding {
	f := s.finding(finding.TasksMissing, partition)
	f.Follows = []finding.ID{{Code: finding.CrashLoop, Subject: ofPartition(partition), Key: s.Cluster + " " + s.TaskDefinition}}
	launched := s.Running+s.Pending >= s.Desired
	switch {
	case launched:
		f.Delay = pendingDelay
	case 2*s.Running < s.Desired && s.Event != "":
		f.Delay = outageDelay
	}
	if 2*s.Running >= s.Desired || launched && s.Running > 0 {
		f.Severity = finding.Warning
	}
	return f
}

// unregisteredTasks is a warning for a service that may have left the mesh on purpose.
func (s *ECSService) unregisteredTasks(partition string) finding.Finding {
	code := finding.TasksNotRegistered
	if s.LacksSidecar() {
		code = finding.TasksWithoutSidecar
	}
	f := s.finding(code, partition)
	if s.Sidecars+s.Registered == 0 {
		f.Delay = noSidecarDelay
	}
	mayHaveLeft := s.LacksSidecar() && (s.Discovery || !s.HasIntention)
	if mayHaveLeft || 2*s.Registered >= s.expected() {
		f.Severity = finding.Warning
	}
	return f
}

func (s *ECSService) finding(code finding.Code, partition string) finding.Finding {
	subject := ofPartition(partition)
	if s.Mesh.Name != "" {
		subject = finding.OfService(s.Mesh)
	}
	event := "ECS reports no failure"
	if s.Event != "" {
		event = `ECS reports: "` + s.Event + `"`
	}
	f := finding.New(code, subject, finding.Values{
		"name": cmp.Or(s.Mesh.Name, s.Name), "ecs_service": s.Name, "cluster": taskmeta.ResourceName(s.Cluster), "event": event,
		"desired": s.Desired, "running": s.Running, "pending": s.Pending, "registered": s.Registered,
	})
	f.Key = s.Cluster + " " + s.Name
	if s.Mesh.Name == "" { // as for the failed tasks of the cluster
		f.Needs = []finding.Need{{Scope: subject.Scope, Permission: acl.ACLRead}}
	}
	return f
}
