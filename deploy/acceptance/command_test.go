package acceptance

import (
	"context"
	"errors"
	"flag"
	"fmt"
	"io"
	"os"
	"os/exec"
	"os/signal"
	"slices"
	"strings"
	"syscall"
	"testing"
)

const (
	exitFailed = 1
	exitUsage  = 2
)

// sourceDir is the directory of this file.
var sourceDir = "."

// TestMain reaches AWS only with the arguments of the script run, which go test never passes first.
func TestMain(m *testing.M) {
	if len(os.Args) > 2 && os.Args[1] == "aws" {
		sourceDir = os.Args[2]
		os.Exit(command(os.Args[3:]))
	}
	runTests(m)
}

func command(args []string) int {
	a := &awsAccount{out: os.Stdout}
	fs := flag.NewFlagSet("deploy/acceptance/run", flag.ExitOnError)
	names := fs.String("checks", "", "run only these checks and groups, separated by commas: `NAMES` such as short (default: all)")
	list := fs.Bool("list", false, "list the checks with their time and cost, and do nothing else")
	leftover := fs.String("destroy", "", "remove what the run with the logs in `DIRECTORY` has left, and do nothing else")
	fs.BoolVar(&a.imitation, "local", false, "skip the checks that need tasks, for an imitation of AWS that starts none")
	fs.StringVar(&a.applied, "in", "", "check the example that is applied in `DIRECTORY`, and do not destroy it")
	_ = fs.Parse(args) // it exits after an error
	selected, err := selectChecks(*names)
	if fs.NArg() > 0 {
		err = fmt.Errorf("unexpected argument %q; -h lists the options", fs.Arg(0))
	}
	if _, missing := os.Stat(a.applied); a.applied != "" && missing != nil {
		err = fmt.Errorf("-in: %w", missing)
	}
	if a.applied != "" && *leftover != "" {
		err = errors.New("-in and -destroy cannot be combined: the test never destroys an example that you have applied")
	}
	if err != nil {
		return exitWith(exitUsage, err)
	}

	if a.applied != "" && *names == "" {
		selected = slices.DeleteFunc(selected, func(c *check) bool { return c.group.name == "servers" })
		fmt.Println("The group servers is left out, since it stops your servers. To run it, pass -checks servers.")
	}
	r := &runner{account: a, checks: selected, out: os.Stdout}
	switch {
	case *list:
		printList(os.Stdout, selected)
		fmt.Println(estimate(r.runnable()))
		return 0
	case *leftover != "":
		return destroyLeftover(a, *leftover)
	}
	fmt.Println(estimate(r.runnable()))
	return runInAccount(r, a)
}

func runInAccount(r *runner, a *awsAccount) int {
	if err := requireTools(a.imitation); err != nil {
		return exitWith(exitUsage, err)
	}
	ctx, cleanupCtx := watchSignals(os.Stdout)
	a.cleanupCtx = cleanupCtx
	if err := a.open(ctx); err != nil {
		return exitWith(exitUsage, err)
	}
	r.workDir = a.workDir
	r.where = fmt.Sprintf("AWS in %s, commit %s", a.config.Region, commit())
	if !r.run(ctx, cleanupCtx) {
		return exitFailed
	}
	return 0
}

func destroyLeftover(a *awsAccount, workDir string) int {
	ctx, _ := watchSignals(io.Discard)
	if err := a.reopen(ctx, workDir); err != nil {
		return exitWith(exitUsage, err)
	}
	if err := a.destroy(ctx); err != nil {
		return exitWith(exitFailed, err)
	}
	return 0
}

func exitWith(code int, err error) int {
	fmt.Fprintln(os.Stderr, err)
	return code
}

func requireTools(imitation bool) (err error) {
	tools := []string{"terraform", "aws", "lictor", "consul", "curl", "session-manager-plugin"}
	if imitation {
		tools = tools[:1]
	}
	for _, tool := range tools {
		if _, missing := exec.LookPath(tool); missing != nil {
			err = errors.Join(err, fmt.Errorf("%s is required, but is not in PATH", tool))
		}
	}
	return err
}

func commit() string {
	out, err := exec.Command("git", "-C", sourceDir, "describe", "--always", "--dirty").Output()
	if err != nil {
		return "unknown"
	}
	return strings.TrimSpace(string(out))
}

// watchSignals returns a context that ends with the first signal, and one that ends with a second Ctrl-C. A terminal that closes sends
// several signals, which must not end the cleanup.
func watchSignals(out io.Writer) (ctx, cleanupCtx context.Context) {
	signal.Notify(make(chan os.Signal, 1), syscall.SIGPIPE) // Ctrl-C also ends a tee that reads the output
	signals := make(chan os.Signal, 1)
	signal.Notify(signals, os.Interrupt, syscall.SIGTERM)
	if !signal.Ignored(syscall.SIGHUP) { // nohup ignores it
		signal.Notify(signals, syscall.SIGHUP)
	}

	cleanupCtx, abandon := context.WithCancel(context.Background())
	ctx, interrupt := context.WithCancel(cleanupCtx)
	go func() {
		defer abandon()
		<-signals
		fmt.Fprintln(out, "Interrupted. Terraform ends what it has begun, and then the cleanup takes some minutes. Another Ctrl-C abandons both.")
		interrupt()
		for received := range signals {
			if received == os.Interrupt {
				return
			}
		}
	}()
	return ctx, cleanupCtx
}

func printList(out io.Writer, checks []*check) {
	for i, c := range checks {
		if i == 0 || checks[i-1].group != c.group {
			fmt.Fprintf(out, "%s\n", c.group.name)
		}
		fmt.Fprintf(out, "  %-25s %s\n", c.name, c.assumption)
		if c.source != "" {
			fmt.Fprintf(out, "  %-25s assumed in %s\n", "", c.source)
		}
	}
	fmt.Fprintf(out, "without a check\n  %s\n\n", strings.Join(unchecked, "\n  "))
}
