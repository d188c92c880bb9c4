package connect

import (
	"cmp"
	"context"
	"crypto/sha256"
	"errors"
	"fmt"
	"net"
	"net/http"
	"os/exec"
	"syscall"
	"time"

	"github.com/hashicorp/consul/api"

	"github.com/lictor/lictor/internal/cli/logins"
	"github.com/lictor/lictor/internal/lib/command"
	"github.com/lictor/lictor/internal/lib/logging"
	"github.com/lictor/lictor/internal/lib/textfile"
	"github.com/lictor/lictor/internal/lib/uilink"
	"github.com/lictor/lictor/internal/model/people"
)

func hashOf(secret string) string { return fmt.Sprintf("%x", sha256.Sum256([]byte(secret))) }

func isFromConnect(env *command.Env, secret string) bool {
	return secret != "" && env.Getenv(logins.ConnectedVariable) == hashOf(secret)
}

// tunnel is an open session to the API of a server.
type tunnel struct {
	*logins.Server
	*forwarder
	serverID string
}

// openTunnel opens a tunnel to a server. The plugin is in its own process group, so ctx has to end with the signals that would end
// this process.
func (o *options) openTunnel(ctx context.Context, env *command.Env) (*tunnel, error) {
	if _, err := exec.LookPath(plugin); err != nil {
		return nil, fmt.Errorf("%s is not in the PATH: install AWS's Session Manager plugin", plugin)
	}
	config, err := o.aws.Load(ctx, env)
	if err != nil {
		return nil, err
	}
	account, err := openAccount(ctx, env, config)
	if err != nil {
		return nil, err
	}
	return account.openTunnel(ctx, o)
}

func (a *account) openTunnel(ctx context.Context, o *options) (*tunnel, error) {
	servers, err := a.findServers(ctx, o)
	if err != nil {
		return nil, err
	}
	listener, err := o.listen()
	if err != nil {
		return nil, err
	}
	f, err := a.forward(ctx, servers, listener)
	if err != nil {
		return nil, err
	}
	server, err := serverAt(f.listener.Addr().String())
	if err != nil {
		f.close()
		return nil, err
	}
	task := f.first.task
	return &tunnel{Server: server, forwarder: f, serverID: cmp.Or(o.serverID, people.ServerID(task.ClusterArn, task.family.servers))}, nil
}

// listen opens o.port. It opens a free port if that is 0, or if it is in use and not required.
func (o *options) listen() (net.Listener, error) {
	if o.port == 0 {
		return listenLocal(0)
	}
	listener, err := listenAlone(o.port)
	switch {
	case err == nil:
		return listener, nil
	case o.portRequired:
		return nil, fmt.Errorf("%w; choose another local port with -port", err)
	}
	return listenLocal(0)
}

// listenAlone fails if another program accepts connections at the port. On macOS, listenLocal would succeed beside a listener on all
// addresses, such as a port that Docker publishes, and take its local clients.
func listenAlone(port int) (net.Listener, error) {
	address := localAddress(port)
	if conn, err := net.DialTimeout("tcp", address, time.Second); err == nil {
		_ = conn.Close()
		return nil, fmt.Errorf("listen tcp %s: %w", address, syscall.EADDRINUSE)
	}
	return listenLocal(port)
}

// serveUILink returns a link that logs one browser in. The tunnel itself adds no credentials.
func (t *tunnel) serveUILink(secret string) (address string, stop func(), err error) {
	return uilink.Serve(uilink.Config{
		UI: t.URL + "/ui/", Token: logging.Secret(secret), Closed: t.closed, Advice: "Run lictor connect again for a new link.",
	})
}

// ownToken returns the token that the user has put into the environment, or "".
func ownToken(env *command.Env) (string, error) {
	if file := env.Getenv(api.HTTPTokenFileEnvName); file != "" {
		if secret, err := textfile.ReadToken(file); err != nil || secret != "" {
			return secret, err
		}
	}
	if secret := env.Getenv(api.HTTPTokenEnvName); !isFromConnect(env, secret) {
		return secret, nil
	}
	return "", nil
}

// token returns the token for lictor connect. temporary is its login if that was made for this connection.
func (t *tunnel) token(ctx context.Context, env *command.Env, o *options) (secret string, temporary *logins.Login, err error) {
	if !o.management {
		stored := logins.NewStore(env.Getenv).Of(t.serverID)
		if stored != nil && time.Until(stored.ExpirationTime) > time.Hour && isCaller(ctx, t.account.config, stored) {
			if known, _ := t.Knows(ctx, stored); known { // the login below reports errors
				o.report(env, stored)
				return stored.SecretID, nil, nil
			}
		}
		obstacle := t.withoutLogins(ctx)
		if obstacle == "" {
			l, err := logIn(ctx, t.account.config, t.Server, t.serverID)
			if err != nil {
				return "", nil, fmt.Errorf("%w. In an emergency, use -management-token", err)
			}
			o.report(env, l)
			return l.SecretID, l, nil
		}
		fmt.Fprintf(env.Err, "Using the management token: %s.\n", obstacle)
	}
	if secret, err = t.account.managementToken(ctx, t.first.task); err != nil {
		return "", nil, fmt.Errorf("cannot read the management token: %w; set CONSUL_HTTP_TOKEN to use your own", err)
	}
	return secret, nil, nil
}

// report prints whose token a shell gets. The output of a command stays its own.
func (o *options) report(env *command.Env, l *logins.Login) {
	if o.shell {
		command.Fprintf(env.Err, "%s\n", loggedIn(l))
	}
}

// withoutLogins returns why nobody can log in to servers of the module servers, whose users have always got the management
// token. It returns "" if a login is required.
func (t *tunnel) withoutLogins(ctx context.Context) string {
	if t.first.task.family.controlPlane {
		return ""
	}
	err := t.Call(ctx, "/v1/acl/login-audience/"+people.Method, "", nil, new(any))
	switch response, _ := errors.AsType[api.StatusError](err); {
	case lacksMethod(err):
		return fmt.Sprintf("this cluster has no logins for people. To add them, run lictor setup with admins and server_id = %q", t.serverID)
	case response.Code >= http.StatusInternalServerError, err != nil && response.Code == 0:
		return "the server has no leader or does not respond, so nobody can log in"
	}
	return ""
}
