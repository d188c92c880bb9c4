package ecsserver

import (
	"cmp"
	"context"
	"fmt"
	"sync"
	"time"

	"github.com/hashicorp/consul/api"

	"github.com/lictor/lictor/internal/lib/logging"
	"github.com/lictor/lictor/internal/model/taskrole"
	"github.com/lictor/lictor/internal/model/tenancy"
	"github.com/lictor/lictor/internal/task/controller"
	"github.com/lictor/lictor/internal/task/serverlink"
)

const controllerRetry = 30 * time.Second

// readTrust returns the trust by tags and by list. It is not in PlaneConfig, of which each container of the task has a copy: a
// task definition is limited to 64 KiB.
func readTrust(hasClusters bool, getenv func(string) string) (taskrole.Trust, error) {
	trust, err := taskrole.FromEnv(getenv)
	if err == nil && len(trust.Roles) > 0 && !hasClusters {
		err = fmt.Errorf("%s needs an ECS cluster in controller_clusters or controllers; without one, list the roles in the file of lictor setup",
			taskrole.RolesVariable)
	}
	return trust, err
}

// trustIn returns the trust for all ECS clusters of an admin partition, which share an auth method.
func (p *plane) trustIn(partition string) taskrole.Trust {
	trust := p.trust
	for _, c := range append(p.access.remoteClusters(), p.config.Controller...) {
		if cmp.Or(c.Partition, tenancy.DefaultName) == cmp.Or(partition, tenancy.DefaultName) {
			trust = controller.WithCluster(trust, c.ARN, c.RolePath)
		}
	}
	return trust
}

// runControllers does the controller's work until ctx ends. Each new leader repeats the setup, so a recovery cannot leave it
// incomplete. Controllers can run side by side, which covers a separate one and a former leader that notices late.
func (p *plane) runControllers(ctx context.Context) {
	defer p.failed.jobs.Clear()
	_ = p.awaitToken(ctx) // the controllers report a lasting failure
	var controllers sync.WaitGroup
	for _, cluster := range p.config.Controller {
		controllers.Go(func() { p.runController(ctx, cluster, false) })
	}
	for _, cluster := range p.access.remoteClusters() {
		controllers.Go(func() { p.runController(ctx, cluster, true) })
	}
	p.keepAccess(ctx)
	controllers.Wait()
}

// runController restarts the controller of one ECS cluster until ctx ends: its failure must not stop a server.
func (p *plane) runController(ctx context.Context, cluster ControlledCluster, onlySetUp bool) {
	c := controller.Embedded{
		ClusterARN: cluster.ARN, Partition: cluster.Partition, RolePath: cluster.RolePath, ServerID: cluster.ServerID,
		NodeAddress: p.address, Log: p.log.With("ecs_cluster", cluster.ARN), Trust: p.trustIn(cluster.Partition),
		OnlySetUp: onlySetUp, Strict: p.access.Strict, PublishedConsulECS: p.access.PublishedConsulECS,
		OnApply: func(err error) { p.failed.record(&cluster, err) },
	}
	c.Log.Info("starting the controller, since this server leads")
	for ok := true; ok; ok = pause(ctx, controllerRetry) {
		config := api.DefaultConfig()
		config.Address, config.Token = localAPI, p.ownToken.Reveal()
		var err error
		if c.Client, err = serverlink.NewClient(config); err == nil {
			err = c.Run(ctx)
		}
		config.Transport.CloseIdleConnections()
		if ctx.Err() == nil {
			c.OnApply(err)
			c.Log.Error("the controller cannot set up logins; retrying", logging.Err, err)
		}
	}
	c.Log.Info("the controller has stopped")
}
