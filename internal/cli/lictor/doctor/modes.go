package doctor

import (
	"context"
	"errors"
	"fmt"

	"github.com/lictor/lictor/internal/cli/lictor/doctor/collect"
	"github.com/lictor/lictor/internal/cli/lictor/doctor/facts"
	"github.com/lictor/lictor/internal/cli/lictor/doctor/inspect"
	"github.com/lictor/lictor/internal/cli/lictor/doctor/move"
	"github.com/lictor/lictor/internal/cli/lictor/doctor/rules"
	"github.com/lictor/lictor/internal/cli/lictor/doctor/security"
	"github.com/lictor/lictor/internal/lib/command"
	"github.com/lictor/lictor/internal/model/finding"
)

// runMove implements -move.
func (o *options) runMove(ctx context.Context, env *command.Env) error {
	o.Credentials = inspect.FindCredentials(ctx, env, o.aws)
	ctx, cancel := context.WithTimeout(ctx, collect.AllTasks*o.Timeout)
	defer cancel()
	c := collect.New(o.Config)
	for _, check := range []facts.Check{facts.CheckTask, facts.CheckServers, facts.CheckCredentials} {
		c.Read(ctx, check)
		if found := rules.Find(c.Facts).Problems(); len(found) > 0 && found[0].Level == finding.Error {
			return fmt.Errorf("%s; %s", found[0].Finding.What, found[0].Remedy)
		}
	}
	if _, err := c.Facts.AWS.Region.Get(); c.AWS == nil {
		return fmt.Errorf("-move needs AWS credentials to find the tasks without the mesh: set -profile or AWS_PROFILE, or log in to AWS (%w)",
			inspect.WhyNoCredentials(err))
	}
	partition, _ := c.Facts.NamedPartition()
	return move.Run(ctx, move.Config{
		Env: env, Servers: c.Servers, AWS: c.AWS, Partition: partition, Cluster: o.Cluster, Role: o.Role, JSON: o.format == "json",
		All: o.all || o.Role != "", CleanUp: o.cleanUp, Since: o.since, Now: o.Now,
	})
}

// runSecurity implements -security.
func (o *options) runSecurity(ctx context.Context, env *command.Env) error {
	if o.move || o.Role != "" || o.Cluster != "" || o.Partition != "" {
		return errors.New("-security reviews the whole cluster: omit -move, -role, -cluster and -partition")
	}
	o.Credentials = inspect.FindCredentials(ctx, env, o.aws)
	ctx, cancel := context.WithTimeout(ctx, collect.AllTasks*o.Timeout)
	defer cancel()
	return security.Run(ctx, security.Config{
		Env: env, Connect: collect.New(o.Config).ConnectServers, Credentials: o.Credentials, Region: o.aws.Region,
		Accepted: o.accepted, All: o.all, JSON: o.format == "json",
	})
}
