package dev

import (
	"cmp"
	"context"
	"errors"
	"flag"
	"io"
	"os"
	"os/signal"
	"strconv"
	"syscall"

	"golang.org/x/term"

	"github.com/lictor/lictor/internal/lib/command"
	"github.com/lictor/lictor/internal/lib/procgroup"
)

const commandDetails = `The demo is secured like a real mesh: the servers use mutual TLS and encrypted gossip, and deny whatever is
not allowed. web and api run the sidecar. shop runs a client agent, as in Consul's guide for ECS.

With -once or -tour, a tour first takes the tasks from start to stop, and prints a line for each step:

  definition  lictor task-definition adds the sidecar to an application.
  login       The tasks log in with their IAM roles, and the client agent joins the servers.
  mesh        web calls api through two proxies, while access rules and the root certificate change.
  shutdown    On SIGTERM, the tasks leave the mesh and log out.

A changed access rule (an intention) takes effect within a second. On a busy machine, the tour allows five
seconds and reports the delay.

With -task, your own system runs in place of the demo. Each task gets the sidecar, and its ports from
mesh/services.yaml. A task with a port becomes an ECS service, which starts after the services that it calls,
and whose stopped tasks are replaced. One without a port is a job: it starts last, and runs until it succeeds,
at most three times. Calls to host names need root on Linux.

The last line of the demo's output names the file try.txt, which has more things to try. For example, if you
kill a server, the others elect a leader, and the server restarts after ten seconds.`

// Command returns the lictor dev command. ecs returns the consul-ecs command.
func Command(ecs func() *command.Command) *command.Command {
	opts := Options{ECS: ecs}
	var tour, tourSet, meshSet bool
	return &command.Command{
		Name:  "dev",
		Short: "Try Lictor on this machine, without an AWS account",
		Long: `It starts Lictor's servers, a simulated AWS and three demo tasks, in which web and shop keep calling api. It
prints a link to the web UI, and commands with which you can break api, repair it, or deploy a bad revision.
You need neither network access nor root.`,
		Usual:   []string{"once", "task", "task-config", "mesh", "docker"},
		Details: commandDetails,
		Flags: func(fs *flag.FlagSet) {
			fs.BoolVar(&opts.Once, "once", false,
				"Run a tour that tests the mesh step by step, and exit. The exit code is 0 only if every step succeeded")
			fs.BoolFunc("tour",
				"Run the tour, and keep running. The web UI then shows the failures that the tour has "+
					"caused on purpose", func(text string) (err error) {
					tourSet = true
					if tour, err = strconv.ParseBool(text); err != nil {
						return errors.New("must be true or false")
					}
					return nil
				})
			fs.IntVar(&opts.Servers, "servers", 3, "The number of servers: 1, 3 or 5")
			fs.StringVar(&opts.Envoy, "envoy", "",
				"Run this Envoy executable in place of the built-in proxy. With \"auto\", use envoy from the PATH if it is installed")
			fs.BoolVar(&opts.Docker, "docker", false,
				"Use Docker (DOCKER_HOST) for -task, for \"aws ecs run-task\", and for two more demo services. Needs root on Linux")
			fs.BoolVar(&opts.Peer, "peer", false,
				"Also start a second Lictor cluster, connect the two as peers, and call a service there")
			fs.Func("task",
				"Run the task definition or the list of containers in this `file` in place of the demo. Its containers run as local "+
					"processes, unless you add -docker. Can be repeated", func(file string) error {
					opts.Tasks = append(opts.Tasks, TaskFile{Definition: file})
					return nil
				})
			fs.Func("task-config",
				"Read the lictor task-definition settings for the preceding -task from this `file`", func(file string) error {
					if len(opts.Tasks) == 0 {
						return errors.New("-task-config must follow a -task flag")
					}
					opts.Tasks[len(opts.Tasks)-1].Settings = file
					return nil
				})
			fs.Func("mesh",
				"With -task, run lictor apply on this `directory` before the tasks start. An empty name applies none "+
					"(default: mesh, if it exists)", func(dir string) error {
					opts.Mesh, meshSet = dir, true
					return nil
				})
			fs.StringVar(&opts.Dir, "dir", "", "Keep files, logs and data in this directory (default: a temporary directory)")
			fs.IntVar(&opts.HTTPPort, "http-port", 0,
				"The port of the HTTP API. Without this option it is 8500, or a free port if 8500 is in use")
			fs.IntVar(&opts.HTTPSPort, "https-port", 0,
				"The port of the HTTPS API. Without this option it is 8501, or a free port if 8501 is in use")
			fs.IntVar(&opts.DNSPort, "dns-port", 0, "The DNS port. Without this option it is 8600, or a free port if 8600 is in use")
		},
		Run: func(ctx context.Context, env *command.Env, args []string) error {
			if len(args) > 0 {
				return errors.New("Should have no non-flag arguments.")
			}
			if opts.NoTour = !tour && !opts.Once; opts.Once && tourSet && !tour {
				return errors.New("-once and -tour=false cannot be combined: -once exits after the tour.")
			}
			if len(opts.Tasks) > 0 && (opts.Once || opts.Peer) {
				return errors.New("-task replaces the tour, so it cannot be combined with -once or -peer")
			}
			if len(opts.Tasks) == 0 && opts.Mesh != "" {
				return errors.New("-mesh needs -task, since the demo has its own entries")
			}
			if info, err := os.Stat(defaultMesh); err == nil && info.IsDir() && len(opts.Tasks) > 0 && !meshSet {
				opts.Mesh = defaultMesh
			}
			ctx, stop := procgroup.Context(ctx)
			defer stop()
			broken := make(chan os.Signal, 1) // SIGPIPE would end the process immediately; now the write returns an error instead
			signal.Notify(broken, syscall.SIGPIPE)
			defer signal.Stop(broken)
			opts.Out = stopOnWriteError{env.Out, stop}
			_, isTerminal := terminal(env.RawOut())
			opts.Color = isTerminal && env.Getenv("NO_COLOR") == "" && env.Getenv("TERM") != "dumb"
			told, _ := strconv.Atoi(env.Getenv("COLUMNS"))
			opts.Width = func() int {
				columns, _ := terminal(env.RawOut())
				beside, _ := terminal(env.Err) // for lictor dev | tee FILE
				return cmp.Or(columns, beside, max(0, told), 80)
			}
			return Run(ctx, opts)
		},
	}
}

// stopOnWriteError is a writer that ends the run after a write error, since the reader of the output is gone.
type stopOnWriteError struct {
	io.Writer
	end func()
}

func (f stopOnWriteError) Write(text []byte) (int, error) {
	n, err := f.Writer.Write(text)
	if err != nil {
		f.end()
	}
	return n, err
}

// terminal reports whether out is a terminal, and its current number of columns; 0 if unknown.
func terminal(out any) (columns int, is bool) {
	file, ok := out.(*os.File)
	if !ok {
		return 0, false
	}
	columns, _, err := term.GetSize(int(file.Fd()))
	return columns, err == nil
}
