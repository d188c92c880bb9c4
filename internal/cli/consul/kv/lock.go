package kv

import (
	"cmp"
	"context"
	"errors"
	"flag"
	"fmt"
	"os"
	"os/exec"
	"strings"
	"sync/atomic"
	"time"

	"github.com/hashicorp/consul/api"

	"github.com/lictor/lictor/internal/cli/apiconn"
	"github.com/lictor/lictor/internal/lib/command"
	"github.com/lictor/lictor/internal/lib/procgroup"
)

const (
	exitChildFailed  command.ExitCode = 2           // with -child-exit-code
	monitorRetryTime                  = time.Second // interval for checking the lock after an error
	childStop                         = 5 * time.Second
)

// lockFlags has the flags of consul lock.
type lockFlags struct {
	apiconn.Base
	holders            int
	name               string
	timeout            time.Duration
	try                time.Duration
	retries            int
	childExit          bool
	passStdin, inShell bool
	verbose            bool
}

func (f *lockFlags) register(fs *flag.FlagSet) {
	f.Server(fs)
	f.Tenancy(fs)
	fs.IntVar(&f.holders, "n", 1, "maximum `number` of concurrent lock holders; all holders must use the same value")
	fs.StringVar(&f.name, "name", "", "`name` of the session (default: derived from the command)")
	fs.DurationVar(&f.timeout, "timeout", 0, "`time` to wait for the lock; 0 waits forever")
	fs.DurationVar(&f.try, "try", 0, "deprecated alias for -timeout")
	fs.IntVar(&f.retries, "monitor-retry", 3,
		"`number` of times to retry a failed check of the lock, such as during a leader election, before treating it as lost")
	fs.BoolVar(&f.childExit, "child-exit-code", false, "exit with 2 if the command fails or cannot be started")
	fs.BoolVar(&f.passStdin, "pass-stdin", false, "pass standard input to the command")
	fs.BoolVar(&f.inShell, "shell", true, "run the command in a shell")
	fs.BoolVar(&f.verbose, "verbose", false, "print progress messages")
}

func lock() *command.Command {
	f := &lockFlags{}
	return &command.Command{
		Name: "lock", Args: "PREFIX COMMAND...", Short: "Run a command while holding a lock",
		Long: "The lock is the key PREFIX/.lock. If the lock is lost or consul lock is interrupted, the command is terminated with all " +
			"its child processes. The lock is released when the command exits, even if it leaves background processes running. " +
			"The command gets CONSUL_LOCK_HELD=true in its environment.",
		Flags: f.register,
		Run: func(ctx context.Context, env *command.Env, args []string) error {
			switch {
			case len(args) < 2:
				return command.Errorf("Key prefix and child command must be specified")
			case f.holders <= 0:
				return command.Errorf("Lock holder limit must be positive: -n is %d", f.holders)
			case f.timeout < 0 || f.try < 0:
				return command.Errorf("-timeout and -try cannot be negative")
			}
			f.timeout = cmp.Or(f.timeout, f.try)
			f.Wait = max(f.timeout, apiconn.MaxWait) // one blocking query may wait until the timeout

			// Only the release may be unsaved. The slot of a semaphore is an ordinary write: if a recovery lost it while the command
			// runs, there would be a holder too many.
			var releasing atomic.Bool
			f.OnUnsaved = func(text string) bool {
				if !releasing.Load() {
					env.Note("The command was not run, and its session expires. Try again once the servers can save writes.")
					return false
				}
				apiconn.FailUnsaved(env, text)
				return true
			}
			client, err := f.Open(env)
			if err != nil {
				return err
			}
			l, err := f.make(client, strings.TrimSuffix(strings.TrimPrefix(args[0], "/"), "/"), args[1:])
			if err != nil {
				return command.Errorf("Lock setup failed: %w", err)
			}
			unlock := l.unlock
			l.unlock = func() error {
				releasing.Store(true)
				return unlock()
			}

			ctx, stop := procgroup.Context(ctx)
			defer stop()
			return f.hold(ctx, env, l, args[1:])
		},
	}
}

// heldLock is a lock or a semaphore.
type heldLock struct {
	lock            func(stop <-chan struct{}) (lost <-chan struct{}, err error)
	unlock, destroy func() error
	inUse           error // error of destroy if the lock has other holders
}

func (f *lockFlags) make(client *api.Client, prefix string, command []string) (heldLock, error) {
	name := cmp.Or(f.name, fmt.Sprintf("Consul lock for '%s' at '%s'", strings.Join(command, " "), prefix))
	if f.holders == 1 {
		l, err := client.LockOpts(&api.LockOptions{
			Key: prefix + "/.lock", SessionName: name, MonitorRetries: f.retries, MonitorRetryTime: monitorRetryTime,
			LockTryOnce: f.timeout > 0, LockWaitTime: f.timeout,
		})
		if err != nil {
			return heldLock{}, err
		}
		return heldLock{l.Lock, l.Unlock, l.Destroy, api.ErrLockInUse}, nil
	}
	s, err := client.SemaphoreOpts(&api.SemaphoreOptions{
		Prefix: prefix, Limit: f.holders, SessionName: name, MonitorRetries: f.retries, MonitorRetryTime: monitorRetryTime,
		SemaphoreTryOnce: f.timeout > 0, SemaphoreWaitTime: f.timeout,
	})
	if err != nil {
		return heldLock{}, err
	}
	return heldLock{s.Acquire, s.Release, s.Destroy, api.ErrSemaphoreInUse}, nil
}

// hold acquires the lock, runs the command and releases the lock.
func (f *lockFlags) hold(ctx context.Context, env *command.Env, l heldLock, argv []string) error {
	f.logf(env, "Attempting lock acquisition")
	lost, err := l.lock(ctx.Done())
	switch {
	case err != nil:
		return command.Errorf("Lock acquisition failed: %w", err)
	case lost == nil && ctx.Err() != nil:
		return command.Errorf("Interrupted while waiting for the lock; the command was not run")
	case lost == nil:
		return command.Errorf("Lock acquisition timed out")
	}
	failed := f.runChild(ctx, env, argv, lost)
	if failed != nil {
		command.Fprintf(env.Err, "Error running handler: %v\n", failed)
	}
	if err := l.unlock(); err != nil {
		return command.Errorf("Lock release failed: %w", err)
	}
	f.logf(env, "Lock released")
	if err := l.destroy(); err != nil && !errors.Is(err, l.inUse) {
		return command.Errorf("The lock was released, but its key could not be deleted: %w", err)
	}
	switch {
	case errors.Is(failed, errLockLost):
		return command.ExitCode(command.ExitFailure)
	case f.childExit && failed != nil:
		return exitChildFailed
	}
	return nil
}

var errLockLost = errors.New("the lock was lost")

// runChild runs the command until it exits, the lock is lost or ctx ends. Then it stops all processes of the command.
func (f *lockFlags) runChild(ctx context.Context, env *command.Env, command []string, lost <-chan struct{}) error {
	ctx, cancel := context.WithCancelCause(ctx)
	defer cancel(nil)
	go func() {
		select {
		case <-lost:
			cancel(errLockLost)
		case <-ctx.Done():
		}
	}()
	cmd := exec.CommandContext(ctx, command[0], command[1:]...)
	if f.inShell {
		cmd = exec.CommandContext(ctx, cmp.Or(env.Getenv("SHELL"), "/bin/sh"), "-c", strings.Join(command, " "))
	}
	cmd.Env = append(os.Environ(), "CONSUL_LOCK_HELD=true")
	cmd.Stdout, cmd.Stderr = env.RawOut(), env.Err
	if f.passStdin {
		cmd.Stdin = env.In
	}
	f.logf(env, "Starting handler '%s'", strings.Join(command, " "))
	err := procgroup.Run(ctx, cmd, childStop)
	if errors.Is(context.Cause(ctx), errLockLost) {
		return errLockLost
	}
	return err
}

func (f *lockFlags) logf(env *command.Env, format string, args ...any) {
	if f.verbose {
		command.Fprintf(env.Out, format+"\n", args...)
	}
}
