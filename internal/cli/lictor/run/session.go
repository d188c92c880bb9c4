package run

import (
	"cmp"
	"context"
	"crypto/tls"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"net/http"
	"sync"
	"syscall"

	"github.com/aws/aws-sdk-go-v2/aws"
	"github.com/hashicorp/consul/api"

	"github.com/lictor/lictor/internal/auth/awsiam"
	"github.com/lictor/lictor/internal/cli/apiconn"
	"github.com/lictor/lictor/internal/cli/proxyconn"
	"github.com/lictor/lictor/internal/lib/apiclient"
	"github.com/lictor/lictor/internal/lib/awsapi"
	"github.com/lictor/lictor/internal/lib/logging"
	"github.com/lictor/lictor/internal/mesh/builtinproxy"
	"github.com/lictor/lictor/internal/model/configentry"
	"github.com/lictor/lictor/internal/model/reason"
	"github.com/lictor/lictor/internal/model/tenancy"
	"github.com/lictor/lictor/internal/task/retry"
	"github.com/lictor/lictor/internal/task/serverlink"
	"github.com/lictor/lictor/internal/task/stopbudget"
	"github.com/lictor/lictor/internal/task/tasktoken"
)

// session is a login and the proxy that uses it.
type session struct {
	service   string
	upstreams []builtinproxy.Upstream
	log       *slog.Logger

	// logIn sets these fields.
	httpConfig func() *api.Config
	link       *serverlink.Link
	token      *tasktoken.IAM
	scope      tenancy.Scope

	// startProxy sets these fields.
	proxy *builtinproxy.Proxy
	stop  func() // ends the proxy and the renewal of the token, and waits for both
}

func (s *session) caller() configentry.Service {
	return configentry.Service{Name: s.service, Scope: s.scope}
}

// logIn gets the token. It retries until ctx ends, unless the login is denied.
func (s *session) logIn(ctx context.Context, servers settings, credentials aws.Config) error {
	requested, err := tenancy.Parse(servers.Partition, servers.Namespace)
	if err != nil {
		return err
	}
	config, err := servers.linkConfig(ctx, credentials)
	if err != nil {
		return err
	}
	s.httpConfig = config.HTTP
	if s.link, err = serverlink.Open(config); err != nil {
		return err
	}
	s.token = tasktoken.ForMachine(tasktoken.Machine{
		Link: s.link, Method: servers.Method, Scope: requested, Log: s.log,
		AWS: awsiam.BearerInput{Config: &credentials, ServerIDHeaderValue: servers.ServerID, IncludeEntity: true},
	})

	var token *api.ACLToken
	err = await(ctx, s.log, isFinalLoginError, func() error {
		if _, err := s.token.Replace(ctx, ""); err != nil {
			return err
		}
		return s.token.Call(ctx, func(client *api.Client) (err error) {
			token, _, err = client.ACL().TokenReadSelf(new(api.QueryOptions).WithContext(ctx))
			return err
		})
	})
	if err != nil {
		return explainLogin(err, servers)
	}
	s.scope, err = tenancy.Parse(requested.Partition, cmp.Or(servers.Namespace, token.Namespace))
	return err
}

func isFinalLoginError(err error) bool {
	class := retry.ClassOf(err)
	_, untrusted := errors.AsType[*tls.CertificateVerificationError](err)
	return class == retry.Refused || class == retry.Permanent || untrusted || errors.Is(err, http.ErrSchemeMismatch)
}

// explainLogin names the cause. It does not wrap the errors for which the general hints would advise a token or lictor connect.
func explainLogin(err error, servers settings) error {
	response, _ := errors.AsType[api.StatusError](err)
	switch {
	case retry.ClassOf(err) == retry.Refused:
		return fmt.Errorf("login denied: %s", awsapi.ErrorMessage(cmp.Or(response.Body, err.Error())))
	case errors.Is(err, serverlink.ErrUnresolved), errors.Is(err, serverlink.ErrUnreachable):
		return fmt.Errorf("cannot reach the servers at %s: %s. This machine needs the DNS of their VPC, a route into it, and the "+
			"task_security_group", servers.Addr, err.Error())
	}
	return fmt.Errorf("cannot log in at %s: %w", servers.Addr, err)
}

// startProxy starts the proxy and the renewal of the token, and waits until the ports are open. Both outlast ctx.
func (s *session) startProxy(ctx context.Context) error {
	for i := range s.upstreams {
		s.upstreams[i].Scope = s.scope
	}
	settings := builtinproxy.Settings{Service: s.service, Scope: s.scope, Upstreams: s.upstreams}
	config := proxyconn.Conn{Send: s.send, Settings: settings}.Config()
	config.Log = s.log

	serving := make(chan struct{})
	config.Serving = func() { close(serving) }
	streamErrors := make(chan error, 1)
	openStream := config.Agent
	config.Agent = func(ctx context.Context, csr string) (io.ReadCloser, error) {
		stream, err := openStream(ctx, csr)
		if err != nil {
			select {
			case streamErrors <- err:
			default: // only the start reads them
			}
		}
		return stream, err
	}
	s.proxy = builtinproxy.New(config)

	runCtx, cancel := context.WithCancel(context.WithoutCancel(ctx))
	var running sync.WaitGroup
	s.stop = func() {
		cancel()
		running.Wait()
	}
	ended := make(chan error, 1)
	running.Go(func() { ended <- s.proxy.Run(runCtx) })
	running.Go(func() { s.token.Renew(runCtx) })

	for {
		select {
		case <-serving:
			return nil
		case err := <-ended:
			if errors.Is(err, syscall.EADDRINUSE) {
				return fmt.Errorf("a port is in use: %w. Choose another one in -upstream", err)
			}
			return err
		case err := <-streamErrors: // the proxy logs and retries the others
			if reason.Is(err, reason.PermissionMissing) {
				return fmt.Errorf("the IAM role may log in, but not as the service %s: correct -service, or list the role for that "+
					"service in roles", s.caller())
			}
			if retry.ClassOf(err) == retry.Permanent {
				return fmt.Errorf("the servers reject the proxy: %w", err)
			}
		case <-ctx.Done():
			return errors.New("the servers have not sent the proxy's configuration and certificate within -timeout")
		}
	}
}

// send implements proxyconn.Conn.Send. The proxy closes all connections if its token is denied, so a request whose token was replaced
// meanwhile is sent again.
func (s *session) send(ctx context.Context, call apiconn.Call) (io.ReadCloser, error) {
	secret := s.token.Secret()
	body, err := s.sendWith(ctx, call, secret)
	if !reason.TokenUnknown(err) {
		return body, err
	}
	secret, loginErr := s.token.Replace(ctx, secret)
	if loginErr != nil {
		return nil, errors.Join(err, loginErr)
	}
	return s.sendWith(ctx, call, secret)
}

// sendWith does not use the link's API client, which cannot stream a response.
func (s *session) sendWith(ctx context.Context, call apiconn.Call, secret logging.Secret) (io.ReadCloser, error) {
	config := s.httpConfig()
	config.Token = secret.Reveal()
	config.Partition = s.scope.Partition
	config.Namespace = s.scope.Namespace
	config.HttpClient = &http.Client{Transport: s.link}
	if _, err := apiclient.Open(config); err != nil { // splits the address
		return nil, err
	}
	request, err := call.Request(ctx, config, false)
	if err != nil {
		return nil, err
	}

	response, err := config.HttpClient.Do(request)
	if err != nil {
		return nil, err
	}
	if response.StatusCode != http.StatusOK {
		defer response.Body.Close()
		return nil, apiclient.ReadError(response)
	}
	return response.Body, nil
}

// close lets open connections finish, and then logs out: the end of its token would make the proxy abort them.
func (s *session) close(ctx context.Context) {
	if s.stop != nil {
		s.stop()
	}
	if s.token == nil {
		return
	}
	if err := s.token.Close(ctx, stopbudget.Removal); err != nil {
		s.log.Error("failed to log out; the token stays valid until it expires or is deleted", logging.Err, err)
	}
}
