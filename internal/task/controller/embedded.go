package controller

import (
	"cmp"
	"context"
	"fmt"
	"log/slog"
	"strings"

	"github.com/aws/aws-sdk-go-v2/aws/arn"
	"github.com/hashicorp/consul/api"

	"github.com/lictor/lictor/internal/model/taskrole"
	"github.com/lictor/lictor/internal/task/aclsetup"
	"github.com/lictor/lictor/internal/task/ecsconfig"
	"github.com/lictor/lictor/internal/task/taskenv"
)

// Embedded is consul-ecs controller inside another program, which need not run in the ECS cluster.
type Embedded struct {
	ClusterARN string
	Partition  string // "" without partitions
	RolePath   string // IAM path of the roles that may log in; "" and "/" are the command's default
	ServerID   string // for tasks to sign; an existing auth method with another one accepts both
	// Strict is nil to make only a new auth method strict. See aclsetup.Logins, also for PublishedConsulECS.
	Strict             *bool
	PublishedConsulECS []string
	// Trust must be the same for all controllers of a partition, which store it as one owner. See WithCluster.
	Trust taskrole.Trust

	NodeAddress string // of the cluster's node in the catalog
	Client      *api.Client
	Log         *slog.Logger

	// OnlySetUp maintains the logins of tasks, and never calls ECS: a controller that logs in cleans up.
	OnlySetUp bool
	// OnApply, which may be nil, gets the result of each attempt to apply the settings.
	OnApply func(error)
}

// WithCluster returns t extended by the ClusterARN and the RolePath of a controller.
func WithCluster(t taskrole.Trust, clusterARN, rolePath string) taskrole.Trust {
	return withCluster(t, clusterARN, rolePathOrDefault(rolePath))
}

func rolePathOrDefault(path string) string { return cmp.Or(strings.Trim(path, "/"), defaultRolePath) }

// Run returns nil when ctx ends, or the reason why the setup cannot succeed.
func (e Embedded) Run(ctx context.Context) error {
	cluster, err := arn.Parse(e.ClusterARN)
	if err != nil || cluster.Service != "ecs" || !strings.HasPrefix(cluster.Resource, "cluster/") {
		return fmt.Errorf("%q is not the ARN of an ECS cluster", e.ClusterARN)
	}
	c := &controller{
		Env: taskenv.Env{Config: &ecsconfig.Config{Dataplane: true}, Log: e.Log}, consul: e.Client,
		interval: reconcileInterval, denied: deniedTimeout,
		clusterARN: e.ClusterARN, nodeAddress: e.NodeAddress, onApply: e.OnApply,
		partition: e.Partition, rolePath: rolePathOrDefault(e.RolePath),
		taskRoles: aclsetup.TaskRoles{Owner: "control-plane", Trust: e.Trust},
		logins: &aclsetup.Logins{
			Owner: "control-plane", Strict: e.Strict, StrictIfNew: true, ServerID: e.ServerID, PublishedConsulECS: e.PublishedConsulECS,
		},
	}
	if e.OnlySetUp {
		return c.setUpAndRun(ctx)
	}
	if err = c.openAWS(ctx, cluster.Region); err != nil {
		return err
	}
	if err = c.setUpAndRun(ctx); err != nil {
		c.report(ctx, err) // for lictor doctor, since no task stops
	}
	return err
}
