// Package connect is lictor login, lictor logout and lictor connect, which reaches servers on ECS through Session Manager.
package connect

import (
	"cmp"
	"context"
	"errors"
	"flag"
	"fmt"
	"os"
	"os/exec"
	"os/signal"
	"path/filepath"
	"strings"
	"syscall"

	"github.com/lictor/lictor/internal/cli/awscreds"
	"github.com/lictor/lictor/internal/cli/lictor"
	"github.com/lictor/lictor/internal/cli/logins"
	"github.com/lictor/lictor/internal/lib/command"
	"github.com/lictor/lictor/internal/lib/procgroup"
	"github.com/lictor/lictor/internal/lib/shellquote"
)

type options struct {
	aws               awscreds.Options
	cluster, name     string
	server, port      int
	portRequired      bool // no other port will do
	serverID          string
	management, shell bool
	ownStreams        bool // the command has the streams of this process
	flags             *flag.FlagSet
	removed           removedFlags
}

// registerCluster registers the flags that select credentials and servers.
func (o *options) registerCluster(fs *flag.FlagSet) {
	o.aws.Register(fs)
	fs.StringVar(&o.cluster, "cluster", "prod", "The `name` or ARN of the ECS cluster in which the Lictor servers run")
	fs.StringVar(&o.name, "name", "", "The `name` that you gave the servers in their Terraform module (default: consul-server or lictor)")
	fs.StringVar(&o.serverID, "server-id", "",
		"The server `ID` that the servers expect in a login (default: ECS-CLUSTER-ARN/NAME with a tunnel; otherwise "+
			"LICTOR_SERVER_ID, or the host name of the address)")
}

const connectDetails = `COMMAND gets these variables:

  CONSUL_HTTP_ADDR   the local address of the tunnel
  CONSUL_HTTP_TOKEN  your access token
  LICTOR_UI_URL      a link that logs one browser in to the web UI

If CONSUL_HTTP_TOKEN or CONSUL_HTTP_TOKEN_FILE is already set, the command keeps that token. Otherwise it
uses the token from lictor login, or logs in with your AWS credentials until COMMAND ends.

The servers need no open port. If a server fails or stops, the tunnel moves to another server. -profile
and -region also apply to the lictor and consul commands that you run inside.

To call a service through the tunnel, use lictor run as COMMAND.`

// Command returns lictor connect.
func Command() *command.Command { return newCommand(apiPort) }

func newCommand(defaultPort int) *command.Command {
	var o options
	return &command.Command{
		Name:  "connect",
		Args:  "[COMMAND [ARGUMENT...]]",
		Short: "Reach the Lictor servers and their web UI from your laptop",
		Long: `It opens a tunnel through AWS Session Manager, logs you in, and runs COMMAND or your shell. There,
lictor and consul commands work without further settings. You need AWS's session-manager-plugin in your
PATH.`,
		Usual:   []string{"cluster", "profile", "region"},
		Details: connectDetails,
		Flags: func(fs *flag.FlagSet) {
			o.flags = fs
			o.registerCluster(fs)
			fs.BoolVar(&o.management, "management-token", false,
				"For emergencies: do not log in, but read the token with all permissions from Secrets Manager")
			fs.IntVar(&o.server, "server", 0,
				"With the Terraform module \"servers\", connect to the server with this `number`, such as 2 for consul-server-2 "+
					"(default: any server that works)")
			fs.IntVar(&o.port, "port", defaultPort,
				"The local `port` for the servers' API and web UI. Without this flag, a free port replaces the default if that is in use")
			o.removed.register(fs)
		},
		Run: o.run,
	}
}

func (o *options) run(ctx context.Context, env *command.Env, args []string) error {
	if o.isSet("service") || o.isSet("service-port") {
		return o.replacementError(args)
	}
	o.portRequired = o.isSet("port")
	o.shell = len(args) == 0
	o.ownStreams = env.In == os.Stdin // the search for an MFA code may replace env.In
	secret, err := ownToken(env)
	if err != nil && !o.management {
		return err
	}
	commandCtx := ctx // the command handles signals itself
	ctx, stop := procgroup.Context(ctx)
	defer stop()
	t, err := o.openTunnel(ctx, env)
	if err != nil {
		return err
	}
	defer t.close()
	variables := []string{"CONSUL_HTTP_SSL=false", "CONSUL_HTTP_ADDR=" + t.URL, logins.ServerIDVariable + "=" + t.serverID}
	variables = append(variables, o.aws.Variables()...)
	if secret != "" && !o.management {
		variables = append(variables, logins.ConnectedVariable+"=own")
	} else {
		var temporary *logins.Login
		if secret, temporary, err = t.token(ctx, env, o); err != nil {
			return err
		}
		if temporary != nil {
			defer func() {
				if _, err := endLogin(context.WithoutCancel(ctx), env, t.Server, temporary, warnUnsaved); err != nil {
					command.Fprintf(env.Err, "Warning: the token of this connection stays valid until it expires: %v\n", err)
				}
			}()
		}
		variables = append(variables, "CONSUL_HTTP_TOKEN="+secret, "CONSUL_HTTP_TOKEN_FILE=", logins.ConnectedVariable+"="+hashOf(secret))
	}
	link, closeLink, err := t.serveUILink(secret)
	if err != nil {
		return err
	}
	defer closeLink()
	if o.shell {
		args = []string{cmp.Or(env.Getenv("SHELL"), "sh")}
		if o.port != 0 && portOf(t.listener) != o.port {
			fmt.Fprintf(env.Err, "Port %d is in use, so this tunnel is at %s.\n", o.port, t.URL)
		}
		fmt.Fprintf(env.Err, "Open the web UI with %s\nExit the shell to disconnect.\n", link)
	}
	if ctx.Err() != nil {
		return context.Cause(ctx)
	}
	variables = append(variables, "LICTOR_UI_URL="+link, lictor.ConnectVariable+"="+o.commandPrefix(args[0]))
	return o.runCommand(commandCtx, env, args, variables)
}

// commandPrefix returns the value of lictor.ConnectVariable for a program. Another program than lictor can be a shell, in which the
// tunnel stays open.
func (o *options) commandPrefix(program string) string {
	if strings.TrimSuffix(filepath.Base(program), ".exe") != "lictor" {
		return ""
	}
	return shellquote.Command(append([]string{"lictor", "connect"}, lictor.FlagWords(o.flags)...)...)
}

// isSet reports whether the command line has a flag.
func (o *options) isSet(name string) (set bool) {
	o.flags.Visit(func(f *flag.Flag) { set = set || f.Name == name })
	return set
}

// runCommand passes SIGTERM and SIGHUP on to the command, which gets Ctrl-C from the terminal. The sessions end after it.
func (o *options) runCommand(ctx context.Context, env *command.Env, args, variables []string) error {
	signals := make(chan os.Signal, 1)
	signal.Notify(signals, syscall.SIGTERM)
	if !signal.Ignored(syscall.SIGHUP) { // nohup ignores it
		signal.Notify(signals, syscall.SIGHUP)
	}
	defer signal.Stop(signals)
	cmd := exec.CommandContext(ctx, args[0], args[1:]...)
	cmd.Env, cmd.Stdin, cmd.Stdout, cmd.Stderr = append(os.Environ(), variables...), env.In, env.Out, env.Err
	if o.ownStreams { // a shell needs the terminal itself
		cmd.Stdout, cmd.Stderr = os.Stdout, os.Stderr
	}
	err := procgroup.Forward(cmd, signals, func(received os.Signal) os.Signal {
		if o.shell { // an interactive shell ignores SIGTERM
			return syscall.SIGHUP
		}
		return received
	})
	if exit, ok := errors.AsType[*exec.ExitError](err); ok {
		return command.ExitCode(max(1, exit.ExitCode()))
	}
	return err
}
