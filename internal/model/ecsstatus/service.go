package ecsstatus

import (
	"slices"

	"github.com/lictor/lictor/internal/lib/errs"
)

// Limits of a ServiceReport. ECS allows 5,000 services in a cluster.
const (
	MaxServices     = 5000
	MaxServiceTasks = 20000 // of all its Services
	maxServiceName  = 255   // bytes
	maxRelease      = 32    // bytes
)

// ServiceReport has the counts of the ECS services in the mesh. Each replaces the previous one of its cluster, unless it is empty.
type ServiceReport struct {
	Services []Service // sorted by name
}

// Service is what ECS knows about the tasks of one of its services.
type Service struct {
	Name    string // of the ECS service
	Desired int    // its `desiredCount`
	Running int    // its `runningCount`
	Pending int    // its `pendingCount`

	TaskDefinition string `json:",omitempty"` // family and revision, such as api:8

	Tasks    []string `json:",omitempty"` // IDs of the tasks that ECS is not stopping, sorted
	Sidecars int      `json:",omitempty"` // how many of them have the containers or the tag of the mesh

	// The releases of the tasks whose image of consul-ecs has the tag of one that is too old, by task ID.
	OldSidecars map[string]string `json:",omitempty"`

	Event     string `json:",omitempty"` // the latest event about a failure to start or keep tasks, unless the service was steady since
	Discovery bool   `json:",omitempty"` // the service has Service Connect or Cloud Map, so its calls may not need the mesh
}

// KnownServices is the response to a ServiceReport.
type KnownServices struct {
	Names []string // the ECS services to report even without a task in the mesh, since they have had one; sorted
}

// Validate returns errs.Invalid for a report that no controller sends.
func (r *ServiceReport) Validate() error {
	if len(r.Services) > MaxServices {
		return errs.Errorf(errs.Invalid, "a report has at most %d Services", MaxServices)
	}
	tasks := 0
	for i, s := range r.Services {
		switch {
		case s.Name == "" || len(s.Name) > maxServiceName:
			return errs.Errorf(errs.Invalid, "Services[%d]: Name needs 1 to %d bytes", i, maxServiceName)
		case i > 0 && s.Name <= r.Services[i-1].Name:
			return errs.Errorf(errs.Invalid, "Services[%d]: names are distinct and sorted", i)
		case min(s.Desired, s.Running, s.Pending, s.Sidecars) < 0:
			return errs.Errorf(errs.Invalid, "Services[%d]: no count can be negative", i)
		case max(len(s.Event), len(s.TaskDefinition)) > maxText:
			return errs.Errorf(errs.Invalid, "Services[%d]: no text may be longer than %d bytes", i, maxText)
		case slices.ContainsFunc(s.Tasks, isInvalidTaskID):
			return errs.Errorf(errs.Invalid, "Services[%d]: Tasks needs task IDs of 1 to %d bytes", i, maxTaskID)
		case !s.hasValidOldSidecars():
			return errs.Errorf(errs.Invalid, "Services[%d]: OldSidecars needs IDs of Tasks, with releases of at most %d bytes", i, maxRelease)
		}
		tasks += len(s.Tasks)
	}
	if tasks > MaxServiceTasks {
		return errs.Errorf(errs.Invalid, "a report has at most %d tasks", MaxServiceTasks)
	}
	return nil
}

func (s *Service) hasValidOldSidecars() bool {
	for task, release := range s.OldSidecars {
		if _, listed := slices.BinarySearch(s.Tasks, task); !listed || len(release) > maxRelease {
			return false
		}
	}
	return true
}

func isInvalidTaskID(id string) bool { return id == "" || len(id) > maxTaskID }
