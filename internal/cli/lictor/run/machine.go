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
	"time"

	"github.com/aws/aws-sdk-go-v2/aws"
	"github.com/hashicorp/consul/api"

	"github.com/lictor/lictor/internal/auth/awsiam"
	"github.com/lictor/lictor/internal/cli/apiconn"
	"github.com/lictor/lictor/internal/lib/apiclient"
	"github.com/lictor/lictor/internal/lib/awsapi"
	"github.com/lictor/lictor/internal/lib/logging"
	"github.com/lictor/lictor/internal/model/reason"
	"github.com/lictor/lictor/internal/model/tenancy"
	"github.com/lictor/lictor/internal/task/retry"
	"github.com/lictor/lictor/internal/task/serverlink"
	"github.com/lictor/lictor/internal/task/stopbudget"
	"github.com/lictor/lictor/internal/task/tasktoken"
)

// slowLogout is the time after which the log explains why the command has not ended.
const slowLogout = 2 * time.Second

// machine is the login of an IAM role that may be a service. It calls tasks directly.
type machine struct {
	log *slog.Logger

	// logIn sets these fields.
	httpConfig func() *api.Config
	link       *serverlink.Link
	token      *tasktoken.IAM
	scope      tenancy.Scope
}

// logIn gets the token. It retries until ctx ends, unless the login is denied.
func (m *machine) logIn(ctx context.Context, servers settings, credentials aws.Config) error {
	requested, err := tenancy.Parse(servers.Partition, servers.Namespace)
	if err != nil {
		return err
	}
	config, err := servers.linkConfig(ctx, credentials)
	if err != nil {
		return err
	}
	m.httpConfig = config.HTTP
	if m.link, err = serverlink.Open(config); err != nil {
		return err
	}
	m.token = tasktoken.ForMachine(tasktoken.Machine{
		Link: m.link, Method: servers.Method, Scope: requested, Log: m.log,
		AWS: awsiam.BearerInput{Config: &credentials, ServerIDHeaderValue: servers.ServerID, IncludeEntity: true},
	})

	var token *api.ACLToken
	err = await(ctx, m.log, isFinalLoginError, func() error {
		if _, err := m.token.Replace(ctx, ""); err != nil {
			return err
		}
		return m.token.Call(ctx, func(client *api.Client) (err error) {
			token, _, err = client.ACL().TokenReadSelf(new(api.QueryOptions).WithContext(ctx))
			return err
		})
	})
	if err != nil {
		return explainLogin(err, servers)
	}
	m.scope, err = tenancy.Parse(requested.Partition, cmp.Or(servers.Namespace, token.Namespace))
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
		return fmt.Errorf("login denied: a person runs this command inside lictor connect, or with -relay after lictor login. "+
			"For a machine: %s", awsapi.ErrorMessage(cmp.Or(response.Body, err.Error())))
	case errors.Is(err, serverlink.ErrUnresolved), errors.Is(err, serverlink.ErrUnreachable):
		return fmt.Errorf("cannot reach the servers at %s: %s. This machine needs the DNS of their VPC, a route into it, and the "+
			"task_security_group. On a laptop, run the command inside lictor connect", servers.Addr, err.Error())
	case errors.Is(err, serverlink.ErrNoResponse):
		return fmt.Errorf("the servers at %s accept connections, but have not responded within -timeout. They are frozen or "+
			"overloaded, or have no leader: run lictor doctor", servers.Addr)
	}
	return fmt.Errorf("cannot log in at %s: %w", servers.Addr, err)
}

// send implements proxyconn.Conn.Send. The proxy closes all connections if its token is denied, so a request whose token was replaced
// meanwhile is sent again.
func (m *machine) send(ctx context.Context, call apiconn.Call) (io.ReadCloser, error) {
	secret := m.token.Secret()
	body, err := m.sendWith(ctx, call, secret)
	if !reason.TokenUnknown(err) {
		return body, err
	}
	secret, loginErr := m.token.Replace(ctx, secret)
	if loginErr != nil {
		return nil, errors.Join(err, loginErr)
	}
	return m.sendWith(ctx, call, secret)
}

// sendWith does not use the link's API client, which cannot stream a response.
func (m *machine) sendWith(ctx context.Context, call apiconn.Call, secret logging.Secret) (io.ReadCloser, error) {
	config := m.httpConfig()
	config.Token = secret.Reveal()
	config.Partition = m.scope.Partition
	config.Namespace = m.scope.Namespace
	config.HttpClient = &http.Client{Transport: m.link}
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

// logOut ends the login, if there is one. It ignores -timeout, since it has to outlast an election.
func (m *machine) logOut(ctx context.Context) {
	if m.token == nil {
		return
	}
	notice := time.AfterFunc(slowLogout, func() { m.log.Warn("waiting for the servers to log out", "limit", stopbudget.Removal) })
	defer notice.Stop()
	if err := m.token.Close(ctx, stopbudget.Removal); err != nil {
		m.log.Error("failed to log out; the token stays valid until it expires or is deleted", logging.Err, err)
	}
}
