package controller

import (
	"context"
	"errors"
	"fmt"
	"strings"

	"github.com/hashicorp/consul/api"

	"github.com/lictor/lictor/internal/model/setuprecord"
	"github.com/lictor/lictor/internal/task/aclsetup"
)

const maxNamedTasks = 10 // in an error

// syncLogins applies strict, server_id and published_consul_ecs to the auth method. Like syncTaskRoles, it runs in every round.
func (c *controller) syncLogins(ctx context.Context) error {
	if c.logins == nil {
		return nil
	}
	blocking, err := c.storeLogins(ctx)
	if err != nil {
		return fmt.Errorf("failed to apply strict, server_id and published_consul_ecs: %w", err)
	}
	if len(blocking) > 0 {
		return fmt.Errorf("strict is not applied yet, since running tasks might no longer log in (%d in all: %s): %s",
			len(blocking), strings.Join(blocking[:min(len(blocking), maxNamedTasks)], "; "), aclsetup.DeniedAdvice)
	}
	return nil
}

// storeLogins returns the running tasks that keep the auth method from becoming strict.
func (c *controller) storeLogins(ctx context.Context) (blocking []string, err error) {
	logins := *c.logins
	logins.Record, err = c.openRecord(ctx)
	if err != nil {
		return nil, err
	}
	want := c.resources().Methods[0]
	have, err := aclsetup.ReadMethod(ctx, c.consul, want)
	if err != nil {
		return nil, err
	}
	plan, blocking, err := logins.Plan(ctx, c.consul, want)
	if err != nil {
		return nil, err
	}

	err = c.apply(ctx, plan)
	wanted := c.loginGrants(have)
	recordErr := c.recordInPlace(ctx, logins.Record, wanted, setuprecord.Weaker, setuprecord.ServerID, setuprecord.NotStrict)
	return blocking, errors.Join(err, recordErr)
}

func (c *controller) loginGrants(have *api.ACLAuthMethod) []setuprecord.Grant {
	if c.logins == nil {
		return nil
	}
	return c.logins.Grants(aclsetup.DefaultServiceMethod, have)
}
