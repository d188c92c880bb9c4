package attentionapi

import (
	"slices"

	"github.com/lictor/lictor/internal/diagnosis/tracker"
	"github.com/lictor/lictor/internal/model/finding"
	"github.com/lictor/lictor/internal/model/tenancy"
)

// Kinds of problems, in their order among equally urgent ones. Each is the Group of its codes.
const (
	Logins       = "logins"
	Servers      = "servers"
	Recoveries   = "recoveries"
	Calls        = "calls"
	Certificates = "certificates"
	Gateways     = "gateways"
	Tasks        = "tasks"
	Proxies      = "proxies"
	Checks       = "checks"
	Peerings     = "peerings"
	Tokens       = "tokens"
	Versions     = "versions"
	Settings     = "settings"
	Imports      = "imports"
	Issuers      = "issuers"
	Controllers  = "controllers"
	Deployments  = "deployments"
	Security     = "security"
	TaskRoles    = "task-roles"
)

// kind is a kind of problems.
type kind struct {
	name, title string
	cluster     bool                           // see Concern.Cluster
	collect     func(*request, *Concern) error // adds its facts to the request, and to the Concern why some are missing
}

var kinds = []kind{
	{Logins, "Refused logins", false, (*request).logins},
	{Servers, "Servers", true, (*request).servers},
	{Recoveries, "Recovery of the servers", true, (*request).recovery},
	{Calls, "Calls between services", false, (*request).calls},
	{Certificates, "Certificates", true, (*request).certificates},
	{Gateways, "Gateways", false, (*request).gateways},
	{Tasks, "Tasks in ECS", false, (*request).tasks},
	{Proxies, "Proxies", false, (*request).proxies},
	{Checks, "Health checks", false, (*request).checks},
	{Peerings, "Peers", false, (*request).peerings},
	{Tokens, "Expiring tokens", false, (*request).tokens},
	{Versions, "Versions", true, (*request).versions},
	{Settings, "Settings", false, (*request).settings},
	{Imports, "Import from Consul", false, (*request).imports},
	{Issuers, "AWS and identity providers", false, (*request).issuers},
	{Controllers, "Controllers", false, (*request).controllers},
	{Deployments, "Deployments", false, (*request).deployments},
	{Security, "Security", true, (*request).security},
	{TaskRoles, "Roles of running tasks", false, (*request).taskRoles},
}

// list returns the tracker's list for the kind in a partition.
func (k *kind) list(partition string) tracker.List {
	if k.cluster || k.name == Calls {
		return tracker.List{Kind: k.name}
	}
	return tracker.List{Kind: k.name, Partition: partition}
}

// calls adds the findings about calls, which have rules of their own and are in the order in which to solve them.
func (l *request) calls(c *Concern) error {
	partition := l.scope.Partition
	if l.allCalls {
		partition = tenancy.Wildcard // saves the rules for advice; complete drops the other partitions
	}
	found, err := l.Findings(l.ctx, l.caller, l.tx, partition)
	if l.allCalls {
		c.Calls = finding.CallProblems(slices.DeleteFunc(l.view.Calls(found), func(f finding.Finding) bool {
			return !f.InPartition(l.scope.Partition)
		}))
	}
	for _, f := range found {
		if !f.Code.IsAdvice() {
			c.Items = append(c.Items, f)
		} else if len(c.Advice) < maxItems || f.Code.IsAboutRollback() { // lictor doctor SERVICE needs that of each service
			c.Advice = append(c.Advice, f)
		}
	}
	l.noteHidden(c)
	return err
}
