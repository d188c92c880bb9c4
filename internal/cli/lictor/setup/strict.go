package setup

import (
	"context"
	"reflect"

	"github.com/lictor/lictor/internal/cli/lictor"
	"github.com/lictor/lictor/internal/lib/command"
	"github.com/lictor/lictor/internal/task/aclsetup"
)

func (f *SetupFile) logins() *aclsetup.Logins {
	return &aclsetup.Logins{
		Owner: owner, Strict: f.Strict, StrictIfNew: true, StrictID: f.ServerID, TTL: f.ttl, SingleUse: f.SingleUse,
		PublishedConsulECS: valueOf(f.PublishedConsulECS), KeepPublished: f.PublishedConsulECS == nil,
	}
}

// hasOnlyLogins reports whether the settings for tasks say nothing but how strict the existing auth methods are. Such a file is for
// clusters that a controller or an operator has set up.
func hasOnlyLogins(f SetupFile) bool {
	set := f.Strict != nil || f.PublishedConsulECS != nil
	if f.isStrict() {
		f.TokenTTL = ""
	}
	f.Strict, f.PublishedConsulECS, f.Partition, f.Names.ClientMethod, f.Names.ServiceMethod = nil, nil, "", "", ""
	return set && reflect.ValueOf(f).IsZero()
}

func (f *SetupFile) isStrict() bool { return f.Strict != nil && *f.Strict }

// showDenied prints whose next login the plan might deny.
func (f *SetupFile) showDenied(ctx context.Context, env *command.Env, c *lictor.Conn) error {
	client, err := c.Open(env)
	if err != nil {
		return err
	}
	others, err := f.otherServerIDs(ctx, client)
	if err != nil {
		return err
	}
	for _, line := range others {
		command.Fprintf(env.Out, "! server_id is %q; %s\n", f.ServerID, line)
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
