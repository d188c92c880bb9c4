package run

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"maps"
	"net/http"
	"slices"
	"strings"

	"github.com/hashicorp/consul/api"

	"github.com/lictor/lictor/internal/cli/apiconn"
	"github.com/lictor/lictor/internal/cli/logins"
	"github.com/lictor/lictor/internal/lib/command"
	"github.com/lictor/lictor/internal/lib/strict"
	"github.com/lictor/lictor/internal/model/configentry"
	"github.com/lictor/lictor/internal/model/people"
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
func (o *options) findPerson(ctx context.Context, env *command.Env) (*person, error) {
	if o.file != "" || o.settings.ServerID != "" || o.aws.Profile != "" || o.aws.Region != "" {
		return nil, command.UsageErrorf("-config, -server-id, -profile and -region are for the login of a machine. Calls through the " +
			"servers use your own login: pass these flags to lictor connect or lictor login")
	}
	p := &person{env: env, conn: o.settings.conn()}
	config, err := p.conn.ConfigWithin(ctx, env)
	if errors.Is(err, context.DeadlineExceeded) {
		return nil, errors.New("the servers have not responded within -timeout. They are unreachable, frozen or overloaded: run lictor doctor")
	}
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
func (p *person) explainDenial(ctx context.Context, err error) error {
	switch {
	case reason.Is(err, reason.TokenNotFound):
		return errLoginEnded
	case reason.Is(err, reason.PermissionMissing):
		if names := p.names(ctx); names != "" {
			return fmt.Errorf("your login may not call as %s, only as %s: correct -service, -namespace or -partition, or ask an admin "+
				"for the name in call_as", p.caller, names)
		}
		return fmt.Errorf("your login may not call as %s. To give you that name, an admin adds your IAM "+
			"role to call_as, in the module control-plane or for lictor setup; then log in again", p.caller)
	}
	return nil
}

// names returns those that call_as gives to the login, "" for none and after an error.
func (p *person) names(ctx context.Context) string {
	var token api.ACLToken
	_, _ = p.in(tenancy.Default).Raw(ctx, p.env, apiconn.Call{Method: http.MethodGet, Path: "/v1/acl/token/self"}, &token)
	var names []string
	for _, role := range token.Roles {
		if name, ok := people.CallNameOf(role.Name); ok {
			names = append(names, name.String())
		}
	}
	return strings.Join(names, " or ")
}

// checkRegistered returns a refusal if the catalog lacks a service, since a person should not have to wait for a typing error.
func (p *person) checkRegistered(ctx context.Context, s configentry.Service) error {
	var services map[string][]string
	if _, err := p.in(s.Scope).Raw(ctx, p.env, apiconn.Call{Method: http.MethodGet, Path: "/v1/catalog/services"}, &services); err != nil {
		return err
	}
	names := slices.Sorted(maps.Keys(services))
	if slices.ContainsFunc(names, func(name string) bool { return tenancy.SameName(name, s.Name) }) {
		return nil
	}
	return refusal{status: http.StatusForbidden, text: fmt.Sprintf("%s has no instance%s", s, strict.Suggest(s.Name, names...))}
}
