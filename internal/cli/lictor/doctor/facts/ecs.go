package facts

import (
	"cmp"
	"slices"
	"strings"

	"github.com/hashicorp/consul/api"

	"github.com/lictor/lictor/internal/cli/lictor/doctor/inspect"
	"github.com/lictor/lictor/internal/lib/awsapi"
	"github.com/lictor/lictor/internal/model/configentry"
	"github.com/lictor/lictor/internal/model/tenancy"
	"github.com/lictor/lictor/internal/task/ecsconfig"
)

// ECS has the tasks of the mesh. Only Tasks and Definitions are read inside a task, and for -move and -security.
type ECS struct {
	Clusters Read[[]string] // names; its error is also that of any list of tasks, unless access was denied
	Denied   []string       // where tasks cannot be read, such as "in ECS cluster prod"

	Tasks       map[awsapi.TaskFilter]Read[[]*inspect.Task] // by cluster and desired status
	Definitions map[string]Read[*inspect.Definition]        // by ARN

	Selected    []*Deployment          // by -role; all without it
	Deployments []*Deployment          // those of Selected that the later checks examine; all have a Config
	Controllers map[string]*Deployment // by ECS cluster
	Controlled  []ControlledCluster
	Stopped     []*inspect.Task // of all families
	Undefined   []string        // the families of running tasks whose definition ECS no longer has

	ManagedServers []ManagedServer // one of each control plane

	Nodes map[string]Read[[]*api.Node] // of the catalog, by partition
}

// ManagedServer is a task of the module control-plane. Host, the name of all its servers, resolves only in their VPC.
type ManagedServer struct{ Host, Addr string }

// Known reports whether ECS has listed all tasks.
func (e *ECS) Known() bool { return e.Clusters.Err() == nil && len(e.Denied) == 0 }

// ControlledCluster is an ECS cluster for which the leader of running servers does the controller's work.
type ControlledCluster struct {
	Name     string
	Servers  string // their task family
	RolePath string // that they trust
}

// ControlledBy returns the task family of the servers that do the controller's work for an ECS cluster, "" for none.
func (e *ECS) ControlledBy(cluster string) string {
	if i := slices.IndexFunc(e.Controlled, func(c ControlledCluster) bool { return c.Name == cluster }); i >= 0 {
		return e.Controlled[i].Servers
	}
	return ""
}

// TasksIn returns the tasks of an ECS cluster with a desired status.
func (e *ECS) TasksIn(cluster, status string) ([]*inspect.Task, error) {
	return e.Tasks[awsapi.TaskFilter{Cluster: cluster, DesiredStatus: status}].Get()
}

// Untagged returns a task without the tag of the mesh for each task definition that has one, and the number of tasks with the tag.
func Untagged(tasks []*inspect.Task) (byDefinition map[string]*inspect.Task, tagged int) {
	byDefinition = map[string]*inspect.Task{}
	for _, t := range tasks {
		if HasMeshTag(t.Tags) {
			tagged++
		} else {
			byDefinition[t.TaskDefinitionARN] = t
		}
	}
	return byDefinition, tagged
}

// HasMeshTag reports whether the tags are those of a task or a definition of the mesh.
func HasMeshTag(tags []awsapi.Tag) bool {
	return slices.Contains(tags, awsapi.Tag{Key: ecsconfig.TagMesh, Value: "true"})
}

// Cluster returns the ECS cluster whose tags are checked, "" for none.
func (f *Facts) Cluster() string {
	switch {
	case f.Options.Cluster != "":
		return f.Options.Cluster
	case len(f.ECS.Deployments) > 0:
		return f.ECS.Deployments[0].Cluster
	case f.Own.Task != nil:
		return f.Own.Task.Cluster
	}
	return ""
}

// Reached returns the deployments that a check has read before its timeout.
func (f *Facts) Reached(check Check) []*Deployment {
	return f.ECS.Deployments[:len(f.ECS.Deployments)-f.Left[check]]
}

// IsFinished reports whether a deployment has ended as intended, and nobody has asked for it with -role.
func (f *Facts) IsFinished(d *Deployment) bool { return f.Options.Role == "" && d.Complete() }

// Selection has the services that -role or the doctor's task selects, and is empty if all are checked. A service without a scope stands
// for that name in every namespace.
type Selection []configentry.Service

// Selection returns the selected services.
func (f *Facts) Selection() (selection Selection) {
	switch {
	case f.Own.Config != nil:
		scope, _ := tenancy.Parse(f.Own.Config.Scope()) // the check task reports an invalid configuration
		return Selection{{Name: tenancy.Fold(f.Own.Service().Name), Scope: scope}}
	case f.Options.Role == "":
		return nil
	case len(f.ECS.Deployments) == 0: // ECS is not readable
		return Selection{{Name: tenancy.Fold(f.Options.Role)}}
	}
	for _, d := range f.ECS.Deployments {
		if !slices.Contains(selection, d.Subject()) {
			selection = append(selection, d.Subject())
		}
	}
	return selection
}

// HasAny reports whether any of services is checked.
func (s Selection) HasAny(services ...configentry.Service) bool {
	for _, selected := range s {
		for _, other := range services {
			isLocal := other.Name != "" && other.Peer == ""
			if isLocal && strings.EqualFold(selected.Name, other.Name) && cmp.Or(selected.Scope, other.Scope) == other.Scope {
				return true
			}
		}
	}
	return len(s) == 0
}
