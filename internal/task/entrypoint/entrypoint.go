// Package entrypoint runs the main process of a container as a child: an application, Envoy or the client agent.
package entrypoint

import (
	"context"
	"errors"
	"flag"
	"fmt"
	"log/slog"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"syscall"
	"time"

	"github.com/lictor/lictor/internal/lib/backoff"
	"github.com/lictor/lictor/internal/lib/command"
	"github.com/lictor/lictor/internal/lib/logging"
	"github.com/lictor/lictor/internal/lib/taskmeta"
	"github.com/lictor/lictor/internal/task/dataplane"
	"github.com/lictor/lictor/internal/task/logqueue"
	"github.com/lictor/lictor/internal/task/taskenv"
)

// entrypoint runs a child process and delays its termination after SIGTERM.
type entrypoint struct {
	log     *slog.Logger
	signals <-chan os.Signal
	child   *exec.Cmd
	// ready blocks until the child may be terminated and returns true. It returns false if the child must not be
	// terminated, or if ctx is done. Without it, SIGTERM is forwarded like other signals.
	ready func(ctx context.Context) bool
	// forwardMore forwards the second and later SIGTERMs to the child.
	forwardMore bool
	// childOnly leaves the other processes of the group to the child: a dataplane flushes its Envoy before it terminates it.
	childOnly bool
	// verify, if set, runs beside the child. After an error the child is terminated, and the exit code is 1.
	verify func(ctx context.Context) error
	// loopbackPorts are the ports at which the child gets the loopback address instead of the wildcard address.
	loopbackPorts []uint16
}

// Run runs a child that has its own process group, and forwards signals to it. The error has its exit code.
func Run(ctx context.Context, child *exec.Cmd, signals <-chan os.Signal, log *slog.Logger) error {
	e := &entrypoint{log: log, signals: signals, child: child, forwardMore: true, ready: func(context.Context) bool { return true }}
	return e.run(ctx)
}

// entrypointCommand returns a command whose arguments are the child's command. run sets the fields specific to an
// entrypoint.
func entrypointCommand(name, short string, flags func(*flag.FlagSet),
	run func(context.Context, *command.Env, *entrypoint) error) *command.Command {
	var level string
	return &command.Command{
		Name: name, Args: "command [argument...]", Short: short,
		Flags: func(fs *flag.FlagSet) {
			fs.StringVar(&level, "log-level", "INFO", "log `level`")
			if flags != nil {
				flags(fs)
			}
		},
		Run: func(ctx context.Context, env *command.Env, args []string) error {
			if len(args) == 0 {
				return errors.New("a command is required: pass the program to run and its arguments")
			}
			log, err := taskenv.NewLog(env, level)
			if err != nil {
				return err
			}
			child := exec.Command(args[0], args[1:]...)
			// Whether an application waits for its log is for the log driver to decide.
			child.Stdin, child.Stdout, child.Stderr = os.Stdin, logqueue.Unqueued(env.RawOut()), logqueue.Unqueued(env.Err)
			child.SysProcAttr = &syscall.SysProcAttr{Setpgid: true}
			return run(ctx, env, &entrypoint{log: logging.Named(log, "consul-ecs"), signals: env.Signals, child: child})
		},
	}
}

// AppCommand runs the application and delays SIGTERM, so that callers remove the instance before the end.
func AppCommand() *command.Command {
	var delay time.Duration
	var ports []uint16
	flags := func(fs *flag.FlagSet) {
		fs.DurationVar(&delay, "shutdown-delay", 0, "how long to keep the application running after SIGTERM")
		fs.Func("loopback-ports", "intercept the application's bind calls on these comma-separated `ports`, so that it listens on "+
			"127.0.0.1 instead of 0.0.0.0",
			func(list string) error {
				for text := range strings.SplitSeq(list, ",") {
					port, err := strconv.ParseUint(text, 10, 16)
					if err != nil || port == 0 {
						return fmt.Errorf("%q is not a port", text)
					}
					ports = append(ports, uint16(port))
				}
				return nil
			})
	}
	return entrypointCommand("app-entrypoint", "Run the application and delay its shutdown",
		flags, func(ctx context.Context, _ *command.Env, e *entrypoint) error {
			e.forwardMore, e.loopbackPorts = true, ports
			if len(ports) > 0 && delay <= 0 {
				return e.run(ctx)
			}
			e.ready = func(ctx context.Context) bool {
				if delay <= 0 {
					return false // as the published command: the first SIGTERM only starts the delay
				}
				e.log.Info(fmt.Sprintf("received sigterm. waiting %s before terminating application.", delay))
				return backoff.For(ctx, delay)
			}
			return e.run(ctx)
		})
}

// EnvoyCommand runs Envoy until all containers of the application have stopped. Containers that may stop after Envoy
// are not waited for: ECS would kill Envoy at the timeout.
func EnvoyCommand() *command.Command {
	return entrypointCommand("envoy-entrypoint", "Run Envoy until the application has stopped", nil,
		func(ctx context.Context, env *command.Env, e *entrypoint) error {
			if _, err := taskmeta.FromEnv(env.Getenv); err != nil {
				return err
			}
			if err := e.replaceMissingDataplane(); err != nil {
				return err
			}
			// The bootstrap is for all releases of Envoy, but releases before 1.28 do not support all its fields.
			const unknown = "--allow-unknown-static-fields"
			if filepath.Base(e.child.Path) == "envoy" && !slices.Contains(e.child.Args, unknown) {
				e.child.Args = append(e.child.Args, unknown)
			}
			admin := envoyAdmin(e.child.Args)
			if admin != "" {
				e.child.Stdout, e.child.Stderr = env.RawOut(), env.Err
				e.watchEnvoy(admin)
				const strategy = "--drain-strategy" // by default Envoy moves callers over 10 minutes
				if !slices.ContainsFunc(e.child.Args, func(arg string) bool { return strings.HasPrefix(arg, strategy) }) {
					e.child.Args = append(e.child.Args, strategy, "immediate")
				}
			}
			e.childOnly = filepath.Base(e.child.Path) == taskenv.DataplaneContainer || slices.Index(e.child.Args, "dataplane") == 1
			e.ready = func(ctx context.Context) bool {
				if taskenv.UntilApplicationStopped(ctx, env, e.log); ctx.Err() != nil {
					return false
				}
				e.log.Info("application container(s) have stopped, terminating envoy")
				if admin != "" {
					admin.Flush(ctx, e.child.Process.Pid, e.log)
				}
				return true
			}
			return e.run(ctx)
		})
}

// watchEnvoy ends the container if Envoy rejects its first configuration or its Wasm filter traps. The checks of the client agent
// and of ECS only connect to Envoy, and would pass.
func (e *entrypoint) watchEnvoy(admin dataplane.EnvoyAdmin) {
	traps := dataplane.NewTrapDetector(e.child.Stderr)
	e.child.Stderr = traps
	e.child.WaitDelay = time.Second // the child of a wrapper script may keep the log open
	e.verify = func(ctx context.Context) error {
		if err := admin.AwaitReady(ctx); err != nil {
			return err
		}
		return traps.Wait(ctx)
	}
}

// envoyAdmin returns the address of the admin API in the bootstrap file of an Envoy command, "" if it is unknown.
func envoyAdmin(args []string) dataplane.EnvoyAdmin {
	i := slices.IndexFunc(args, func(arg string) bool { return arg == "--config-path" || arg == "-c" }) + 1
	if filepath.Base(args[0]) != "envoy" || i == 0 || i == len(args) || slices.Contains(args, "--config-yaml") { // overrides the file
		return ""
	}
	return dataplane.ReadEnvoyAdmin(args[i])
}

// replaceMissingDataplane runs this program's dataplane with Envoy if the image has no consul-dataplane. The published
// Terraform modules run consul-dataplane in consul_dataplane_image, which can then be an Envoy image.
func (e *entrypoint) replaceMissingDataplane() error {
	if e.child.Args[0] != taskenv.DataplaneContainer || !errors.Is(e.child.Err, exec.ErrNotFound) {
		return nil
	}
	own, err := os.Executable()
	if err != nil {
		return err
	}
	e.child.Path, e.child.Err = own, nil
	e.child.Args = append([]string{own, "dataplane", "-envoy-executable-path", "envoy"}, e.child.Args[1:]...)
	return nil
}

// run waits for the child and returns the exit code, 255 after a signal unless the child is traced.
func (e *entrypoint) run(ctx context.Context) error {
	wait, err := e.start()
	if err != nil {
		e.log.Error("failed to start the process", logging.Err, err)
		return command.ExitCode(1)
	}
	running, ended := context.WithCancel(ctx)
	code := make(chan int, 1)
	go func() {
		code <- wait()
		ended()
	}()
	failed := make(chan error, 1)
	if e.verify != nil {
		go func() {
			if err := e.verify(running); err != nil && running.Err() == nil {
				failed <- err
				e.terminate()
			}
		}()
	}
	e.serve(running)
	if len(failed) > 0 {
		return <-failed
	}
	result := -1 // if ctx has ended first
	if len(code) > 0 {
		result = <-code
	}
	if result != 0 {
		return command.ExitCode(result & 0xff)
	}
	return nil
}

// start starts the child. wait returns its exit code, -1 after a signal unless it is traced.
func (e *entrypoint) start() (wait func() int, err error) {
	if len(e.loopbackPorts) > 0 {
		return startTraced(e.child, e.loopbackPorts, e.log)
	}
	return func() int {
		_ = e.child.Wait() // the result is in ProcessState
		return e.child.ProcessState.ExitCode()
	}, e.child.Start()
}

// serve forwards signals until the child has exited.
func (e *entrypoint) serve(ctx context.Context) {
	terminated := false
	terminate := make(chan struct{}, 1)
	for {
		select {
		case <-ctx.Done():
			return
		case <-terminate:
			e.terminate()
		case sig := <-e.signals:
			switch {
			case sig == syscall.SIGCHLD || sig == syscall.SIGURG:
			case sig != syscall.SIGTERM || e.ready == nil || terminated && e.forwardMore:
				_ = e.child.Process.Signal(sig) // fails if the child has exited
			case !terminated:
				terminated = true
				go func() {
					if e.ready(ctx) {
						terminate <- struct{}{}
					}
				}()
			}
		}
	}
}

// terminate sends SIGTERM to the child or its process group.
func (e *entrypoint) terminate() {
	target := -e.child.Process.Pid
	if e.childOnly {
		target = e.child.Process.Pid
	}
	_ = syscall.Kill(target, syscall.SIGTERM) // fails if the processes have exited
}
