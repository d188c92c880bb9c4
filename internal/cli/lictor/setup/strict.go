package setup

import (
	"context"
	"errors"
	"fmt"
	"reflect"
	"regexp"

	"github.com/lictor/lictor/internal/cli/lictor"
	"github.com/lictor/lictor/internal/lib/command"
	"github.com/lictor/lictor/internal/task/aclsetup"
)

var taskServerID = regexp.MustCompile(`^[!-~]*$`)

func (f *SetupFile) logins() *aclsetup.Logins {
	return &aclsetup.Logins{
		Owner: owner, Strict: f.Strict, ServerID: f.TaskServerID, PublishedConsulECS: f.PublishedConsulECS, TTL: f.ttl, SingleUse: f.SingleUse,
	}
}

// hasOnlyLogins reports whether the settings for tasks say nothing but how strict the existing auth methods are. Such a file is for
// clusters that a controller or an operator has set up.
func hasOnlyLogins(f SetupFile) bool {
	set := f.Strict != nil || f.PublishedConsulECS != nil
	if f.isStrict() {
		f.TokenTTL = ""
	}
	f.Strict, f.TaskServerID, f.PublishedConsulECS, f.Partition, f.Names.ClientMethod, f.Names.ServiceMethod = nil, "", nil, "", "", ""
	return set && reflect.ValueOf(f).IsZero()
}

func (f *SetupFile) isStrict() bool { return f.Strict != nil && *f.Strict }

func (f *SetupFile) checkLogins() error {
	if f.TaskServerID != "" && !f.isStrict() {
		return errors.New("task_server_id: requires strict = true")
	}
	if !taskServerID.MatchString(f.TaskServerID) {
		return fmt.Errorf("task_server_id: %q may contain only printable ASCII characters without spaces", f.TaskServerID)
	}
	return f.logins().Validate()
}

// showDeniedTasks prints the running tasks whose next login the plan might deny.
func (f *SetupFile) showDeniedTasks(ctx context.Context, env *command.Env, c *lictor.Conn) error {
	client, err := c.Open()
	if err != nil {
		return err
	}
	tasks, err := f.resources().DeniedTasks(ctx, client)
	if err != nil || len(tasks) == 0 {
		return err
	}
	command.Fprintf(env.Out, "! These running tasks keep their tokens, but they and their replacements might no longer log in:\n")
	for _, task := range tasks {
		command.Fprintf(env.Out, "    %s\n", task)
	}
	command.Fprintf(env.Out, "  First %s.\n", aclsetup.DeniedAdvice)
	return nil
}
