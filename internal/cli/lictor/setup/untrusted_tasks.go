package setup

import (
	"context"

	"github.com/lictor/lictor/internal/cli/lictor"
	"github.com/lictor/lictor/internal/lib/command"
)

// showUntrusted prints the running tasks whose roles might not be trusted after the plan.
func (f *SetupFile) showUntrusted(ctx context.Context, env *command.Env, c *lictor.Conn, destroy bool) error {
	client, err := c.Open(env)
	if err != nil {
		return err
	}
	tasks, err := f.resources().UntrustedTasks(ctx, client, destroy)
	if err != nil || len(tasks) == 0 {
		return err
	}
	command.Fprintf(env.Out, "! These running tasks might not log in again, and then get no calls once their tokens end:\n")
	for _, task := range tasks {
		command.Fprintf(env.Out, "    %s\n", task)
	}
	command.Fprintf(env.Out, "  Deploy them with a trusted role. To end their access now, use lictor revoke -task.\n")
	return nil
}
