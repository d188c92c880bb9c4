package configdir

import (
	"context"
	"errors"
	"flag"
	"fmt"
	"os"
	"os/signal"
	"slices"
	"strings"
	"syscall"
	"time"

	"github.com/lictor/lictor/internal/cli/apiconn"
	"github.com/lictor/lictor/internal/cli/lictor"
	"github.com/lictor/lictor/internal/cli/meshdir"
	"github.com/lictor/lictor/internal/lib/command"
	"github.com/lictor/lictor/internal/lib/plural"
	"github.com/lictor/lictor/internal/model/configentry"
)

type applyOptions struct {
	planOptions
	rolloutOptions
	conn          apiconn.Conn
	planOnly, yes bool
	color, force  bool
	added         newServices
	flags         *flag.FlagSet
}

const applyDetails = `From outside the VPC, run lictor connect first. The files have the same format as for consul config write.

The command writes nothing if a file is invalid, if you lack a permission, or if someone has changed an
entry since the plan was shown.

It usually writes all changes in one transaction. If you change routes together with the intentions that
they need, it takes three steps: it allows the new calls, changes the routes, and then denies the old calls.
Before each step, it waits until the proxies have confirmed the previous step.

-prune needs a whole directory, and an owner other than default. Name the owner in services.yaml, with
-owner, or in the file DIR/lictor-owner, which lictor import ecs writes.

Without -force, the command refuses these changes:

  - Calls to a host name would fail, because its service has no proxy or denies its callers, or because
    the name would be withdrawn for a new port. A service that you are about to create needs
    -new only if the command cannot read Service Connect and Cloud Map, or finds its name there.
  - With services.yaml, a call would be removed that was made in the last five minutes.
  - A running caller would lose the last address of calls that were observed and stay allowed.
  - A service's own host name would lead into the mesh, although its tasks call each other.
  - A host name would be added for a service without a protocol, or would lose the protocol of its service.
  - A redirect or a split would send observed calls to a service that has no proxy or denies them.
  - A route or rate limit would be added that none of the running proxies applies, since it needs Envoy.
  - A service that you have set to enforce its intentions would inherit audit mode, in which only exact denials hold.
  - -yes -prune would delete all entries, or all intentions.
  - -prune would delete an entry whose file is beside DIR, so that DIR seems to be a subdirectory.

-partition and -namespace apply to files that do not set their own. They also limit what -prune deletes.`

// Apply returns lictor apply.
func Apply() *command.Command {
	var opts applyOptions
	return &command.Command{
		Name: "apply", Args: "DIR", Short: "Apply the mesh's configuration from a directory of files",
		Long: `DIR/services.yaml lists your services, and which others each calls. Each .hcl or .json file in and below DIR
adds one config entry, such as a route. The command shows what would change and which recent calls would be
denied, and asks before it writes.`,
		Usual:   []string{"plan", "yes", "prune", "owner"},
		Details: applyDetails,
		Flags: func(fs *flag.FlagSet) {
			opts.flags = fs
			opts.conn.Client(fs)
			opts.conn.Tenancy(fs)
			fs.BoolVar(&opts.planOnly, "plan", false, "Only show what would change. Exit with 2 if there are changes")
			fs.BoolVar(&opts.yes, "yes", false, "Do not ask for confirmation")
			fs.BoolVar(&opts.force, "force", false, "Apply changes that the command refuses as dangerous. The details below list them")
			fs.BoolVar(&opts.prune, "prune", false,
				"Delete the entries of the directory's owner that no longer have a file in DIR")
			fs.StringVar(&opts.owner, "owner", sharedOwner,
				"Mark the written entries with this `name`, unless DIR names its owner in a file. For -prune, each directory needs its own")
			fs.Var((*command.ListFlag)(&opts.added), "new",
				"This `service` is new, and nothing calls its host names yet. Needed only if AWS cannot show that. Can be repeated")
			fs.BoolVar(&opts.adopt, "adopt", false,
				"Mark every entry in DIR with the owner, even if the entry is unchanged or has another owner")
			fs.DurationVar(&opts.wait, "wait", 30*time.Second,
				"Stop if the proxies do not confirm a step within this time. With 0, write all changes at once")
			fs.DurationVar(&opts.drain, "drain", time.Second,
				"After a route changes, let calls on the old route continue for this long before denying them")
			fs.BoolVar(&opts.color, "color", false, "Color the changes. This is the default in a terminal, unless NO_COLOR is set")
		},
		Run: func(ctx context.Context, env *command.Env, args []string) error {
			if len(args) != 1 {
				return command.UsageErrorf("exactly one DIR is required")
			}
			if opts.owner == "" {
				return errors.New("-owner cannot be empty")
			}
			if opts.wait < 0 || opts.drain < 0 {
				return errors.New("-wait and -drain cannot be negative")
			}
			if !command.IsSet(opts.flags, "color") {
				opts.color = isTerminal(env) && env.Getenv("NO_COLOR") == "" && env.Getenv("TERM") != "dumb"
			}
			return apply(ctx, env, args[0], opts)
		},
	}
}

func apply(ctx context.Context, env *command.Env, dir string, opts applyOptions) error {
	if info, err := os.Stat(dir); opts.prune && err == nil && !info.IsDir() {
		return fmt.Errorf("-prune needs a directory, since it deletes the entries of all other files: pass the directory of %s, "+
			"or leave out -prune", dir)
	}
	files, err := meshdir.Open(dir, env.Err)
	if err != nil {
		return err
	}
	if files.IsEmpty() && !opts.prune {
		return fmt.Errorf("%s has no .hcl or .json files, and no services.yaml", dir)
	}
	if err := opts.resolveOwner(dir, files); err != nil {
		return err
	}
	s, err := connect(ctx, env, opts.conn)
	if err != nil {
		return err
	}
	if opts.prune && opts.owner == sharedOwner {
		return s.refuseSharedOwner(ctx, dir, files, opts)
	}
	p, err := s.plan(ctx, files, opts.planOptions)
	if err != nil {
		return unchanged(err)
	}
	for _, note := range p.notes {
		command.Fprintf(env.Err, "Note: %s\n", note)
	}
	changes := p.changes()
	result, err := s.txn(ctx, p.operations(changes), "dry-run")
	if err != nil {
		return unchanged(err)
	}
	p.adaptAdvice(result)
	if len(result.Errors) > 0 {
		return unchanged(explain(changes, result.Errors)...)
	}
	out := printer{env.Out, opts.color}
	for _, text := range p.drift {
		out.line("", '!', text)
	}
	for _, s := range p.steps {
		if s.verb == configentry.VerbCheck && s.modeSwitch != "" { // by the change of a wildcard
			out.line("", '!', s.modeSwitch)
		}
	}
	if len(changes) == 0 {
		s.showAdvice(ctx, p, result)
		if len(p.drift) > 0 && opts.planOnly {
			return lictor.ErrDrift
		}
		if len(p.drift) > 0 {
			fmt.Fprintln(env.Out, "Nothing to change. The drift in the lines with ! remains.")
			return nil
		}
		fmt.Fprintln(env.Out, "Nothing to change.")
		return nil
	}
	out.plan(opts.owner, changes, result.Denied)
	inSteps := len(result.Steps) > 0 && opts.wait > 0
	if inSteps {
		out.steps(changes, result.Steps)
	}
	if result.Unordered != "" && opts.wait > 0 {
		command.Fprintf(env.Err, "Warning: all changes are written in one transaction, and calls may fail while the proxies get it: %s\n",
			result.Unordered)
	}
	for _, text := range p.overridden {
		out.line("", '!', text)
	}
	if p.missingFiles != "" {
		out.line("", '!', p.missingFiles)
	}
	partial := ""
	if !opts.ownerInFile {
		partial = s.partOfDirectory(dir, p)
	}
	if partial != "" {
		out.line("", '!', partial)
	}
	s.showNamePorts(ctx, p, result)
	if err := errors.Join(s.checkRemovedCalls(ctx, p, result), s.checkNewPorts(ctx, p, result)); err != nil {
		return unchanged(err)
	}
	notes := s.checkNewNames(ctx, p, result, opts.added)
	breaks := false
	for i, warning := range explain(changes, result.Warnings) {
		switch message := result.Warnings[i]; {
		case message.Breaks:
			breaks = true
			out.line("", '!', warning.Error())
		case strings.HasPrefix(message.What, openedPrefix):
			out.line("", '!', message.What)
		default:
			command.Fprintf(env.Err, "Warning: %s\n", warning)
		}
	}
	for _, note := range notes {
		command.Fprintf(env.Err, "Note: %s\n", note)
	}
	if breaks && opts.planOnly && !opts.force {
		fmt.Fprintln(env.Err, "Note: lictor apply will refuse this change: see the lines with !")
	}
	s.showAdvice(ctx, p, result)
	switch {
	case opts.planOnly:
		return lictor.ErrDrift
	case partial != "" && !opts.force:
		return unchanged(fmt.Errorf("%s: apply the whole directory, give each part an owner of its own, or pass -force", partial))
	case breaks && !opts.force:
		return unchanged(errors.New("the change could break calls or a rollback, or have no effect: see the lines with !, or pass -force"))
	case len(p.opening) > 0 && !opts.force:
		return unchanged(fmt.Errorf(`enforced services would inherit audit mode, since there is no Mode in %s: add Mode = "enforce", `+
			"or pass -force", plural.List(p.opening, maxNamed)))
	case len(p.unenforced) > 0 && !opts.force:
		return unchanged(fmt.Errorf(`enforced services would inherit audit mode, since -prune deletes %s: keep a file with Mode = "enforce", `+
			"or pass -force", plural.List(p.unenforced, maxNamed)))
	case p.missingFiles != "" && opts.yes && !opts.force:
		return unchanged(fmt.Errorf("%s: check the path %s, or pass -force", p.missingFiles, dir))
	case !opts.yes && !lictor.Confirmed(env):
		return unchanged()
	}
	ctx, stop := signal.NotifyContext(ctx, os.Interrupt, syscall.SIGTERM) // to report how far the write has come
	defer stop()
	if err := s.write(ctx, p, inSteps, opts.rolloutOptions); err != nil {
		return err
	}
	fmt.Fprintf(env.Out, "Changes applied: %d.\n", len(changes))
	return nil
}

func unchanged(causes ...error) error {
	return errors.Join(append(causes, errors.New("nothing was changed"))...)
}

// plan reads the files and the entries of their partitions; with -prune those of all partitions.
func (s *servers) plan(ctx context.Context, dir *meshdir.Dir, opts planOptions) (*plan, error) {
	contents, err := dir.Read(s.flags, s.token)
	if err != nil {
		return nil, err
	}
	files := fromFiles(contents.Entries)
	var partitions []string
	if opts.prune {
		var filtered bool
		if partitions, filtered, err = s.partitions(ctx); err != nil {
			return nil, err
		}
		if filtered {
			fmt.Fprintln(s.env.Err, "Note: -prune may miss entries in other partitions, which the token cannot list; "+
				"pass -partition, or use a token with operator:read")
		}
	}
	for _, e := range files {
		for _, warning := range e.converted { // the servers get the converted values
			command.Fprintf(s.env.Err, "Warning: %s: %s\n", e.file.Path, warning)
		}
		if !slices.Contains(partitions, e.Partition) {
			partitions = append(partitions, e.Partition)
		}
	}
	stored, filtered, err := s.entries(ctx, partitions)
	if err != nil {
		return nil, err
	}
	if filtered && opts.prune {
		fmt.Fprintln(s.env.Err, "Warning: -prune may miss entries: those that the token cannot read are not deleted, and stay in effect; "+
			"use a token that reads all entries, or limit -prune with -partition and -namespace")
	}
	s.markShared(ctx, files, stored, opts.owner)
	return newPlan(contents, files, stored, opts, s.selected)
}

// showAdvice prints the settings that the running proxies do not apply. The dry run of the changes lacks the unchanged files, whose
// settings a deployment can have left without effect. Advice must not fail a run, so that result has to do if all files are too many.
func (s *servers) showAdvice(ctx context.Context, p *plan, ofChanges *configentry.TxnResult) {
	advice := ofChanges.Advice
	if len(p.steps) > len(p.changes()) {
		if ofAll, err := s.txn(ctx, p.operations(p.steps), "dry-run"); err == nil && len(ofAll.Errors) == 0 {
			p.adaptAdvice(ofAll)
			advice = ofAll.Advice
		}
	}
	for _, text := range advice {
		command.Fprintf(s.env.Err, "Warning: %s\n", text)
	}
}
