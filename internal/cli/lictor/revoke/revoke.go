// Package revoke is lictor revoke.
package revoke

import (
	"context"
	"errors"
	"flag"
	"fmt"
	"net/http"
	"slices"
	"strings"

	"github.com/hashicorp/consul/api"

	"github.com/lictor/lictor/internal/cli/apiconn"
	"github.com/lictor/lictor/internal/cli/lictor"
	"github.com/lictor/lictor/internal/lib/command"
	"github.com/lictor/lictor/internal/model/reason"
	"github.com/lictor/lictor/internal/model/revocation"
)

type options struct {
	revocation.Options
	conn                apiconn.Conn
	targets             []string // paths below revocation.Path
	list, planOnly, yes bool
	undo                bool
}

const details = `With -task or -service, proxies and gateways reject the certificates that were issued so far, and close the
connections that use them. A revoked task also loses its tokens and registrations, and cannot log in again.
The running tasks of a revoked service get new certificates first. You need the role operator, or the
permission operator:write.

With -person, the command deletes the tokens from that person's logins, and denies new logins until you
use -undo. It lists the static tokens and snapshots that the person still has, and the certificates and
other secrets that they could have obtained. You need the role admin, or the permission acl:write.

Exit code 2 means that the revocation is stored, but the listed proxies have not confirmed it.

From outside the VPC, run lictor connect first.`

// Command returns lictor revoke.
func Command() *command.Command {
	var o options
	return &command.Command{
		Name: "revoke", Short: "Revoke the certificates of a task or service, or the logins of a person",
		Long: `Use it when credentials may have been stolen. It shows a plan, and asks before it revokes anything. You
cannot undo the revocation of a certificate.`,
		Usual:   []string{"task", "service", "person", "plan", "list"},
		Details: details,
		Flags: func(fs *flag.FlagSet) {
			o.conn.Client(fs)
			o.conn.Tenancy(fs)
			fs.Func("task",
				"Revoke the ECS task with this `ID`, ARN or instance ID. For a running task, the first 8 digits "+
					"are enough", o.addTarget("/task/"))
			fs.Func("service", "Revoke all current certificates of the service with this `name`", o.addTarget("/service/"))
			fs.Func("person", "Revoke the logins of the person who has this `name` in the audit log", o.addTarget(personPrefix))
			fs.BoolVar(&o.undo, "undo", false, "With -person, let the person log in again")
			fs.BoolVar(&o.Now, "now", false,
				"With -service, do not wait until its tasks have new certificates. Their calls fail until they do")
			fs.BoolVar(&o.Force, "force", false,
				"Revoke even what the servers do not know, such as a stopped task or a person who is not logged in. Also revoke a "+
					"service while no server can issue new certificates")
			fs.BoolVar(&o.list, "list", false, "List the revocations, and the proxies that have not confirmed them")
			fs.BoolVar(&o.planOnly, "plan", false, "Only show what would be revoked")
			fs.BoolVar(&o.yes, "yes", false, "Do not ask for confirmation")
		},
		Run: func(ctx context.Context, env *command.Env, args []string) error {
			person := len(o.targets) == 1 && strings.HasPrefix(o.targets[0], personPrefix)
			switch {
			case len(o.targets) > 1:
				return command.UsageErrorf("exactly one of -task ID, -service NAME and -person NAME is allowed, once: revoke each separately")
			case len(args) > 0, o.list && len(o.targets) > 0, !o.list && len(o.targets) != 1:
				return command.UsageErrorf("exactly one of -task ID, -service NAME, -person NAME and -list is required")
			case o.list && (o.Now || o.Force || o.planOnly):
				return command.UsageErrorf("-now, -force and -plan need -task or -service")
			case o.undo && !person:
				return command.UsageErrorf("-undo needs -person: the revocation of a task or service cannot be undone")
			case person && o.Now:
				return command.UsageErrorf("-now needs -task or -service: a person is always revoked at once")
			case o.undo:
				return o.admitPerson(ctx, env, revocation.Path+o.targets[0])
			case person:
				return o.revokePerson(ctx, env, revocation.Path+o.targets[0])
			case o.list:
				return o.printList(ctx, env)
			}
			return o.revoke(ctx, env, o.targets[0])
		},
	}
}

// addTarget collects the values of a flag, so that a repeated one is an error instead of replacing the first.
func (o *options) addTarget(prefix string) func(string) error {
	return func(name string) error {
		if name == "" {
			return errors.New("it cannot be empty")
		}
		o.targets = append(o.targets, prefix+name)
		return nil
	}
}

func (o *options) revoke(ctx context.Context, env *command.Env, target string) error {
	var plan revocation.Plan
	if _, err := o.conn.Raw(ctx, env, apiconn.Call{Method: http.MethodGet, Path: revocation.Path + target}, &plan); err != nil {
		return fmt.Errorf("nothing was revoked: %w", err)
	}
	if !plan.Known && !o.Force {
		cause := plan.Warnings[:min(1, len(plan.Warnings))]
		if plan.Kind != "" && len(cause) > 0 {
			return command.Errorf("nothing was revoked: %s", cause[0])
		}
		printWarnings(env, cause)
		return errors.New("nothing was revoked: check the ID, or the name and -namespace. If it is right but has stopped, add -force")
	}
	if plan.CannotSign != "" {
		command.Fprintf(env.Out, "! %s\n", plan.CannotSign)
	}
	fmt.Fprintln(env.Out, "This will:")
	for _, step := range plan.Steps(o.Now) {
		command.Fprintf(env.Out, "  - %s\n", step)
	}
	printWarnings(env, slices.DeleteFunc(plan.Warnings, func(w string) bool { return w == plan.CannotSign }))
	printWarnings(env, plan.Proxies)
	if o.planOnly || !o.yes {
		printNextSteps(env, &plan)
	}
	if o.planOnly {
		return nil
	}
	if plan.CannotSign != "" && !o.Now && !o.Force {
		return errors.New("nothing was revoked: repair the CA's provider first, or add -now or -force to accept that the calls fail")
	}
	if !o.yes && !lictor.Confirmed(env) {
		return errors.New("nothing was revoked: type yes, or add -yes")
	}
	if plan.Task != "" {
		target = "/task/" + plan.Task
	}
	call := apiconn.Call{Method: http.MethodPut, Path: revocation.Path + target, Body: o.Options}
	var done revocation.Plan
	if _, err := o.conn.Raw(ctx, env, call, &done); err != nil {
		if status, _ := errors.AsType[api.StatusError](err); status.Code == http.StatusNotFound && !o.Force {
			return errors.New("nothing was revoked: it has stopped since the plan. For each task and service in the plan, " +
				"run the command with its full ID or name, and add -force")
		}
		return unconfirmed(err)
	}
	done.TaskARN = plan.TaskARN // only the preview was requested with what the operator typed
	defer printNextSteps(env, &done)
	return o.await(ctx, env, &done)
}

// unconfirmed returns the error for a revocation without a result.
func unconfirmed(err error) error {
	if reason.Is(err, reason.NotSaved) {
		return fmt.Errorf("the servers have accepted the revocation; check it with lictor revoke -list: %w", err)
	}
	return fmt.Errorf("the servers did not confirm the revocation; run the command again: %w", err)
}

// printNextSteps prints what the revocation leaves to the operator.
func printNextSteps(env *command.Env, plan *revocation.Plan) {
	if len(plan.Leftovers) > 0 {
		fmt.Fprintln(env.Out, "These stay, and a stolen token may have written them. Check them, and remove what is not yours:")
	}
	for _, leftover := range plan.Leftovers {
		command.Fprintf(env.Out, "  - %s\n", leftover)
	}
	if advice := plan.StopAdvice(); advice != "" {
		command.Fprintf(env.Out, "%s\n", advice)
	}
}

func printWarnings[T any](env *command.Env, warnings []T) {
	for _, w := range warnings {
		command.Fprintf(env.Err, "Warning: %v\n", w)
	}
}
