package importconsul

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/lictor/lictor/internal/lib/backoff"
	"github.com/lictor/lictor/internal/lib/command"
	"github.com/lictor/lictor/internal/lib/plural"
	"github.com/lictor/lictor/internal/model/reason"
)

const (
	shownCreations = 20 // of each kind; updates and deletions are all shown
	progressEvery  = 2 * time.Second
	statusEvery    = 30 * time.Second
)

// printer serializes the output of the import and the mirrors.
type printer struct {
	mu  sync.Mutex
	env *command.Env
}

func (p *printer) printf(format string, args ...any) {
	p.mu.Lock()
	defer p.mu.Unlock()
	command.Fprintf(p.env.Out, format, args...)
}

// open prepares the importer for its first plan.
func (o *options) open(ctx context.Context, i *importer) error {
	from, err := i.from.settings(ctx)
	if err != nil {
		return err
	}
	i.journal, err = openJournal(o.state, cmp.Or(from.roots.TrustDomain, i.from.base))
	i.journal.restored = o.restored
	return err
}

func (o *options) run(ctx context.Context, env *command.Env, i *importer) error {
	out := &printer{env: env}
	command.Fprintf(env.Err, "Comparing the clusters...\n")
	if o.mesh && !o.planOnly {
		return o.runMesh(ctx, out, i)
	}
	if err := o.open(ctx, i); err != nil {
		return err
	}
	p, err := i.plan(ctx)
	if err == nil && o.mesh {
		err = checkTrust(p.from, p.to)
	}
	conflict := errors.Is(err, errConflict)
	if (errors.Is(err, errDoubtful) || conflict && p.resumed) && o.watch && o.yes { // revocations must arrive after a restart too
		o.follow(ctx, out, i, nil)
		return nil
	}
	if conflict {
		return fmt.Errorf("nothing was written, because %w", err)
	}
	if err != nil {
		return err
	}
	general, err := i.from.leftBehind(ctx)
	if err != nil {
		return err
	}
	o.printPlan(out, p)
	if o.mesh {
		out.printf(mirrorStep)
	}
	if o.planOnly {
		if out.report(p, general); len(p.changes) > 0 {
			return command.ExitCode(driftCode)
		}
		return nil
	}
	if (len(p.changes) > 0 || o.watch) && !o.yes && !confirmed(env) {
		return errors.New("nothing was changed")
	}
	failed, err := i.apply(ctx, p, out.progress(len(p.changes)))
	if err != nil {
		return fmt.Errorf("%w (run the import again to continue)", err)
	}
	p.addResults(failed)
	out.report(p, general)
	if !o.watch {
		if len(failed) > 0 {
			return fmt.Errorf("the new cluster rejected %d of %s", len(failed), plural.Count(len(p.changes), "change"))
		}
		return nil
	}
	o.follow(ctx, out, i, p.reported())
	return nil
}

func (o *options) printPlan(out *printer, p *plan) {
	if out.changes(p.changes); len(p.changes) == 0 {
		out.printf("Nothing to change.\n")
	}
}

// follow watches the old cluster, and reports the problems to the new one.
func (o *options) follow(ctx context.Context, out *printer, i *importer, reported []string) {
	status := newStatus(i.to.cluster, o.ttl)
	var reporter sync.WaitGroup
	reporter.Go(func() { status.run(ctx, out) })
	i.watch(ctx, out, reported, status, false)
	reporter.Wait()
	status.withdraw(ctx)
}

// addResults adds the new cluster's warnings and rejections to the notes.
func (p *plan) addResults(failed []*change) {
	for _, c := range p.changes {
		for _, warning := range c.warnings {
			p.notes = append(p.notes, c.String()+": "+strings.Trim(strings.TrimPrefix(warning, "299 - "), `"`))
		}
	}
	for _, r := range p.waiting {
		p.notes = append(p.notes, r.String()+": "+r.skip)
	}
	for _, c := range failed {
		note := c.reason() + ": correct it in the old cluster, and import again"
		if c.kind == kindKey && reason.Is(c.err, reason.IndexStale) {
			note = "it was changed or locked in the new cluster during the import: import again"
		}
		p.notes = append(p.notes, c.String()+": "+note)
	}
}

func (p *plan) reported() []string { return slices.Concat(p.notes, p.local, p.locks) }

// watch compares the clusters again and again: no list reports deletions, and blocking on all lists of all namespaces
// would need more connections than Consul accepts. It reads for at most a third of the time.
func (i *importer) watch(ctx context.Context, out *printer, reported []string, status *status, mesh bool) {
	synced, pause := time.Now(), time.Second
	var lastStatus time.Time
	for backoff.For(ctx, pause) {
		start := time.Now()
		p, err := i.plan(ctx)
		pause = min(max(time.Second, 2*time.Since(start)), statusEvery)
		var failed []*change
		if p != nil && (err == nil || len(p.changes) > 0) { // without changes, it completes the record
			var applyErr error
			failed, applyErr = i.apply(ctx, p, func(int) {})
			err = errors.Join(err, applyErr)
		}
		lag := time.Since(synced).Round(100 * time.Millisecond) // the age of the oldest change that this round can have found
		if ctx.Err() != nil {
			return
		}
		status.setRound(p, failed, err, mesh)
		var made []*change
		if p != nil {
			made = slices.DeleteFunc(slices.Clone(p.changes), func(c *change) bool { return !c.done })
			out.changes(made)
			p.addResults(failed)
			if err := checkTrust(p.from, p.to); mesh && err != nil {
				p.notes = append(p.notes, err.Error())
			}
			for _, note := range p.reported() {
				if !slices.Contains(reported, note) {
					out.printf("! %s\n", note)
				}
			}
			reported = p.reported()
		}
		if err != nil {
			out.printf("Failed to sync from the old cluster, will retry (last successful sync %s ago): %s\n",
				lag.String(), strings.Join(strings.Fields(err.Error()), " "))
			lastStatus, pause = time.Time{}, max(pause, progressEvery)
			continue
		}
		if len(made) > 0 || time.Since(lastStatus) > statusEvery {
			changes := plural.Count(len(failed), "change")
			out.printf("Syncing from the old cluster: lag %s, %s rejected by the new cluster\n", lag.String(), changes)
			lastStatus = time.Now()
		}
		synced = start
	}
}

func (p *printer) changes(changes []*change) {
	created := make([]int, len(kindNames))
	for _, c := range changes {
		if c.implied {
			continue
		}
		if c.sign == create {
			if created[c.kind]++; created[c.kind] > shownCreations {
				continue
			}
		}
		p.printf("%s %s\n", c.sign, c.String())
	}
	for k, n := range created {
		if n > shownCreations {
			p.printf("+ %s: %d more\n", kindNames[k], n-shownCreations)
		}
	}
}

func (p *printer) report(plan *plan, general []string) {
	p.printf("\nNot imported, or different:\n")
	for _, note := range slices.Concat(plan.notes, general) {
		p.printf("  %s\n", note)
	}
	if len(plan.local) > 0 {
		p.printf("\nOnly in the new cluster, and kept:\n")
	}
	for _, local := range plan.local {
		p.printf("  %s\n", local)
	}
	if len(plan.locks) > 0 {
		p.printf("\nThese keys are locked in the old cluster, and a second client could lock them in the new one. Stop their clients, " +
			"import again, then start the clients against the new cluster:\n")
	}
	for _, lock := range plan.locks {
		p.printf("  %s\n", lock)
	}
}

func (p *printer) progress(total int) func(int) {
	var mu sync.Mutex
	done, last := 0, time.Now()
	return func(n int) {
		mu.Lock()
		defer mu.Unlock()
		if done += n; done == total || time.Since(last) > progressEvery {
			p.printf("[%d/%d] changes made\n", done, total)
			last = time.Now()
		}
	}
}
