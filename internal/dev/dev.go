// Package dev runs the complete system on one machine: a local AWS, a cluster of servers with ACLs in default deny, the
// setup of the two guides for ECS, and three ECS tasks. Two tasks have a sidecar: they log in, register, call each
// other through the mesh and leave. The third task has a client agent. Every step is a command that a user could type,
// in its own process.
package dev

import (
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"sync"
	"time"

	"github.com/lictor/lictor/internal/dev/agentproc"
	"github.com/lictor/lictor/internal/dev/awslocal"
	"github.com/lictor/lictor/internal/dev/awslocal/taskrun"
	"github.com/lictor/lictor/internal/lib/command"
	"github.com/lictor/lictor/internal/lib/logging"
	"github.com/lictor/lictor/internal/model/demo"
	"github.com/lictor/lictor/internal/model/servicesfile"
)

// Options configures lictor dev. The zero value runs all steps on the default ports and then keeps the system running.
type Options struct {
	Once      bool       // exit after the last step
	Servers   int        // number of servers: 1, 3 or 5; 0 is 3
	Envoy     string     // Envoy binary for the sidecars; empty is the built-in proxy, and auto is Envoy if it is in PATH
	Docker    bool       // run containers for two more services, and for tasks started by the user
	Dir       string     // directory for all files; empty is a temporary directory that is removed at the end
	HTTPPort  int        // 0 is 8500, or a free port if 8500 is in use
	HTTPSPort int        // 0 is 8501, or a free port if 8501 is in use
	DNSPort   int        // 0 is 8600, or a free port if 8600 is in use
	NoTour    bool       // start the tasks without the tour
	Peer      bool       // start a second cluster as a peer of the first
	Tasks     []TaskFile // run these instead of the tour and the demo's tasks
	Mesh      string     // the directory that lictor apply gets before Tasks start; may be empty
	Color     bool
	ECS       func() *command.Command // consul-ecs, for health checks in this process; nil starts a process for each
	Width     func() int              // returns the current number of columns of the terminal
	Out       io.Writer
}

// Names of the demo's objects. The demo uses a separate partition, so that users can run the commands of the guides in
// the default partition without changes.
const (
	demoPartition  = demo.Partition
	emptyPartition = "team-a"
	demoNamespace  = "team-1"
	account        = "123456789012"
	region         = "us-west-2"
	clusterName    = "lictor-dev"
	clusterARN     = "arn:aws:ecs:" + region + ":" + account + ":cluster/" + clusterName
	clientMethod   = "iam-ecs-client-token"
	serviceMethod  = "iam-ecs-service-token"
	crossNamespace = "cross-namespace-read"
)

// world has the state of a run.
type world struct {
	opts       Options
	dir        string
	datacenter string // "" is dc1
	report     *report
	tools      tools
	envoy      bool // the sidecars are Envoy, not the built-in proxy
	aws        *awslocal.Server
	rootsEnv   []string // from createRoots
	tasks      *taskrun.Runner
	containers *taskrun.Runner // of tasks with their own network; nil without Docker or isolated
	network    *taskrun.Network
	vpc        vpc
	pair       []*containerService // services that run in containers only
	services   []*service
	shop       *service // service whose task has a client agent
	deployer   deployer
	own        []*ownTask
	servers    []*node
	client     *agentproc.Process // the agent of the user's terminal; nil with Options.Once
	clientPort int
	peer       *peerCluster // nil without Options.Peer
	management logging.Secret
	gossipKey  logging.Secret
	link       string // logs a browser in to the web UI; empty with Options.Once

	sharedBin     string             // directory of shareEnvoy; may be empty
	servicesFile  *servicesfile.File // of Options.Mesh; nil without one
	isolated      bool               // containers runs processes, not images
	hasEnvoyImage bool               // the Docker engine has envoyImage

	// engineTimeout is the timeout for a Docker engine that is used only if it responds. Zero is 5 seconds.
	engineTimeout time.Duration

	fail        context.CancelCauseFunc // ends the run with an error
	running     sync.WaitGroup          // one for each server
	replacing   sync.WaitGroup          // one for each running containerService
	live        sync.WaitGroup          // the calls of the demo, watchFault and its deployment
	stopServers func()                  // nil before the servers have started
}

// Run starts the servers, runs the tour unless opts.NoTour is set, and starts the tasks. Then it keeps
// the system running until ctx ends, unless opts.Once is set. It returns an error if a step fails, and with opts.Once
// also if ctx or a server ends before the last step. All processes have ended when it returns.
func Run(ctx context.Context, opts Options) error {
	clearEnv()
	w := &world{opts: opts, report: &report{out: opts.Out, color: opts.Color, width: opts.Width, now: time.Now}}
	ctx, w.fail = context.WithCancelCause(ctx)
	defer w.fail(nil)
	remove, err := w.makeDir()
	if err != nil {
		return err
	}
	defer remove()
	if err := w.readOwnTasks(); err != nil {
		return err
	}
	defer w.close()
	if err := w.start(ctx); err != nil {
		return w.explain(ctx, err)
	}
	if opts.Once {
		return w.explain(ctx, w.tour(ctx))
	}
	partition := w.commandStep("partition "+demoPartition, "for the tasks", []string{"partition", "create", "-name", demoPartition})
	steps := []step{partition}
	if opts.Mesh != "" {
		steps = append(steps, step{"lictor apply " + opts.Mesh, w.applyMesh})
	}
	if err := w.report.do(ctx, steps...); err != nil {
		return w.explain(ctx, err)
	}
	closeLink, err := w.serveLink()
	if err != nil {
		return err
	}
	defer closeLink()
	w.report.section("Preparing your terminal")
	err = w.report.do(ctx,
		step{"a client agent for your terminal", w.startClient},
		step{"roles for lictor login", w.setUpPeople},
	)
	if err != nil {
		return w.explain(ctx, err)
	}
	if err := w.printAccess(); err != nil {
		return err
	}
	err = w.prepare(ctx)
	failed := err != nil && ctx.Err() == nil
	if failed {
		fmt.Fprintf(opts.Out, "\n%v\n\nThe servers keep running until Ctrl-C. Their address and token are in %s.\n",
			w.explain(ctx, err), w.file("env"))
	}
	<-ctx.Done()
	fmt.Fprintln(opts.Out, "\nStopping.")
	if failed {
		return errors.New("a step failed")
	}
	return nil
}

// prepare runs the tour unless opts.NoTour is set, starts the tasks for the user and prints what to try.
func (w *world) prepare(ctx context.Context) error {
	if len(w.own) > 0 {
		return w.runOwnTasks(ctx)
	}
	first := w.tour
	if w.opts.NoTour {
		first = w.createTasks
	}
	if err := first(ctx); err != nil {
		return err
	}
	if err := w.startTasks(ctx); err != nil {
		return err
	}
	return w.printInstructions()
}

// tour runs two tasks with sidecars and one with a client agent from start to end, and denied logins.
func (w *world) tour(ctx context.Context) error {
	began := time.Now()
	for _, part := range []func(context.Context) error{w.setUp, w.runTasks, w.runRefusedLogins, w.runContainers, w.runPeer} {
		if err := part(ctx); err != nil {
			return err
		}
	}
	_, err := fmt.Fprintf(w.opts.Out, "\n%d steps succeeded in %s.\n", w.report.steps, formatDuration(time.Since(began)))
	return err
}

// makeDir creates the directory for all files, and returns a function to remove a temporary directory.
func (w *world) makeDir() (remove func(), err error) {
	if w.opts.Dir != "" {
		w.dir, err = filepath.Abs(w.opts.Dir)
		if err == nil {
			err = os.MkdirAll(w.dir, 0o700)
		}
		if _, old := os.Stat(w.file("data-server-1")); err == nil && old == nil {
			err = fmt.Errorf("%s contains data from an earlier run: remove it, or choose another -dir", w.dir)
		}
		return func() {}, err
	}
	w.dir, err = os.MkdirTemp("", "lictor-dev-")
	return func() { _ = os.RemoveAll(w.dir) }, err
}

func (w *world) close() {
	w.fail(nil) // ends the calls, and services do not replace their tasks any more
	w.live.Wait()
	if w.peer != nil {
		w.peer.close()
	}
	if w.containers != nil {
		_ = w.containers.Close()
		w.replacing.Wait()
		w.vpc.close()
		_ = w.network.Close()
	}
	if w.tasks != nil {
		_ = w.tasks.Close()
	}
	_ = os.RemoveAll(w.sharedBin)
	if w.client != nil {
		end(w.client)
	}
	if w.stopServers != nil {
		w.stopServers()
	}
	if w.aws != nil {
		_ = w.aws.Close()
	}
}

// explain adds the last log lines of the first server to an error if they may help, and advice after a failed step. If
// ctx has ended, it returns the reason.
func (w *world) explain(ctx context.Context, err error) error {
	var failedStep *stepError
	inStep := errors.As(err, &failedStep)
	if cause := context.Cause(ctx); err != nil && cause != nil {
		if errors.Is(cause, context.Canceled) {
			return errors.New("interrupted before all steps had succeeded")
		}
		err = cause
	}
	var failed *commandError
	ofOwnTask := len(w.own) > 0 && w.tasks != nil && context.Cause(ctx) == nil
	if err != nil && len(w.servers) > 0 && !errors.As(err, &failed) && !ofOwnTask {
		if log, readErr := os.ReadFile(w.logOf(w.servers[0])); readErr == nil {
			err = fmt.Errorf("%w\nlast lines of the log of %s:\n%s", err, w.servers[0].name, log[max(0, len(log)-2048):])
		}
	}
	if inStep && !errors.Is(err, errMesh) {
		return fmt.Errorf("%w\n%s", err, w.advice())
	}
	return err
}

// advice returns where to start after a failed step.
func (w *world) advice() string {
	logs := "The logs of the servers and tasks are the *.log files under " + w.dir + "."
	if w.opts.Dir == "" {
		logs = "The logs of the servers and tasks are deleted on exit. To keep them, run lictor dev again with -dir DIR."
	}
	if len(w.opts.Tasks) > 0 {
		return logs + "\nIf one of your tasks failed, check its -task and -task-config files and the logs of its containers."
	}
	return logs + "\nIf the step fails again and the cause is not on this machine (a port in use, Docker, high load), " +
		"report it as a Lictor bug with those logs."
}

func (w *world) file(name string) string { return filepath.Join(w.dir, name) }
func (w *world) logOf(n *node) string    { return w.file(n.name + ".log") }
func (w *world) caFile() string          { return w.file("consul-https-ca-cert.pem") }
