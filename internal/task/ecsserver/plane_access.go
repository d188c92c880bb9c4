package ecsserver

import (
	"cmp"
	"context"
	"fmt"

	"github.com/aws/aws-sdk-go-v2/aws/arn"
	"github.com/hashicorp/consul/api"

	"github.com/lictor/lictor/internal/lib/logging"
	"github.com/lictor/lictor/internal/model/people"
	"github.com/lictor/lictor/internal/model/tenancy"
	"github.com/lictor/lictor/internal/task/aclsetup"
)

// AccessVariable is the environment variable with the Access of a task, as JSON. Only the server's container has it: a task definition
// is limited to 64 KiB.
const AccessVariable = "LICTOR_ACCESS"

// Access has the module's variables about logins.
type Access struct {
	Viewers, Operators, Admins []string
	NamespaceOperators         map[string][]string
	CallAs                     map[string][]string `json:",omitempty"`

	Controllers        []aclsetup.Controller
	RolePath, ServerID string // for the tasks of Controllers

	Strict             *bool // nil: only a new auth method
	PublishedConsulECS []string
}

func parseAccess(text string) (a Access, err error) {
	if text == "" {
		return a, nil
	}
	if err := decodeConfig(text, &a); err != nil {
		return a, fmt.Errorf("%s: %w", AccessVariable, err)
	}
	return a, nil
}

func (a Access) people(serverID string) aclsetup.People {
	return aclsetup.People{
		ServerID: serverID, Viewers: a.Viewers, Operators: a.Operators, Admins: a.Admins, NamespaceOperators: a.NamespaceOperators,
		CallAs: a.CallAs,
	}
}

func (a Access) controllers(ownAccount string) aclsetup.Controllers {
	return aclsetup.Controllers{
		Owner: "control-plane", ServerID: a.ServerID, List: a.Controllers, RolePath: a.RolePath, OwnAccount: ownAccount,
	}
}

// remoteClusters returns the ECS clusters of the separate controllers.
func (a Access) remoteClusters() (clusters []ControlledCluster) {
	for _, c := range a.Controllers {
		clusters = append(clusters, ControlledCluster{ARN: c.ClusterARN, Partition: c.Partition, RolePath: a.RolePath, ServerID: a.ServerID})
	}
	return clusters
}

// keepAccess stores who may log in until ctx ends. It repeats that, so that neither a restored snapshot nor a deleted auth method locks
// the admins out.
func (p *plane) keepAccess(ctx context.Context) {
	a := p.access
	cluster, _ := arn.Parse(p.tasks.cluster) // from ECS
	var partitions aclsetup.PlanePartitions
	for _, c := range append(a.remoteClusters(), p.config.Controller...) {
		partitions = append(partitions, cmp.Or(c.Partition, tenancy.DefaultName))
	}
	admitted := a.people(people.ServerID(p.tasks.cluster, p.tasks.family))
	for _, warning := range admitted.Warnings() {
		p.log.Warn("an entry of who may log in may not have the intended effect", logging.Err, warning)
	}
	for ok := true; ok; ok = pause(ctx, controllerRetry) {
		p.applyAccess(ctx, "people", admitted.Plan)
		p.applyAccess(ctx, "controllers", a.controllers(cluster.AccountID).Plan)
		p.applyAccess(ctx, "partitions", partitions.Plan)
	}
}

func (p *plane) applyAccess(ctx context.Context, job string, plan func(context.Context, *api.Client) ([]aclsetup.Change, error)) {
	limited, cancel := context.WithTimeout(ctx, controllerRetry)
	defer cancel()
	err := retryDenied(limited, func() error {
		changes, err := plan(limited, p.client)
		if err != nil {
			return err
		}
		return aclsetup.Apply(limited, changes, func(c aclsetup.Change) {
			p.log.Info("updated who may log in", "change", c.String(), "details", c.Details)
		})
	})
	p.failed.record(job, err)
	if err != nil && ctx.Err() == nil {
		p.log.Error("cannot update who may log in; retrying", logging.Err, err)
	}
}
