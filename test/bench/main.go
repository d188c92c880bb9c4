// Command bench measures what a call costs, what a fleet of ECS tasks costs three servers, and how long its tasks wait. It prints the
// tables of docs/evaluate/performance.md, which also describes the method. It needs Linux, and uses only loopback addresses.
//
//	go run ./test/bench                           # builds this checkout and measures it
//	go run ./test/bench -against OTHER/consul     # in turns with another build
//	go run ./test/bench -only calls -envoy ENVOY
//	go run ./test/bench -only proxy -envoy ENVOY -against COMMIT
//	go run ./test/bench -only names -envoy ENVOY -against COMMIT
//	go run ./test/bench -only against -envoy ENVOY -against COMMIT
//	go run ./test/bench -only paths -envoy ENVOY -against COMMIT
//	go run ./test/bench -only waits -against COMMIT
//	go run ./test/bench -only large,failover      # fails after an election or a failed call
//	go run ./test/bench -only all -n 200 -plot cost.svg
package main

import (
	"context"
	"errors"
	"flag"
	"fmt"
	"io"
	"os"
	"os/exec"
	"os/signal"
	"path/filepath"
	"regexp"
	"runtime/debug"
	"slices"
	"strings"
	"syscall"
	"time"

	"github.com/lictor/lictor/test/support/programs"
)

type options struct {
	tasks, large   int
	replace        int
	rounds, turns  int
	idle, pace     time.Duration
	timeout        time.Duration
	cores          float64
	raftMultiplier int
	phases         []phase

	binary, against string
	envoy           string
	plot, keep      string
}

// build is a directory with the three programs, and their results.
type build struct {
	name, dir string
	baseline  bool   // only for comparison: it need not meet the requirements
	against   *build // the baseline of the measured build; may be nil
	results   results
}

func (b *build) program(name string) string { return filepath.Join(b.dir, name) }

func main() {
	o, err := parseFlags(os.Args[1:], os.Stderr)
	if errors.Is(err, flag.ErrHelp) {
		return
	}
	if err == nil {
		debug.SetGCPercent(300) // the driver shares the cores with the servers
		ctx, stop := signal.NotifyContext(context.Background(), os.Interrupt, syscall.SIGTERM)
		err = o.run(ctx, os.Stdout, os.Stderr)
		stop()
	}
	if err != nil {
		fmt.Fprintln(os.Stderr, "bench:", err)
		os.Exit(1)
	}
}

func parseFlags(args []string, stderr io.Writer) (*options, error) {
	o := &options{}
	flags := flag.NewFlagSet("bench", flag.ContinueOnError)
	flags.SetOutput(stderr)
	help := "comma-separated `phases`, or all:"
	for _, p := range phases {
		help += fmt.Sprintf("\n  %-9s %s", p.name, p.help)
	}
	only := flags.String("only", "small,builtin,memory,fleet", help+"\n")
	flags.IntVar(&o.tasks, "n", 1000, "number of tasks in the phases fleet and sidecars")
	flags.IntVar(&o.large, "large", 4000, "number of simulated tasks in the phases large and failover")
	flags.IntVar(&o.replace, "replace", 10, "number of tasks that a measured deployment replaces in each service")
	flags.IntVar(&o.rounds, "rounds", 1, "number of runs of each phase; the table has the medians, and the most elections and failed calls")
	flags.IntVar(&o.turns, "turns", 5, "number of seconds that each load takes each path in the phases for calls; tables have medians")
	flags.DurationVar(&o.idle, "idle", 15*time.Second, "duration of the idle measurement, and of each one of memory in paths")
	flags.DurationVar(&o.pace, "pace", time.Second, "interval between the new tasks of a service in a measured deployment")
	flags.DurationVar(&o.timeout, "timeout", 30*time.Minute, "timeout of each phase")
	flags.Float64Var(&o.cores, "cpu", 0, "CPU limit of each server in `cores`, such as 0.25; 0 is unlimited")
	flags.IntVar(&o.raftMultiplier, "raft-multiplier", 0, "performance.raft_multiplier of the servers; 0 is the default")
	flags.StringVar(&o.binary, "binary", "", "consul `binary` to measure, with consul-ecs and lictor beside it; default is a new build")
	flags.StringVar(&o.against, "against", "", "consul `binary` to compare with, as for -binary, or its directory, or a commit")
	flags.StringVar(&o.envoy, "envoy", "", "Envoy `binary` for the phases memory, calls, proxy, names, against and paths")
	flags.StringVar(&o.plot, "plot", "", "SVG `file` for the plot of cost against the number of tasks")
	flags.StringVar(&o.keep, "keep", "", "`directory` for logs, data and profiles; profiling adds to the leader's memory")
	if err := flags.Parse(args); err != nil {
		return nil, err
	}
	switch {
	case flags.NArg() > 0:
		return nil, fmt.Errorf("unexpected argument %q", flags.Arg(0))
	case min(o.tasks, o.large) < smallFleet || max(o.tasks, o.large) > maxFleet || o.tasks%serviceSize+o.large%serviceSize > 0:
		return nil, fmt.Errorf("-n and -large must be multiples of %d from %d to %d", serviceSize, smallFleet, maxFleet)
	case o.replace < 1 || o.rounds < 1 || o.turns < 1 || o.idle <= 0 || o.pace <= 0 || o.cores < 0:
		return nil, errors.New("-replace, -rounds, -turns, -idle and -pace must be positive, and -cpu must not be negative")
	}
	for _, name := range strings.Split(*only, ",") {
		i := slices.IndexFunc(phases, func(p phase) bool { return p.name == name })
		switch {
		case name == "all":
			o.phases = append(o.phases, phases...)
		case i < 0:
			return nil, fmt.Errorf("-only: unknown phase %q; -h lists the phases", name)
		default:
			o.phases = append(o.phases, phases[i])
		}
	}
	return o, nil
}

// run runs each phase for all builds in turn. After a failure it continues, and prints the figures that it has.
func (o *options) run(ctx context.Context, stdout, stderr io.Writer) error {
	dir, err := o.workDir()
	if err != nil {
		return err
	}
	if o.keep == "" {
		defer os.RemoveAll(dir)
	}
	began := time.Now()
	progress := func(text string) { fmt.Fprintf(stderr, "%4.0fs %s\n", time.Since(began).Seconds(), text) }
	builds, err := o.builds(ctx, dir, progress)
	if err != nil {
		return err
	}
	var failures []error
	for round := range o.rounds {
		for _, p := range o.phases {
			for i := range builds {
				b := builds[(i+round)%len(builds)]
				if ctx.Err() != nil || p.once && b.baseline {
					continue
				}
				logf := func(format string, args ...any) {
					progress(p.name + ", " + b.name + ": " + fmt.Sprintf(format, args...))
				}
				if err := o.runPhase(ctx, p, b, dir, logf); err != nil {
					logf("failed: %v", err)
					failures = append(failures, fmt.Errorf("%s, %s: %w", p.name, b.name, err))
				}
			}
		}
	}
	fmt.Fprint(stdout, table(o.rows(), builds))
	for _, b := range builds {
		fmt.Fprint(stdout, callTable(b), proxyTable(b), namesTable(b), loadBalancerTable(b), againstTable(b), requestPathsTable(b))
	}
	if o.plot != "" {
		failures = append(failures, os.WriteFile(o.plot, []byte(plot(o.sizes(), builds)), 0o644))
	}
	return errors.Join(append(failures, ctx.Err())...)
}

func (o *options) workDir() (string, error) {
	if o.keep == "" {
		return os.MkdirTemp("", "bench-")
	}
	dir, err := filepath.Abs(o.keep)
	if err != nil {
		return "", err
	}
	return dir, os.MkdirAll(dir, 0o700)
}

// builds returns the measured build, and the baseline if there is one.
func (o *options) builds(ctx context.Context, dir string, progress func(string)) ([]*build, error) {
	var baseline []*build
	if o.against != "" {
		b, err := openBaseline(o.against, dir)
		if err != nil {
			return nil, fmt.Errorf("-against: %w", err)
		}
		b.baseline, baseline = true, []*build{b}
	}
	path := o.binary
	if path == "" {
		progress("building")
		path = filepath.Join(dir, "bin")
		cmd := exec.CommandContext(ctx, "go", "build", "-o", path+"/", "github.com/lictor/lictor/cmd/...")
		if out, err := cmd.CombinedOutput(); err != nil {
			return nil, fmt.Errorf("go build: %w\n%s", err, out)
		}
	}
	b, err := openBuild("this build", path)
	if err == nil && baseline != nil {
		b.against = baseline[0]
	}
	return append([]*build{b}, baseline...), err
}

var (
	programNames = []string{"consul", "consul-ecs", "lictor"}
	commitHash   = regexp.MustCompile(`^[0-9a-f]{7,40}$`)
)

// openBaseline also accepts the hash of a commit, whose programs it links into dir.
func openBaseline(against, dir string) (*build, error) {
	if _, err := os.Stat(against); err == nil || !commitHash.MatchString(against) {
		return openBuild("baseline", against)
	}
	dir, err := os.MkdirTemp(dir, "baseline-")
	if err != nil {
		return nil, err
	}
	for _, name := range programNames {
		binary, err := programs.Release(name, against)
		if err != nil {
			return nil, err
		}
		if err := os.Symlink(binary, filepath.Join(dir, name)); err != nil {
			return nil, err
		}
	}
	return openBuild("baseline", dir)
}

// openBuild accepts the path of consul or of its directory.
func openBuild(name, path string) (*build, error) {
	dir, err := filepath.Abs(path)
	if err != nil {
		return nil, err
	}
	info, err := os.Stat(dir)
	if err != nil {
		return nil, err
	}
	if !info.IsDir() {
		if info.Name() != "consul" {
			return nil, fmt.Errorf("%s must be named consul", path)
		}
		dir = filepath.Dir(dir)
	}
	b := &build{name: name, dir: dir, results: results{}}
	for _, program := range programNames {
		if _, err := exec.LookPath(b.program(program)); err != nil {
			return nil, fmt.Errorf("consul, consul-ecs and lictor must be in one directory: %w", err)
		}
	}
	return b, nil
}
