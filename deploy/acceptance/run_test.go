package acceptance

import (
	"context"
	"errors"
	"fmt"
	"io"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"time"

	"golang.org/x/sync/semaphore"

	"github.com/lictor/lictor/internal/lib/plural"
)

const (
	// maxTasks is how many tasks the checks run at a time. With the example that fits the 6 vCPUs of a new account.
	maxTasks = 12
	// dollarsAnHour has 6 vCPUs and 20 GB of Fargate, 20 public addresses and two load balancers, at the list prices of us-east-1.
	dollarsAnHour = 0.5
	setupMinutes  = 20 // apply and destroy
)

type outcome string

const (
	passed outcome = "ok"
	failed outcome = "FAIL"
	notRun outcome = "not run"
)

type result struct {
	check   *check
	outcome outcome
	text    string // the failure, why it has not run, or what it has measured
	took    time.Duration
	details []string
}

func (r result) String() string {
	line := fmt.Sprintf("%-8s %s: %s", r.outcome, r.check.name, r.check.assumption)
	if r.outcome != notRun {
		line += fmt.Sprintf(" (%v)", r.took.Round(time.Second))
	}
	if r.text != "" {
		line += "\n" + indent(r.text)
	}
	return line
}

func indent(text string) string {
	const margin = "         "
	return margin + strings.ReplaceAll(strings.TrimSpace(text), "\n", "\n"+margin)
}

// runner runs checks in an account.
type runner struct {
	account account
	where   string // for the report
	checks  []*check
	workDir string
	out     io.Writer

	mu       sync.Mutex // guards the fields below, out and the report's file
	results  map[*check]result
	problems []error  // of create, of destroy and with the report
	private  []string // texts that the report leaves out
}

func (r *runner) reportFile() string { return filepath.Join(r.workDir, "report.txt") }

// runnable returns the checks that can run in the account.
func (r *runner) runnable() []*check {
	return slices.DeleteFunc(slices.Clone(r.checks), func(c *check) bool { return c.obstacle(r.account) != "" })
}

// estimate returns the time and the cost of checks on AWS.
func estimate(checks []*check) string {
	minutes := estimateMinutes(checks)
	return fmt.Sprintf("A run of %s takes about %d minutes and costs about $%.2f on AWS, by an estimate. It needs 6 vCPUs of Fargate.",
		plural.Count(len(checks), "check"), minutes, dollarsAnHour*float64(minutes)/60)
}

func estimateMinutes(checks []*check) int {
	minutes := setupMinutes
	var longest, taskMinutes int
	for _, c := range checks {
		if !c.group.concurrent {
			minutes += c.minutes
			continue
		}
		longest = max(longest, c.minutes)
		taskMinutes += int(c.tasks) * c.minutes
	}
	return minutes + longest + taskMinutes/maxTasks // the longest may start last
}

// run creates the infrastructure, runs the checks until ctx ends, and destroys it until cleanupCtx ends. It reports whether all is well.
func (r *runner) run(ctx, cleanupCtx context.Context) bool {
	r.results = map[*check]result{}
	for _, c := range r.checks {
		if reason := c.obstacle(r.account); reason != "" {
			r.finish(result{check: c, outcome: notRun, text: reason})
		}
	}

	needed := newRequest(r.checks) // also for those that cannot run, so that -local applies all of probes.tf
	infra, err := r.account.create(ctx, needed)
	r.addProblem(err)
	if err == nil {
		infra.workDir = r.workDir
		s := newSession(ctx, infra, needed.MeshServices)
		r.private = privateTexts(ctx, infra.aws)
		r.runChecks(ctx, cleanupCtx, s, r.runnable())
	}
	if ctx.Err() != nil {
		r.addProblem(errors.New("the run was interrupted"))
	}
	r.addProblem(r.account.destroy(cleanupCtx))

	r.writeReport()
	fmt.Fprintf(r.out, "%s\nThe report is %s. It has no secrets, and you can send it to us.\n", r.summary(), r.reportFile())
	return r.count(failed) == 0 && len(r.problems) == 0
}

// runChecks starts checks in their order, as soon as their tasks fit. One that is not concurrent runs alone.
func (r *runner) runChecks(ctx, cleanupCtx context.Context, s *session, checks []*check) {
	room := semaphore.NewWeighted(maxTasks)
	var running sync.WaitGroup
	defer running.Wait()
	for _, c := range checks {
		tasks := max(c.tasks, 1)
		if !c.group.concurrent {
			tasks = maxTasks
		}
		if room.Acquire(ctx, tasks) != nil {
			return
		}
		running.Go(func() {
			defer room.Release(tasks)
			r.runCheck(cleanupCtx, &trial{session: s, ctx: ctx, check: c})
		})
	}
}

func (r *runner) runCheck(cleanupCtx context.Context, t *trial) {
	ctx := t.ctx
	began := time.Now()
	t.progress = func(text string) {
		r.mu.Lock()
		defer r.mu.Unlock()
		fmt.Fprintf(r.out, "%-8v %s: %s\n", time.Since(began).Round(time.Second), t.check.name, text)
	}
	t.step(func() { t.check.run(t) })
	outcome := result{check: t.check, outcome: passed, text: strings.Join(t.notes, "\n"), took: time.Since(began)}
	switch {
	case t.failure != "" && ctx.Err() != nil:
		outcome.outcome = notRun
		outcome.text = "interrupted"
	case t.failure != "":
		outcome.outcome = failed
		outcome.text = strings.Join(append(t.notes, t.failure), "\n")
		for _, s := range t.services {
			t.step(s.diagnose)
		}
	}
	outcome.details = t.details
	r.finish(outcome)

	t.failure = ""
	t.ctx = cleanupCtx
	for _, cleanup := range slices.Backward(t.cleanups) {
		t.step(cleanup)
	}
	t.ctx = ctx // after an interrupt, destroy deletes the services
	for _, s := range t.services {
		t.step(func() { s.scale(0) })
	}
	for _, s := range t.services {
		t.step(s.awaitNoTasks)
	}
	if t.failure != "" && ctx.Err() == nil {
		r.addProblem(fmt.Errorf("after %s: %s", t.check.name, t.failure))
	}
}

// finish prints a result. The report has it at once, in case the process is killed.
func (r *runner) finish(outcome result) {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.results[outcome.check] = outcome
	fmt.Fprintln(r.out, outcome)
	r.writeReport()
}

func (r *runner) addProblem(err error) {
	if err == nil {
		return
	}
	r.mu.Lock()
	defer r.mu.Unlock()
	r.problems = append(r.problems, err)
	fmt.Fprintf(r.out, "%-8s %v\n", failed, err)
}

func (r *runner) count(o outcome) (n int) {
	for _, result := range r.results {
		if result.outcome == o {
			n++
		}
	}
	return n
}

func (r *runner) summary() string {
	others := len(r.checks) - r.count(passed) - r.count(failed)
	return fmt.Sprintf("%d passed, %d failed, %d not run.", r.count(passed), r.count(failed), others)
}
