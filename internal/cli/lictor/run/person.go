package run

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"

	"github.com/hashicorp/consul/api"

	"github.com/lictor/lictor/internal/cli/apiconn"
	"github.com/lictor/lictor/internal/cli/logins"
	"github.com/lictor/lictor/internal/lib/command"
	"github.com/lictor/lictor/internal/model/configentry"
	"github.com/lictor/lictor/internal/model/reason"
	"github.com/lictor/lictor/internal/model/tenancy"
)

// person is the login of a person, who calls through the servers. It has begun before the command, and outlasts it.
type person struct {
	env    *command.Env
	conn   apiconn.Conn
	caller configentry.Service
}

var errLoginEnded = errors.New("your login has expired or was ended: run lictor connect or lictor login again")

// relays reports whether calls go through the servers. The tunnel of lictor connect leads nowhere else.
func (o *options) relays(env *command.Env) bool {
	tunnel := env.Getenv(api.HTTPAddrEnvName)
	return o.relay || env.Getenv(logins.ConnectedVariable) != "" && o.file == "" && cmp.Or(o.settings.Addr, tunnel) == tunnel
}

// findPerson returns the login that the other commands would use.
func (o *options) findPerson(env *command.Env) (*person, error) {
	if o.file != "" || o.settings.ServerID != "" || o.aws.Profile != "" || o.aws.Region != "" {
		return nil, command.UsageErrorf("-config, -server-id, -profile and -region are for the login of a machine. Calls through the " +
			"servers use your own login: pass these flags to lictor connect or lictor login")
	}
	p := &person{env: env, conn: o.settings.conn()}
	config, err := p.conn.Config(env)
	if err != nil {
		return nil, err
	}
	if config.Token == "" {
		return nil, errors.New("-relay needs your login: run lictor login, or run this command inside lictor connect")
	}
	p.caller.Name = o.service
	p.caller.Scope, err = tenancy.Parse(config.Partition, config.Namespace)
	return p, err
}

// in returns the connection for requests in a scope.
func (p *person) in(scope tenancy.Scope) *apiconn.Conn {
	conn := p.conn
	conn.Partition, conn.Namespace = scope.Partition, scope.Namespace
	return &conn
}

// send implements proxyconn.Conn.Send.
func (p *person) send(ctx context.Context, call apiconn.Call) (io.ReadCloser, error) {
	return p.in(p.caller.Scope).Stream(ctx, p.env, call)
}

// explainDenial returns the cause if the servers have denied the person's token, otherwise nil. It does not wrap err, for which the
// general hints would advise another token.
func (p *person) explainDenial(err error) error {
	switch {
	case reason.Is(err, reason.TokenNotFound):
		return errLoginEnded
	case reason.Is(err, reason.PermissionMissing):
		return fmt.Errorf("your login may not call as %s. Check -service and -namespace. To give you that name, an admin adds your IAM "+
			"role to call_as, in the module control-plane or for lictor setup; then log in again", p.caller)
	}
	return nil
}
