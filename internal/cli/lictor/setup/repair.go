package setup

import (
	"cmp"
	"context"
	"errors"
	"flag"
	"fmt"
	"slices"
	"strings"

	"github.com/hashicorp/consul/api"

	"github.com/lictor/lictor/internal/cli/lictor"
	"github.com/lictor/lictor/internal/lib/command"
	"github.com/lictor/lictor/internal/model/setuprecord"
	"github.com/lictor/lictor/internal/model/tenancy"
	"github.com/lictor/lictor/internal/task/aclsetup"
)

// repair is lictor setup -repair, which lets controllers repeat grants that an admin has removed.
type repair struct {
	enabled      bool
	partition    string
	only, except []string
}

func (r *repair) register(fs *flag.FlagSet) {
	appendTo := func(texts *[]string) func(string) error {
		return func(text string) error {
			if strings.TrimSpace(text) == "" {
				return errors.New("the text is empty")
			}
			*texts = append(*texts, strings.ToLower(text))
			return nil
		}
	}
	fs.BoolVar(&r.enabled, "repair", false,
		"Read no FILE. Let the controllers add again what somebody has removed of their setup, such as the auth method of tasks")
	fs.StringVar(&r.partition, "partition", "", "With -repair, use this admin `partition` in place of the default one (env: CONSUL_PARTITION)")
	fs.Func("only", "With -repair, restore only the lines of the plan that contain this `text`. Can be repeated", appendTo(&r.only))
	fs.Func("except", "With -repair, leave out the lines of the plan that contain this `text`. Can be repeated", appendTo(&r.except))
}

func (r *repair) hasOptions() bool { return r.partition != "" || len(r.only)+len(r.except) > 0 }

func (r *repair) selects(g setuprecord.Grant) bool {
	line := strings.ToLower(g.String())
	matches := func(text string) bool { return strings.Contains(line, text) }
	return (len(r.only) == 0 || slices.ContainsFunc(r.only, matches)) && !slices.ContainsFunc(r.except, matches)
}

func (r *repair) run(ctx context.Context, env *command.Env, c *lictor.Conn, planOnly, yes bool) error {
	r.partition = cmp.Or(r.partition, env.Getenv(api.HTTPPartitionEnvName))
	if r.partition != "" {
		if err := tenancy.ValidatePartition(strings.ToLower(r.partition)); err != nil {
			return fmt.Errorf("-partition: %w", err)
		}
	}
	client, err := c.Open(env)
	if err != nil {
		return err
	}
	record, err := aclsetup.ReadRecord(ctx, client, r.partition)
	if err != nil {
		return err
	}
	if len(record) == 0 {
		return fmt.Errorf("there is no policy %s, so no controller of 0.7.0 or later has set up this partition: "+
			"check -partition, or apply your FILE", setuprecord.PolicyName(r.partition))
	}
	removed, err := aclsetup.Removed(ctx, client, r.partition, record.Sorted())
	if err != nil {
		return err
	}

	notes, err := aclsetup.KeepRestrictions(ctx, client, r.partition, record, removed)
	if err != nil {
		return err
	}
	for _, note := range notes {
		command.Fprintf(env.Out, "! %s\n", note)
	}

	total := len(removed.Describe())
	removed.Forget(func(g setuprecord.Grant) bool { return !r.selects(g) })
	showRepair(env, cmp.Or(r.partition, tenancy.DefaultName), removed.Describe(), total)
	switch {
	case len(removed) == 0:
		return nil
	case planOnly:
		return lictor.ErrDrift
	case !yes && !lictor.Confirmed(env):
		return errors.New("nothing was changed")
	}

	err = aclsetup.Forget(ctx, client, r.partition, removed)
	if err == nil {
		fmt.Fprintln(env.Out, "A running controller adds these in its next round, in about 10 s. Check the result with lictor doctor.")
	}
	return err
}

// showRepair prints the selected of total lines.
func showRepair(env *command.Env, partition string, lines []string, total int) {
	if total == 0 {
		command.Fprintf(env.Out, "Nothing that a controller has set up in the partition %s needs a repair.\n", partition)
		return
	}
	if len(lines) > 0 {
		command.Fprintf(env.Out, "The controllers would add this to the partition %s again.\n", partition)
		fmt.Fprintln(env.Out, "To keep a removal, leave out its line with -except or -only.")
	}
	for _, line := range lines {
		command.Fprintf(env.Out, "+ %s\n", line)
	}
	if len(lines) < total {
		fmt.Fprintf(env.Out, "-only and -except leave out %d of %d lines, which stay removed.\n", total-len(lines), total)
	}
}
