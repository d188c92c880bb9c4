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

// syncLogins applies strict, server_id and published_consul_ecs to the auth method. Like syncTaskRoles, it runs in every round.
func (c *controller) syncLogins(ctx context.Context) error {
	if c.logins == nil {
		return nil
	}
	var blocking []string
	err := c.withRecord(ctx, func(ctx context.Context, record setuprecord.Record) (err error) {
		blocking, err = c.storeLogins(ctx, record)
		return err
	})
	if err != nil {
		return fmt.Errorf("failed to apply strict, server_id and published_consul_ecs: %w", err)
	}
	if len(blocking) > 0 {
		return fmt.Errorf("strict is not applied yet, since running tasks might no longer log in (%d in all: %s): %s",
			len(blocking), strings.Join(blocking[:min(len(blocking), aclsetup.MaxNamedTasks)], "; "), aclsetup.DeniedAdvice)
	}
	return nil
}

// storeLogins returns the running tasks that keep the auth method from becoming strict.
func (c *controller) storeLogins(ctx context.Context, record setuprecord.Record) (blocking []string, err error) {
	logins := *c.logins
	logins.Record = record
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
