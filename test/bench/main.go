// Command bench measures the CPU time and the private memory of a consul server under the requests of its clients. With
// -against it measures another build in alternating rounds, so that other load on the machine affects both; the same
// build on both sides shows the noise. It runs only on Linux, since it reads the resources of processes from /proc.
//
//	go run ./test/bench                          # builds consul and measures it
//	go run ./test/bench -against old/consul      # beside another build
//	go run ./test/bench -only login,self         # some lines
//	go run ./test/bench -plot cost.svg           # cost against size, at 1, 10 and 100 times the usual number
//	go run ./test/bench -only envoys             # requests through the mesh
//	go run ./test/bench -only sidecars           # what runs beside the application of a task
//	go run ./test/bench -only names              # DNS, beside unbound
//	go run ./test/bench -only tasks              # three servers with many tasks that have no client agent
//	go run ./test/bench -only peers              # services exported to another cluster
package main

import (
	"context"
	"flag"
	"fmt"
	"io"
	"os"
	"os/signal"
	"path/filepath"
	"slices"
	"strings"
	"syscall"
	"time"

	"github.com/lictor/lictor/internal/dev/awslocal"
	"github.com/lictor/lictor/test/support/cluster"
)

func main() {
	ctx, stop := signal.NotifyContext(context.Background(), os.Interrupt, syscall.SIGTERM)
	defer stop()
	if err := run(ctx, os.Args[1:], os.Stdout); err != nil {
		fmt.Fprintln(os.Stderr, "bench:", err)
		os.Exit(1)
	}
}

// Sizes of the measured state and load.
const (
	nodes       = 500
	services    = 5000
	names       = 500 // number of services, with ten instances each
	loaders     = 32
	readers     = 64
	watchers    = 2000
	wakes       = 5 // the result is the median
	readingTime = 3 * time.Second
)

// bench measures the lines of the table.
type bench struct {
	only    []string // names of lines; empty for all
	sides   []*side
	rounds  int
	proxies int
	aws     *awslocal.Server
}

func run(ctx context.Context, args []string, out io.Writer) error {
	flags := flag.NewFlagSet("bench", flag.ContinueOnError)
	binary := flags.String("binary", "", "`path` of the consul to measure; empty builds ours")
	against := flags.String("against", "", "`path` of another consul to measure beside it")
	profiles := flags.String("profiles", "", "`directory` for profiles of the server, which cost some of its time")
	only := flags.String("only", "", "`list` of lines of the table, or of strangers, names, envoys, sidecars, peers and tasks")
	plot := flags.String("plot", "", "SVG `file` for the cost against the size, instead of the table")
	envoy := flags.String("envoy", os.Getenv("LICTOR_TEST_ENVOY"), "`path` of an Envoy, for envoys and sidecars; empty measures tasks without it")
	other := flags.String("other", "", "`directory` with another consul-ecs and consul-dataplane, for sidecars")
	b := &bench{}
	flags.IntVar(&b.rounds, "rounds", 4, "`number` of rounds; a figure is the median")
	flags.IntVar(&b.proxies, "proxies", 1000, "`number` of proxies")
	many := tasks{}
	flags.IntVar(&many.tasks, "tasks", 100, "`number` of tasks, for tasks")
	flags.IntVar(&many.sessions, "sessions", 900, "`number` of further sessions, for tasks")
	flags.DurationVar(&many.idle, "idle", time.Minute, "`time` in which writes are counted, for tasks")
	if err := flags.Parse(args); err != nil {
		return err
	}
	dir, err := os.MkdirTemp("", "lictor-bench-")
	if err != nil {
		return err
	}
	defer os.RemoveAll(dir)
	if *profiles != "" {
		if err := os.MkdirAll(*profiles, 0o755); err != nil {
			return err
		}
	}
	if *binary == "" {
		*binary = filepath.Join(dir, "consul")
		if err := cluster.Build(*binary, "-s -w"); err != nil {
			return err
		}
	}
	fmt.Fprintf(out, "load of the machine: %s\n\n", machineLoad())
	if *plot != "" {
		return plotSizes(ctx, newSide(*binary, dir, *profiles), *plot, out)
	}
	if *only != "" {
		b.only = strings.Split(*only, ",")
	}
	special := map[string]func(context.Context, *process, *report) error{
		"strangers": measureStrangers, "names": answering{dir}.measure, "envoys": envoys{dir, *binary, *envoy}.measure,
		"sidecars": sidecars{dir, *binary, *envoy, *other}.measure, "peers": peers{dir, *binary}.measure, "tasks": nil,
	}
	if len(b.only) > 0 && !slices.ContainsFunc(b.only, func(name string) bool { _, ok := special[name]; return !ok }) {
		many.dir, many.consul = dir, *binary
		return measureSpecial(ctx, b.only, special, many, &report{out: out})
	}
	b.sides = []*side{newSide(*binary, filepath.Join(dir, "this"), *profiles)}
	if *against != "" {
		b.sides = append(b.sides, newSide(*against, filepath.Join(dir, "other"), ""))
	}
	return b.measure(ctx, out)
}

// measureSpecial measures what has its own table.
func measureSpecial(ctx context.Context, only []string, special map[string]func(context.Context, *process, *report) error, many tasks, r *report) error {
	fmt.Fprint(r.out, "| what | figure | target |\n| --- | --- | --- |\n")
	if i := slices.Index(only, "tasks"); i >= 0 { // tasks use their own servers
		if err := many.measure(ctx, r); err != nil {
			return err
		}
		if only = slices.Delete(only, i, i+1); len(only) == 0 {
			return nil
		}
	}
	s, err := startServer(many.dir, many.consul, "")
	if err != nil {
		return err
	}
	defer s.stop()
	if err := fill(ctx, s, 0, services); err != nil {
		return err
	}
	for _, name := range only {
		if err := special[name](ctx, s, r); err != nil {
			return fmt.Errorf("%s: %w", name, err)
		}
	}
	return nil
}

// measure measures the chosen lines in groups, and prints each group.
func (b *bench) measure(ctx context.Context, out io.Writer) (err error) {
	all := table(b.proxies)
	for _, name := range b.only {
		if !slices.ContainsFunc(all, func(l line) bool { return l.name == name }) {
			return fmt.Errorf("-only: the table has no line %q", name)
		}
	}
	if b.aws, err = startAWS(ctx); err != nil {
		return err
	}
	defer b.aws.Close()
	printHeader(out, b.sides)
	for _, g := range []struct {
		lines   []string
		measure func(context.Context) error
		server  bool // uses a server with services, which ends afterwards
	}{
		{[]string{"login", "self", "key", "keys", "write", "health"}, b.measureRequests, true},
		{[]string{"blocked", "watchers", "watchers-clients"}, b.measureWatchers, true},
		{[]string{"instances"}, b.measureInstances, false},
		{[]string{"proxies", "proxies-clients", "configured", "proxy"}, b.measureProxies, false},
		{[]string{"register", "memory", "log", "restart", "restarted"}, b.measureState, false},
		{[]string{"agent"}, b.measureAgent, true},
	} {
		if !slices.ContainsFunc(g.lines, b.chosen) {
			continue
		}
		measure := g.measure
		if g.server {
			measure = func(ctx context.Context) error { return b.withServers(ctx, g.lines[0], g.measure) }
		}
		if err := measure(ctx); err != nil {
			return fmt.Errorf("%s: %w", g.lines[0], err)
		}
		for _, l := range all {
			if slices.Contains(g.lines, l.name) && b.chosen(l.name) {
				printLine(out, l, b.sides)
			}
		}
	}
	return nil
}

func (b *bench) chosen(line string) bool { return len(b.only) == 0 || slices.Contains(b.only, line) }

// withServers calls measure while each side has a server with services.
func (b *bench) withServers(ctx context.Context, name string, measure func(context.Context) error) error {
	for _, s := range b.sides {
		p, err := s.start(name, "")
		if err != nil {
			return err
		}
		defer p.stop()
		if err := fill(ctx, p, 0, services); err != nil {
			return err
		}
		s.server = p
	}
	return measure(ctx)
}

// alternate calls step for each side in turn, in all rounds. Every second round has the reverse order.
func (b *bench) alternate(step func(i int, s *side) error) error {
	for round := range b.rounds {
		for i := range b.sides {
			if round%2 == 1 {
				i = len(b.sides) - 1 - i
			}
			if err := step(i, b.sides[i]); err != nil {
				return err
			}
		}
	}
	return nil
}

// report prints results as rows of a table.
type report struct{ out io.Writer }

func (r *report) row(what, target, format string, figures ...any) {
	fmt.Fprintf(r.out, "| %s | %s | %s |\n", what, fmt.Sprintf(format, figures...), target)
}

// median returns the one in the middle.
func median(all []time.Duration) time.Duration {
	sorted := slices.Sorted(slices.Values(all))
	return sorted[len(sorted)/2]
}

func milliseconds(d time.Duration) float64 { return float64(d.Microseconds()) / 1000 }
