package ecsserver

import (
	"context"
	"fmt"
	"slices"

	"github.com/aws/aws-sdk-go-v2/aws/arn"
	"github.com/hashicorp/consul/api"

	"github.com/lictor/lictor/internal/lib/logging"
	"github.com/lictor/lictor/internal/model/people"
	"github.com/lictor/lictor/internal/task/aclsetup"
)

// AccessVariable is the environment variable with the Access of a task, as JSON. Only the server's container has it: a task definition
// is limited to 64 KiB.
const AccessVariable = "LICTOR_ACCESS"

// Access has the module's variables about logins.
type Access struct {
	Viewers, Operators, Admins []string
	NamespaceOperators         map[string][]string

	Controllers        []aclsetup.Controller
	RolePath, ServerID string // for the tasks of Controllers

	Strict             *bool // nil: only a new auth method
	PublishedConsulECS []string
}

func parseAccess(text string) (a Access, err error) {
	if text == "" {
		return a, nil
	}
	if err := decodeConfig(text, "control-plane", &a); err != nil {
		return a, fmt.Errorf("%s: %w", AccessVariable, err)
	}
	return a, nil
}

// remoteClusters returns the ECS clusters of the valid separate controllers.
func (a Access) remoteClusters() (clusters []ControlledCluster) {
	for entry := range slices.Chunk(a.Controllers, 1) {
		if c := entry[0]; (aclsetup.Controllers{ServerID: a.ServerID, List: entry}).Validate() == nil {
			clusters = append(clusters, ControlledCluster{ARN: c.ClusterARN, Partition: c.Partition, RolePath: a.RolePath, ServerID: a.ServerID})
		}
	}
	return clusters
}

// keepAccess stores who may log in until ctx ends. It repeats that, so that neither a restored snapshot nor a deleted auth method locks
// the admins out. An invalid list leaves what is stored.
func (p *plane) keepAccess(ctx context.Context) {
	a := p.access
	cluster, _ := arn.Parse(p.tasks.cluster) // from ECS
	persons := aclsetup.People{
		ServerID: people.ServerID(p.tasks.cluster, p.tasks.family),
		Viewers:  a.Viewers, Operators: a.Operators, Admins: a.Admins, NamespaceOperators: a.NamespaceOperators,
	}
	controllers := aclsetup.Controllers{
		Owner: "control-plane", ServerID: a.ServerID, List: a.Controllers, RolePath: a.RolePath, OwnAccount: cluster.AccountID,
	}
	for ok := true; ok; ok = pause(ctx, controllerRetry) {
		p.applyAccess(ctx, persons.Plan)
		p.applyAccess(ctx, controllers.Plan)
	}
}

func (p *plane) applyAccess(ctx context.Context, plan func(context.Context, *api.Client) ([]aclsetup.Change, error)) {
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
	if err != nil && ctx.Err() == nil {
		p.log.Error("cannot update who may log in; retrying", logging.Err, err)
	}
}
