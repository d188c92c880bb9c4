package dataplane

import (
	"context"
	"time"

	"github.com/hashicorp/consul/proto-public/pbacl"

	"github.com/lictor/lictor/internal/lib/errs"
	"github.com/lictor/lictor/internal/lib/logging"
	"github.com/lictor/lictor/internal/lib/textfile"
	"github.com/lictor/lictor/internal/task/serverlink"
	"github.com/lictor/lictor/internal/task/stopbudget"
	"github.com/lictor/lictor/internal/task/tasktoken"
)

const (
	callTimeout = 30 * time.Second // for a login or another unary call; a server may wait for replication before it answers
)

// grpcIssuer logs in and out over gRPC: a dataplane in a container of its own knows no HTTP address.
type grpcIssuer struct {
	config    Login
	dataplane *dataplane
	used      bool // the configured bearer token has been used, so an AWS one has to be signed again
}

// newToken returns the owner of the token in the configuration.
func (d *dataplane) newToken() *tasktoken.Owner {
	switch c := d.config.Consul.Credentials; c.Type {
	case static:
		return tasktoken.Static(c.Static.Token)
	case login:
		issuer := &grpcIssuer{config: c.Login, dataplane: d}
		token := tasktoken.New(issuer, d.log)
		token.Inherit(c.Login.SharedTokenPath)
		issuer.used = token.Secret() != "" // the bearer token will be outdated when a login is needed
		return token
	}
	return tasktoken.Static("")
}

// Login implements tasktoken.Issuer.
func (k *grpcIssuer) Login(ctx context.Context) (logging.Secret, error) {
	ctx, end := stopbudget.WithGrace(ctx)
	defer end()
	ctx, cancel := context.WithTimeout(ctx, callTimeout)
	defer cancel()
	bearer, err := k.bearer(ctx)
	if err != nil {
		return "", err
	}
	request := &pbacl.LoginRequest{
		AuthMethod:  k.config.AuthMethod,
		BearerToken: bearer.Reveal(),
		Meta:        tasktoken.LoginMeta(k.config.Meta, bearer),
		Namespace:   k.config.Namespace,
		Partition:   k.config.Partition,
		Datacenter:  k.config.Datacenter,
	}
	response := &pbacl.LoginResponse{}
	err = k.dataplane.servers.CallWithoutSession(ctx, serverlink.Call{Method: loginMethod, Request: request}, response)
	k.used = true // also without a response: the servers may have accepted it, and deny a replay
	if err == nil {
		k.dataplane.log.Info("logged in")
	}
	return logging.Secret(response.GetToken().GetSecretId()), err
}

// Logout implements tasktoken.Issuer.
func (k *grpcIssuer) Logout(ctx context.Context, token logging.Secret) error {
	call := serverlink.Call{Method: logoutMethod, Token: token, Request: &pbacl.LogoutRequest{Token: token.Reveal()}}
	err := k.dataplane.servers.CallWithoutSession(ctx, call, &pbacl.LogoutResponse{})
	if serverlink.IsRejected(err) {
		return nil // the token was deleted before
	}
	return err
}

// bearer returns the bearer token for a login. The first login uses the configured bearer token. Later logins sign an
// AWS request again, since a signature is valid for minutes only. All other bearer tokens are read again from the file,
// which may have been renewed.
func (k *grpcIssuer) bearer(ctx context.Context) (logging.Secret, error) {
	given := k.config.BearerToken
	if k.config.BearerTokenPath != "" {
		text, err := textfile.ReadToken(k.config.BearerTokenPath)
		if err != nil {
			return "", err
		}
		given = logging.Secret(text)
	}
	if !k.used {
		return given, nil
	}
	signed, err := k.dataplane.resign(ctx, given)
	if err != nil {
		if errs.KindOf(err) != errs.Invalid {
			k.dataplane.log.Warn("failed to sign a new AWS IAM login request; trying the original one, which may have expired", logging.Err, err)
		}
		return given, nil
	}
	return signed, nil
}
