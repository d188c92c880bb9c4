// Package run is lictor run, with which a person, a machine or a CI job calls services as a service of its own.
package run

import (
	"cmp"
	"context"
	"flag"
	"fmt"
	"log/slog"
	"os"
	"os/exec"
	"os/signal"
	"strings"
	"syscall"
	"time"

	"github.com/coreos/go-systemd/v22/daemon"
	"github.com/hashicorp/consul/api"

	"github.com/lictor/lictor/internal/cli/awscreds"
	"github.com/lictor/lictor/internal/cli/proxyconn"
	"github.com/lictor/lictor/internal/lib/command"
	"github.com/lictor/lictor/internal/lib/logging"
	"github.com/lictor/lictor/internal/lib/procgroup"
	"github.com/lictor/lictor/internal/mesh/builtinproxy"
	"github.com/lictor/lictor/internal/model/configentry"
	"github.com/lictor/lictor/internal/model/tenancy"
)

type options struct {
	service   string
	upstreams command.ListFlag
	timeout   time.Duration
	logLevel  string
	relay     bool

	file     string
	settings settings // those of the flags
	aws      awscreds.Options
}

const details = `Inside lictor connect, or with -relay, the command uses your own login, which needs the name of -service in
call_as. The servers then relay the calls, and TLS stays between this machine and the tasks.

Otherwise it logs in with the machine's IAM role, and logs out at the end. The machine has to reach the
servers, and port 20000 of the tasks. Flags override the file, and the file overrides the variables. The
command then uses no other token, and PROGRAM does not get the role's.

PROGRAM starts once each upstream has an intention that allows the call, and a healthy instance that this
machine reaches. It gets the standard streams, and SIGTERM, SIGINT, SIGHUP and SIGQUIT. The exit code is that
of PROGRAM, 128 plus the number of the signal that ended it, or 1 if it was not started.

Without PROGRAM, an upstream that does not work yet is only a warning. A systemd unit can have Type=notify.`

// Command returns lictor run.
func Command() *command.Command {
	var o options
	return &command.Command{
		Name:  "run",
		Args:  "[--] [PROGRAM [ARGUMENT...]]",
		Short: "Call services from your laptop, a CI job or an EC2 instance",
		Long: `It opens a local port for each upstream, and runs PROGRAM. Without PROGRAM it runs until Ctrl-C or SIGTERM.
On a laptop, run it inside lictor connect. Elsewhere it logs in with the machine's IAM role.`,
		Usual:   []string{"service", "upstream", "relay", "config", "timeout", "profile"},
		Details: details,
		Flags:   o.register,
		Run:     o.run,
	}
}

func (o *options) register(fs *flag.FlagSet) {
	fs.StringVar(&o.service, "service", "",
		"Call as the service with this `name`. Your IAM role needs it in call_as, and that of a machine in roles")
	fs.Var(&o.upstreams, "upstream",
		"Open a local port for a service in the same namespace, as `name:[ip:]port`. The default ip is 127.0.0.1. Can be repeated")
	fs.BoolVar(&o.relay, "relay", false, "Call through the servers with the token of lictor login, as inside lictor connect")
	fs.StringVar(&o.file, "config", "",
		"Find the servers in this `file` of lictor task-definition -config (default: "+defaultFile+", unless an address is set)")
	fs.DurationVar(&o.timeout, "timeout", 30*time.Second, "Wait this `duration` for the servers and the upstreams")
	fs.StringVar(&o.logLevel, "log-level", "WARN", "The `level` of the log on standard error: TRACE, DEBUG, INFO, WARN or ERROR")
	o.settings.register(fs)
	o.aws.Register(fs)
}

// parseUpstreams returns the upstreams without their scope, which is known only after the login.
func (o *options) parseUpstreams() ([]builtinproxy.Upstream, error) {
	if len(o.upstreams) == 0 {
		return nil, command.UsageErrorf("at least one -upstream is required")
	}
	var all []builtinproxy.Upstream
	services := map[builtinproxy.Address]string{}
	for _, text := range o.upstreams {
		u, err := proxyconn.ParseUpstream(text, tenancy.Scope{})
		if err != nil {
			return nil, err
		}
		if other, taken := services[u.Bind]; taken {
			return nil, fmt.Errorf("-upstream: %s and %s both have the address %s", other, u.Service, u.Bind.Addr)
		}
		services[u.Bind] = u.Service
		all = append(all, u)
	}
	return all, nil
}

func (o *options) run(ctx context.Context, env *command.Env, args []string) error {
	if o.service == "" {
		return command.UsageErrorf("-service is required")
	}
	if o.timeout <= 0 {
		return fmt.Errorf("-timeout must be positive, not %v", o.timeout)
	}
	upstreams, err := o.parseUpstreams()
	if err != nil {
		return err
	}
	if len(args) > 0 {
		if _, err := exec.LookPath(args[0]); err != nil {
			return fmt.Errorf("cannot run the program: %w", err)
		}
	}
	log, _, _, err := logging.New(logging.Config{Level: o.logLevel, OneLine: true}, env.Err)
	if err != nil {
		return err
	}

	// No signal may end the process before the logout. That includes SIGPIPE, after the reader of the log has exited.
	signals := make(chan os.Signal, 1)
	signal.Notify(signals, procgroup.EndSignals()...)
	defer signal.Stop(signals)
	brokenPipes := make(chan os.Signal, 1)
	signal.Notify(brokenPipes, syscall.SIGPIPE)
	defer signal.Stop(brokenPipes)
	untilSignal, stop := procgroup.Context(ctx)
	defer stop()

	s := &session{caller: configentry.Service{Name: o.service}, upstreams: upstreams, log: log}
	defer s.close(ctx)
	err = o.start(untilSignal, env, s, len(args) > 0)
	interrupted := untilSignal.Err() != nil && ctx.Err() == nil
	switch {
	case interrupted && len(args) > 0:
		return exitCodeOf((<-signals).(syscall.Signal))
	case interrupted:
		return nil
	case err != nil:
		return err
	case len(args) > 0:
		go s.logDenial(untilSignal)
		return runProgram(ctx, env, args, signals)
	}
	return o.serve(untilSignal, env, s)
}

// start logs in, starts the proxy and waits for the upstreams. Without a program, one that does not work must not close the others.
func (o *options) start(ctx context.Context, env *command.Env, s *session, hasProgram bool) error {
	logIn, err := o.prepareLogin(ctx, env, s)
	if err != nil {
		return err
	}
	waitCtx, cancel := context.WithTimeout(ctx, o.timeout) // it begins after the prompt for an MFA code
	defer cancel()
	if err := logIn(waitCtx); err != nil {
		return err
	}
	if err := s.startProxy(waitCtx); err != nil {
		return err
	}
	err = s.awaitUpstreams(waitCtx)
	switch {
	case err == nil || ctx.Err() != nil:
		return err
	case hasProgram && isRefused(err):
		return fmt.Errorf("the program was not started: %w", err)
	case hasProgram:
		return fmt.Errorf("the program was not started, since calls would still fail after %v: %w", o.timeout, err)
	}
	s.log.Warn("calls fail for now; the ports stay open", logging.Err, err)
	return nil
}

// prepareLogin reads the settings and the credentials, and returns the part of the login that waits for the servers.
func (o *options) prepareLogin(ctx context.Context, env *command.Env, s *session) (logIn func(context.Context) error, err error) {
	if o.relays(env) {
		return func(ctx context.Context) (err error) {
			if s.person, err = o.findPerson(ctx, env); err == nil {
				s.caller = s.person.caller
			}
			return err
		}, nil
	}

	servers, err := o.findServers(env)
	if err != nil {
		return nil, err
	}
	noteIgnoredToken(env, s.log)
	o.aws.Region = cmp.Or(o.aws.Region, servers.Region)
	credentials, err := o.aws.Load(ctx, env)
	s.machine = &machine{log: s.log}
	return func(ctx context.Context) error {
		err := s.machine.logIn(ctx, servers, credentials)
		s.caller.Scope = s.machine.scope
		return err
	}, err
}

// serve reports that the ports are open, and waits for the end of ctx or of a person's login.
func (o *options) serve(ctx context.Context, env *command.Env, s *session) error {
	end := "SIGTERM"
	if s.person != nil {
		var ports []string
		for _, u := range s.upstreams {
			ports = append(ports, u.Service+" at "+u.Bind.Addr)
		}
		end = "Ctrl-C: " + strings.Join(ports, ", ")
	}
	command.Fprintf(env.Err, "Forwarding calls as %s until %s.\n", o.service, end)
	if _, err := daemon.SdNotify(false, daemon.SdNotifyReady); err != nil {
		return fmt.Errorf("failed to notify systemd: %w", err)
	}
	select {
	case err := <-s.denied:
		return err
	case <-ctx.Done():
		return nil
	}
}

func noteIgnoredToken(env *command.Env, log *slog.Logger) {
	for _, name := range []string{api.HTTPTokenEnvName, api.HTTPTokenFileEnvName} {
		if env.Getenv(name) != "" {
			log.Warn("ignoring a token in the environment: calls have the identity of the IAM role", "variable", name)
		}
	}
}
