package controller

import (
	"context"
	"fmt"
	"strings"

	"github.com/lictor/lictor/internal/task/aclsetup"
)

const maxNamedTasks = 10 // in an error

// syncLogins applies strict, server_id and published_consul_ecs to the auth method. Like syncTaskRoles, it runs in every round.
func (c *controller) syncLogins(ctx context.Context) error {
	if c.logins == nil {
		return nil
	}
	plan, blocking, err := c.logins.Plan(ctx, c.consul, c.resources().Methods[0])
	if err == nil {
		err = c.apply(ctx, plan)
	}
	if err != nil {
		return fmt.Errorf("failed to apply strict, server_id and published_consul_ecs: %w", err)
	}
	if len(blocking) > 0 {
		return fmt.Errorf("strict is not applied yet, since running tasks might no longer log in (%d in all: %s): %s",
			len(blocking), strings.Join(blocking[:min(len(blocking), maxNamedTasks)], "; "), aclsetup.DeniedAdvice)
	}
	return nil
}
