package dataplane

import (
	"context"
	"errors"
	"time"

	"github.com/hashicorp/consul/proto-public/pbacl"

	"github.com/lictor/lictor/internal/lib/errs"
	"github.com/lictor/lictor/internal/lib/logging"
	"github.com/lictor/lictor/internal/lib/textfile"
	"github.com/lictor/lictor/internal/task/tasktoken"
)

const (
	callTimeout   = 30 * time.Second // for a login or another unary call; a server may wait for replication before it answers
	logoutTimeout = 5 * time.Second  // for a logout
)

// grpcIssuer logs in and out over gRPC: a dataplane in a container of its own knows no HTTP address.
type grpcIssuer struct {
	config  Login
	servers *servers
	used    bool // the configured bearer token has been used, so an AWS one has to be signed again
}

// newToken returns the owner of the token in the configuration.
func newToken(s *servers) *tasktoken.Owner {
	switch c := s.config.Consul.Credentials; c.Type {
	case static:
		return tasktoken.Static(c.Static.Token)
	case login:
		issuer := &grpcIssuer{config: c.Login, servers: s}
		token := tasktoken.New(issuer, s.log)
		token.Inherit(c.Login.SharedTokenPath)
		issuer.used = token.Secret() != "" // the bearer token will be outdated when a login is needed
		return token
	}
	return tasktoken.Static("")
}

// Login implements tasktoken.Issuer.
func (k *grpcIssuer) Login(ctx context.Context) (logging.Secret, error) {
	ctx, cancel := context.WithTimeout(ctx, callTimeout)
	defer cancel()
	bearer, err := k.bearer(ctx)
	if err != nil {
		return "", err
	}
	c, response := k.config, &pbacl.LoginResponse{}
	err = k.servers.callLatest(ctx, loginMethod, "", &pbacl.LoginRequest{
		AuthMethod: c.AuthMethod, BearerToken: bearer.Reveal(), Meta: tasktoken.LoginMeta(c.Meta, bearer),
		Namespace: c.Namespace, Partition: c.Partition, Datacenter: c.Datacenter,
	}, response)
	k.used = true // also without a response: the servers may have accepted it, and deny a replay
	if err == nil {
		k.servers.log.Info("logged in")
	}
	return logging.Secret(response.GetToken().GetSecretId()), err
}

// Logout implements tasktoken.Issuer.
func (k *grpcIssuer) Logout(ctx context.Context, token logging.Secret) error {
	err := k.servers.callLatest(ctx, logoutMethod, token, &pbacl.LogoutRequest{Token: token.Reveal()}, &pbacl.LogoutResponse{})
	if isRejected(err) {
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
	signed, err := k.servers.resign(ctx, given)
	if err != nil {
		if errs.KindOf(err) != errs.Invalid {
			k.servers.log.Warn("failed to sign a new AWS IAM login request; trying the original one, which may have expired", logging.Err, err)
		}
		return given, nil
	}
	return signed, nil
}

// isRejected reports whether a server has rejected the request itself, so that a retry with another server is useless.
func isRejected(err error) bool {
	if err == nil || errors.Is(err, context.Canceled) {
		return false
	}
	switch errs.KindOf(err) {
	case errs.Denied, errs.Unauthorized, errs.Invalid, errs.NotFound:
		return true
	}
	return false
}
