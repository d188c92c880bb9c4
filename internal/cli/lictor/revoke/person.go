package revoke

import (
	"context"
	"errors"
	"fmt"
	"net/http"
	"slices"
	"strings"
	"time"

	"github.com/lictor/lictor/internal/cli/apiconn"
	"github.com/lictor/lictor/internal/cli/lictor"
	"github.com/lictor/lictor/internal/lib/command"
	"github.com/lictor/lictor/internal/model/people"
	"github.com/lictor/lictor/internal/model/revocation"
)

// personPrefix begins the target of a person.
const personPrefix = "/person/"

func (o *options) previewPerson(ctx context.Context, env *command.Env, path string) (*revocation.PersonPlan, error) {
	var plan revocation.PersonPlan
	if _, err := o.conn.Raw(ctx, env, apiconn.Call{Method: http.MethodGet, Path: path}, &plan); err != nil {
		return nil, fmt.Errorf("nothing was changed: %w", err)
	}
	return &plan, nil
}

func (o *options) revokePerson(ctx context.Context, env *command.Env, path string) error {
	plan, err := o.previewPerson(ctx, env, path)
	if err != nil {
		return err
	}
	if plan.NotSingle != "" {
		return errors.New("nothing was revoked: " + plan.NotSingle)
	}
	if !plan.Known && !o.Force {
		printWarnings(env, plan.Warnings)
		return command.Errorf("nothing was revoked: %s has no token and no record. Check the name; if it is right, add -force", plan.Name)
	}
	if plan.Revoked {
		command.Fprintf(env.Out, "%s is already revoked.\n", plan.Name)
	}
	command.Fprintf(env.Out, "This will:\n  - refuse the logins of %s with every role, until an admin runs this with -undo\n", plan.Name)
	for _, t := range plan.Logins {
		command.Fprintf(env.Out, "  - delete the token %s\n", describeToken(t))
	}
	printRemaining(env, plan)
	printWarnings(env, plan.Warnings)
	switch {
	case o.planOnly:
		return nil
	case plan.Self && !o.Force:
		return errors.New("nothing was revoked: this is your own name. To end your own access, add -force")
	case !o.yes && !lictor.Confirmed(env):
		return errors.New("nothing was revoked: type yes, or add -yes")
	}

	var done revocation.PersonPlan
	call := apiconn.Call{Method: http.MethodPut, Path: path, Body: revocation.PersonOptions{Force: o.Force}}
	if _, err := o.conn.Raw(ctx, env, call, &done); err != nil {
		return unconfirmed(err)
	}
	command.Fprintf(env.Out, "Revoked. %s cannot log in.\n", done.Name)
	if !slices.Equal(remaining(plan), remaining(&done)) {
		fmt.Fprintln(env.Out, "The list has changed since the plan.")
		printRemaining(env, &done)
	}
	return nil
}

func (o *options) admitPerson(ctx context.Context, env *command.Env, path string) error {
	plan, err := o.previewPerson(ctx, env, path)
	if err != nil {
		return err
	}
	if !plan.Revoked {
		return command.Errorf("nothing was changed: %s is not revoked; see lictor revoke -list", plan.Name)
	}
	command.Fprintf(env.Out, "This will:\n  - let %s log in again; their earlier logins stay invalid\n", plan.Name)
	if o.planOnly {
		return nil
	}
	if !o.yes && !lictor.Confirmed(env) {
		return errors.New("nothing was changed: type yes, or add -yes")
	}
	if _, err := o.conn.Raw(ctx, env, apiconn.Call{Method: http.MethodDelete, Path: path}, plan); err != nil {
		return fmt.Errorf("the servers did not confirm the change; check it with lictor revoke -list: %w", err)
	}
	command.Fprintf(env.Out, "%s can log in again.\n", plan.Name)
	return nil
}

// remaining describes the secrets that outlast a revocation.
func remaining(plan *revocation.PersonPlan) (lines []string) {
	for _, t := range plan.Created {
		lines = append(lines, fmt.Sprintf("the token %s, which they created at %s", describeToken(t), formatTime(t.Time)))
	}
	for _, t := range plan.Read {
		lines = append(lines, fmt.Sprintf("the token %s, which they read at %s", describeToken(t), formatTime(t.Time)))
	}
	for _, saved := range plan.Snapshots {
		lines = append(lines, fmt.Sprintf("the snapshot that they saved at %s, which has all tokens and keys of that time", formatTime(saved)))
	}
	return lines
}

func printRemaining(env *command.Env, plan *revocation.PersonPlan) {
	lines := remaining(plan)
	if len(lines) == 0 {
		fmt.Fprintln(env.Out, "The servers have recorded no valid token that this person created or read, and no snapshot.")
	} else {
		fmt.Fprintln(env.Out, "These secrets outlast the revocation, until you replace them:")
	}
	for _, line := range lines {
		command.Fprintf(env.Out, "  - %s\n", line)
	}
	fmt.Fprintln(env.Out, "Secrets that they got with a static token, from AWS, or from servers of 0.3.0 are not recorded.")
	printExposures(env, plan)
	fmt.Fprintln(env.Out, `See "A person leaves" in docs/operate/runbooks.md.`)
}

// printExposures prints what the person may have obtained without a record.
func printExposures(env *command.Env, plan *revocation.PersonPlan) {
	fmt.Fprintln(env.Out, "The servers do not record who gets certificates or other secrets: only the audit log shows that.")
	switch {
	case len(plan.Exposures) == 0:
	case plan.Access == revocation.Assumed:
		fmt.Fprintln(env.Out, "They have no login, so their role is unknown. As an admin they could have obtained these, "+
			"which outlast the revocation:")
	default:
		fmt.Fprintln(env.Out, "With their access they could have obtained these, which outlast the revocation:")
	}
	for _, e := range plan.Exposures {
		command.Fprintf(env.Out, "  - %s: %s\n", e.What, e.Remedy)
	}
	if plan.Access == revocation.FromLogins || plan.Access == "" {
		fmt.Fprintln(env.Out, "An earlier login may have had more access. A certificate from it stays valid until it expires, "+
			"or until you run lictor revoke -service NAME, with its -partition and -namespace.")
	}
}

func describeToken(t revocation.PersonsToken) string {
	text := t.AccessorID
	if !t.IsDefault() {
		text += " in " + t.Scope.String()
	}
	if t.Description != "" {
		text += " (" + t.Description + ")"
	}
	return text
}

func formatTime(t time.Time) string { return t.UTC().Format(time.RFC3339) }

func printPeople(env *command.Env, revoked []revocation.Person) error {
	for _, p := range revoked {
		if strings.Contains(p.Name, ",") || people.CheckSingleName(p.Name, nil) != nil {
			command.Fprintf(env.Err, "Warning: %q counts as one name. If it is not, revoke each person again, by the name alone.\n", p.Name)
		}
	}
	return command.WriteTable(env.Out, []string{"Person", "Revoked", "By"}, revoked, func(p revocation.Person) []string {
		return []string{p.Name, formatTime(p.Time), p.By}
	})
}
