// Package silence is lictor silence.
package silence

import (
	"cmp"
	"context"
	"encoding/json"
	"flag"
	"fmt"
	"net/http"
	"slices"
	"strings"
	"time"

	"github.com/lictor/lictor/internal/cli/apiconn"
	"github.com/lictor/lictor/internal/lib/command"
	"github.com/lictor/lictor/internal/lib/jsontype"
	"github.com/lictor/lictor/internal/lib/shellquote"
	"github.com/lictor/lictor/internal/lib/strict"
	"github.com/lictor/lictor/internal/model/configentry"
	"github.com/lictor/lictor/internal/model/silence"
	"github.com/lictor/lictor/internal/model/tenancy"
)

type options struct {
	conn      apiconn.Conn
	duration  time.Duration
	reason    string
	end, list bool
	json      bool
}

const details = `A silence covers the service's calls, tasks and checks, and the errors that they cause in other services. Its
problems stay in the overview and in lictor doctor, and a bad revision is still rolled back. An error that
outlasts the silence raises its alarm at once, and an error stays for about a minute after the last failed
call. A second silence of a service replaces the first.

You need the role operator, or the permission routing:write. To change for good what counts as a failure,
write a config entry of the kind service-alarm.

From outside the VPC, run lictor connect first.`

// Command returns lictor silence.
func Command() *command.Command {
	var o options
	return &command.Command{
		Name: "silence", Args: "[SERVICE]", Short: "Keep a service from raising alarms for some time",
		Long:    "Use it for planned maintenance. SERVICE is NAME, NAMESPACE/NAME or PARTITION/NAMESPACE/NAME.",
		Usual:   []string{"for", "reason", "end", "list"},
		Details: details,
		Flags: func(fs *flag.FlagSet) {
			o.conn.Client(fs)
			o.conn.Tenancy(fs)
			fs.Func("for", "Let the silence expire after this `duration`, such as 2h; at most 168h", func(text string) (err error) {
				o.duration, err = jsontype.ParseDuration(text)
				return err
			})
			fs.StringVar(&o.reason, "reason", "", "Show this `text` with the service's problems")
			fs.BoolVar(&o.end, "end", false, "End the service's silence now")
			fs.BoolVar(&o.list, "list", false, "List the silences of the partition")
			fs.BoolVar(&o.json, "json", false, "With -list, print JSON")
		},
		Run: o.run,
	}
}

func (o *options) run(ctx context.Context, env *command.Env, args []string) error {
	sets := o.duration != 0 || o.reason != ""
	switch {
	case o.list && (len(args) > 0 || o.end || sets):
		return command.UsageErrorf("-list accepts no service, and none of -for, -reason and -end")
	case o.list:
		return o.printList(ctx, env)
	case o.json:
		return command.UsageErrorf("-json needs -list")
	case len(args) != 1:
		return command.UsageErrorf("exactly one service, or -list, is required")
	case o.end && sets:
		return command.UsageErrorf("-end accepts neither -for nor -reason")
	case !o.end && (o.duration == 0 || strings.TrimSpace(o.reason) == ""):
		return command.UsageErrorf("-for with a duration above 0, and -reason, are required, such as -for 2h -reason 'database upgrade'")
	}

	parts := strings.Split(strings.TrimSpace(args[0]), "/")
	if len(parts) > 3 || slices.Contains(parts, "") {
		return command.UsageErrorf("%q is not the name of a service: use NAME, NAMESPACE/NAME or PARTITION/NAMESPACE/NAME", args[0])
	}
	parts = append(make([]string, 3-len(parts)), parts...)
	o.conn.Partition = cmp.Or(parts[0], o.conn.Partition)
	o.conn.Namespace = cmp.Or(parts[1], o.conn.Namespace)
	if o.end {
		return o.endSilence(ctx, env, parts[2])
	}
	return o.set(ctx, env, parts[2])
}

func (o *options) set(ctx context.Context, env *command.Env, name string) error {
	var s silence.Silence
	body := silence.Request{Reason: o.reason, Duration: jsontype.Duration(o.duration)}
	if _, err := o.conn.Raw(ctx, env, apiconn.Call{Method: http.MethodPut, Path: silence.Path + "/" + name, Body: body}, &s); err != nil {
		return fmt.Errorf("cannot silence %s: %w", name, err)
	}
	end := shellquote.Command("lictor", "silence", "-end", s.Of().String())
	command.Fprintf(env.Out, "%s is %s\nTo end that sooner, once lictor doctor has no error for it: %s\n", s.Of(), &s, end)
	o.warnIfUnknown(ctx, env, s.Of())
	return nil
}

// warnIfUnknown notices a misspelled name. It is no error, since the tasks may have been stopped for the maintenance.
func (o *options) warnIfUnknown(ctx context.Context, env *command.Env, service configentry.Service) {
	var registered map[string]any
	if _, err := o.conn.Raw(ctx, env, apiconn.Call{Method: http.MethodGet, Path: "/v1/catalog/services"}, &registered); err != nil {
		return
	}
	var names []string
	for name := range registered {
		names = append(names, tenancy.Fold(name))
	}
	slices.Sort(names)
	if !slices.Contains(names, service.Name) {
		command.Fprintf(env.Err, "Warning: no instance of %s is registered%s\n", service, strict.Suggest(service.Name, names...))
	}
}

func (o *options) endSilence(ctx context.Context, env *command.Env, name string) error {
	if _, err := o.conn.Raw(ctx, env, apiconn.Call{Method: http.MethodDelete, Path: silence.Path + "/" + name}, new(bool)); err != nil {
		return err
	}
	command.Fprintf(env.Out, "The silence of %s has ended.\n", name)
	return nil
}

func (o *options) printList(ctx context.Context, env *command.Env) error {
	o.conn.Namespace = cmp.Or(o.conn.Namespace, tenancy.Wildcard)
	var all []silence.Silence
	if _, err := o.conn.Raw(ctx, env, apiconn.Call{Method: http.MethodGet, Path: silence.Path}, &all); err != nil {
		return err
	}
	if o.json {
		return json.NewEncoder(env.Out).Encode(all)
	}
	if len(all) == 0 {
		command.Fprintf(env.Out, "No service that the token may read is silenced.\n")
	}
	for i := range all {
		command.Fprintf(env.Out, "%s is %s\n", all[i].Of(), &all[i])
	}
	return nil
}
