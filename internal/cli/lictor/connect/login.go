package connect

import (
	"cmp"
	"context"
	"errors"
	"flag"
	"fmt"
	"net"
	"net/url"
	"time"

	"github.com/aws/aws-sdk-go-v2/aws"
	"github.com/hashicorp/consul/api"

	"github.com/lictor/lictor/internal/cli/apiconn"
	"github.com/lictor/lictor/internal/cli/logins"
	"github.com/lictor/lictor/internal/lib/command"
	"github.com/lictor/lictor/internal/lib/procgroup"
	"github.com/lictor/lictor/internal/model/people"
	"github.com/lictor/lictor/internal/task/stopbudget"
)

// loginOptions are the flags of lictor login and lictor logout.
type loginOptions struct {
	options
	conn       apiconn.Conn
	flags      *flag.FlagSet
	printToken bool
}

const whichCluster = `The command uses the servers at -http-addr or CONSUL_HTTP_ADDR. If neither is set, or if you give -cluster
or -name, it opens a tunnel to the servers as lictor connect does.`

// Login returns lictor login.
func Login() *command.Command {
	var o loginOptions
	return &command.Command{
		Name: "login", Short: "Log in with your AWS credentials, for 12 hours",
		Long: `You get an access token as a viewer, operator or admin, depending on your IAM role. The token is stored in a
file that only you can read. Later lictor and consul commands use it, unless you give them another token.`,
		Usual:   []string{"cluster", "profile", "region", "print-token"},
		Details: whichCluster,
		Flags: func(fs *flag.FlagSet) {
			o.register(fs)
			fs.BoolVar(&o.printToken, "print-token", false, "Print the token, and do not store it")
		},
		Run: o.login,
	}
}

// Logout returns lictor logout.
func Logout() *command.Command {
	var o loginOptions
	return &command.Command{
		Name: "logout", Short: "End the session that lictor login started",
		Long:    `It deletes your access token, both on the servers and on this machine.`,
		Usual:   []string{"cluster", "profile", "region"},
		Details: whichCluster,
		Flags:   o.register, Run: o.logout,
	}
}

func (o *loginOptions) register(fs *flag.FlagSet) {
	o.flags = fs
	o.conn.Address(fs)
	o.registerCluster(fs)
}

// target is the cluster of a login.
type target struct {
	*logins.Server
	serverID  string      // "" if unknown
	address   string      // see logins.Login
	aws       *aws.Config // nil unless a tunnel was opened
	connected bool        // the tunnel is that of a surrounding lictor connect
	close     func()
}

func (o *loginOptions) open(ctx context.Context, env *command.Env, args []string) (*target, error) {
	if err := command.NoArguments(args); err != nil {
		return nil, err
	}
	onECS := false
	o.flags.Visit(func(f *flag.Flag) { onECS = onECS || f.Name == "cluster" || f.Name == "name" })
	if onECS && o.conn.Addr != "" {
		return nil, command.UsageErrorf("-http-addr cannot be combined with -cluster or -name, which select a tunnel")
	}
	config, err := o.conn.AddressConfig(env)
	if err != nil {
		return nil, err
	}
	stored := logins.Lookup(env.Getenv, config)
	if onECS || o.conn.Addr == "" && env.Getenv(api.HTTPAddrEnvName) == "" && stored == nil {
		t, err := o.openTunnel(ctx, env)
		if err != nil {
			return nil, fmt.Errorf("%w. To reach the servers without a tunnel, set -http-addr", err)
		}
		return &target{Server: t.Server, serverID: t.serverID, aws: &t.account.config, close: t.close}, nil
	}
	named := logins.NamedID(env.Getenv, config)
	t := &target{serverID: cmp.Or(o.serverID, named), connected: named != "" && env.Getenv(logins.ConnectedVariable) != "", close: func() {}}
	if t.Server, err = logins.NewServer(*config); err != nil {
		return nil, err
	}
	if !t.connected {
		t.address = t.URL
	}
	// A local or numeric address may lead to another cluster tomorrow, which must not get a request signed for today's.
	if u, err := url.Parse(t.URL); t.serverID == "" && err == nil && u.Hostname() != "" && net.ParseIP(u.Hostname()) == nil {
		if t.serverID = u.Hostname(); stored != nil {
			t.serverID = stored.ServerID
		}
	}
	return t, nil
}

func (o *loginOptions) login(ctx context.Context, env *command.Env, args []string) error {
	ctx, stop := procgroup.Context(ctx)
	defer stop()
	t, err := o.open(ctx, env, args)
	if err != nil {
		return err
	}
	defer t.close()
	if t.serverID == "" {
		return fmt.Errorf("a login is bound to one cluster, and %s does not identify one. %s", t.URL, serverIDAdvice)
	}
	if t.aws == nil {
		o.aws.DefaultRegion = "us-east-1"
		config, err := o.aws.Load(ctx, env)
		if err != nil {
			return err
		}
		t.aws = &config
	}
	l, err := logIn(ctx, *t.aws, t.Server, t.serverID)
	if err != nil {
		return err
	}
	if o.printToken {
		command.Fprintf(env.Out, "%s\n", l.SecretID)
		return nil
	}
	store := logins.NewStore(env.Getenv)
	previous := store.Of(t.serverID)
	if l.Address = t.address; previous != nil {
		l.Address = cmp.Or(l.Address, previous.Address)
	}
	if err := store.Save(l); err != nil {
		return errors.Join(fmt.Errorf("cannot store the token: %w", err), logOut(ctx, env, t.Server, l.SecretID, warnUnsaved))
	}
	if previous != nil {
		if _, err := endLogin(ctx, env, t.Server, previous, warnUnsaved); err != nil {
			command.Fprintf(env.Err, "Warning: your previous token stays valid until it expires: %v\n", err)
		}
	}
	command.Fprintf(env.Out, "%s\nThe token is in %s.\n", loggedIn(l), store.File(l.ServerID))
	for _, name := range []string{api.HTTPTokenFileEnvName, api.HTTPTokenEnvName} {
		if env.Getenv(name) != "" {
			fmt.Fprintf(env.Err, "Warning: %s has precedence over this login. Run: unset %[1]s\n", name)
		}
	}
	return nil
}

func loggedIn(l *logins.Login) string {
	label, _, _ := people.ParseDescription(l.Description)
	return "Logged in: " + label + ", until " + l.ExpirationTime.Local().Format("Mon 15:04 MST") + "."
}

// endLogin deletes the token of l if the servers have it.
func endLogin(ctx context.Context, env *command.Env, server *logins.Server, l *logins.Login, unsaved reportUnsaved,
) (known bool, err error) {
	proofCtx, cancel := context.WithTimeout(ctx, stopbudget.Removal)
	defer cancel()
	known, err = server.Knows(proofCtx, l)
	if errors.Is(err, context.DeadlineExceeded) {
		return false, fmt.Errorf("the servers have not responded within %v: %w", stopbudget.Removal, err)
	}
	if err != nil || !known {
		return false, err
	}
	return true, logOut(ctx, env, server, l.SecretID, unsaved)
}

func (o *loginOptions) logout(ctx context.Context, env *command.Env, args []string) error {
	store, result := logins.NewStore(env.Getenv), "You are not logged in to this cluster."
	for _, name := range []string{api.HTTPTokenFileEnvName, api.HTTPTokenEnvName} {
		if value := env.Getenv(name); value != "" && !isFromConnect(env, value) {
			fmt.Fprintf(env.Err, "Note: this command ignores %s. To delete a token of lictor login -print-token, run consul logout.\n", name)
		}
	}
	if len(args) == 0 && env.Getenv(logins.ConnectedVariable) == "" && store.Find(func(*logins.Login) bool { return true }) == nil {
		fmt.Fprintln(env.Out, result)
		return nil
	}
	ctx, stop := procgroup.Context(ctx)
	defer stop()
	t, err := o.open(ctx, env, args)
	if err != nil {
		return err
	}
	defer t.close()
	l := store.Of(t.serverID)
	if t.serverID == "" {
		l = store.At(t.address)
	}
	if l != nil {
		if result, err = t.forget(ctx, env, store, l); err != nil {
			return err
		}
	}
	if secret := env.Getenv(api.HTTPTokenEnvName); t.connected && isFromConnect(env, secret) {
		if err := logOut(ctx, env, t.Server, secret, apiconn.FailUnsaved); err != nil {
			return fmt.Errorf("cannot delete the token of lictor connect: %w", err)
		}
		result = loggedOut
	}
	command.Fprintf(env.Out, "%s\n", result)
	return nil
}

const loggedOut = "Logged out."

// forget deletes a login at the servers and in the store, and returns a message about it.
func (t *target) forget(ctx context.Context, env *command.Env, store logins.Store, l *logins.Login) (string, error) {
	if time.Now().After(l.ExpirationTime) {
		return loggedOut, store.Remove(l)
	}
	known, err := endLogin(ctx, env, t.Server, l, apiconn.FailUnsaved)
	if err != nil {
		return "", fmt.Errorf("the token is still valid, so %s was kept: %w", store.File(l.ServerID), err)
	}
	if !known && t.address != "" && t.address != l.Address {
		return "", fmt.Errorf("the servers at %s do not have your token for %s, which may still be valid: log out through %s, "+
			"as you logged in. If that cluster no longer exists, delete %s",
			t.address, l.ServerID, cmp.Or(l.Address, "its tunnel or address"), store.File(l.ServerID))
	}
	if !known {
		return "Removed the token's file. These servers do not have the token: it had ended, or is of another cluster.", store.Remove(l)
	}
	return loggedOut, store.Remove(l)
}
