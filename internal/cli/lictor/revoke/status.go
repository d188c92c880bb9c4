package revoke

import (
	"context"
	"errors"
	"fmt"
	"net/http"
	"slices"
	"time"

	"github.com/lictor/lictor/internal/cli/apiconn"
	"github.com/lictor/lictor/internal/lib/backoff"
	"github.com/lictor/lictor/internal/lib/command"
	"github.com/lictor/lictor/internal/model/revocation"
)

const (
	pollInterval   = 200 * time.Millisecond
	confirmTimeout = 10 * time.Second // for proxies to acknowledge an enforced record

	errNotEverywhere = command.ExitCode(2)
)

func (o *options) read(ctx context.Context, env *command.Env) (list revocation.List, err error) {
	_, err = o.conn.Raw(ctx, env, apiconn.Call{Method: http.MethodGet, Path: revocation.Path}, &list)
	return list, err
}

// poll reads the list until done accepts it or the timeout has passed, and returns the last result.
func (o *options) poll(ctx context.Context, env *command.Env, timeout time.Duration, done func(revocation.List) bool,
) (revocation.List, error) {
	for deadline := time.Now().Add(timeout); ; {
		list, err := o.read(ctx, env)
		if err == nil && done(list) || time.Now().After(deadline) || !backoff.For(ctx, pollInterval) {
			return list, err
		}
	}
}

// await waits until the records of plan are enforced, and reports the proxies that have not confirmed them.
func (o *options) await(ctx context.Context, env *command.Env, plan *revocation.Plan) error {
	if len(plan.Services) > 0 && !o.Now {
		fmt.Fprintln(env.Out, "Waiting for the new certificates. The servers finish the revocation even if this command is interrupted.")
	}
	list, err := o.poll(ctx, env, 2*revocation.RenewalTimeout, func(l revocation.List) bool { return isEnforced(plan, l) })
	if err == nil && isEnforced(plan, list) {
		list, err = o.poll(ctx, env, confirmTimeout, isSettled)
	}
	if err == nil && !isEnforced(plan, list) {
		err = errors.New("it is not enforced yet")
	}
	if err != nil {
		return fmt.Errorf("the servers have accepted the revocation; check it with lictor revoke -list: %w", err)
	}
	fmt.Fprintf(env.Out, "Revoked. The record expires at %s.\n", plan.Expires.Format(time.RFC3339))
	return printProxies(env, list.Proxies)
}

// isEnforced reports whether list has each record of plan, with its renewal finished.
func isEnforced(plan *revocation.Plan, list revocation.List) bool {
	for _, s := range plan.Services {
		if !slices.ContainsFunc(list.Records, func(r *revocation.Record) bool { return r.Service == s && !r.Renewing() }) {
			return false
		}
	}
	return slices.ContainsFunc(list.Records, func(r *revocation.Record) bool { return r.Task == plan.Task })
}

// isSettled reports whether no further proxy can confirm.
func isSettled(list revocation.List) bool {
	return !slices.ContainsFunc(list.Proxies, func(p revocation.Proxy) bool { return p.State != revocation.Unsupported })
}

func printProxies(env *command.Env, proxies []revocation.Proxy) error {
	if len(proxies) == 0 {
		fmt.Fprintln(env.Out, "All connected proxies have confirmed.")
		return nil
	}
	fmt.Fprintln(env.Out, "These proxies may still accept revoked certificates:")
	for _, p := range proxies {
		command.Fprintf(env.Out, "  - %s\n", p)
	}
	return errNotEverywhere
}

func (o *options) printList(ctx context.Context, env *command.Env) error {
	list, err := o.read(ctx, env)
	if err != nil {
		return fmt.Errorf("failed to list the revocations: %w", err)
	}
	if len(list.People) > 0 {
		if err := printPeople(env, list.People); err != nil || len(list.Records) == 0 {
			return err
		}
		fmt.Fprintln(env.Out)
	}
	if len(list.Records) == 0 {
		fmt.Fprintln(env.Out, "Nothing is revoked.")
		return nil
	}
	titles := []string{"Subject", "State", "Revoked", "Expires", "By token", "Principal"}
	err = command.WriteTable(env.Out, titles, list.Records, func(r *revocation.Record) []string {
		state := "refused"
		if r.Renewing() {
			state = "renewing"
		}
		return []string{r.Subject(), state, r.Time.UTC().Format(time.RFC3339), r.Expires.UTC().Format(time.RFC3339), r.AccessorID, r.Principal}
	})
	if err != nil {
		return err
	}
	if slices.ContainsFunc(list.Records, func(r *revocation.Record) bool { return r.Task == "" }) {
		fmt.Fprintln(env.Out, "Of a service, only the earlier certificates are refused. Its tokens still get new ones.")
	}
	return printProxies(env, list.Proxies)
}
