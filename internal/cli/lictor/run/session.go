package run

import (
	"context"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"sync"
	"syscall"

	"github.com/lictor/lictor/internal/cli/proxyconn"
	"github.com/lictor/lictor/internal/lib/logging"
	"github.com/lictor/lictor/internal/mesh/builtinproxy"
	"github.com/lictor/lictor/internal/model/configentry"
	"github.com/lictor/lictor/internal/model/reason"
	"github.com/lictor/lictor/internal/task/retry"
)

// session is a login and the proxy that uses it.
type session struct {
	caller    configentry.Service // has its scope after the login
	upstreams []builtinproxy.Upstream
	log       *slog.Logger

	// One of these is set.
	machine *machine
	person  *person

	// startProxy sets these fields.
	proxy  *builtinproxy.Proxy
	denied chan error // receives why a person's calls have ended for good
	stop   func()     // ends the proxy and the renewal of the token, and waits for both
}

// proxyConfig returns the configuration of the proxy for the session's login.
func (s *session) proxyConfig() builtinproxy.Config {
	for i := range s.upstreams {
		s.upstreams[i].Scope = s.caller.Scope
		if s.person != nil {
			s.upstreams[i].ConnectTimeout = relayTimeout
		}
	}
	settings := builtinproxy.Settings{Service: s.caller.Name, Scope: s.caller.Scope, Upstreams: s.upstreams}
	if s.machine != nil {
		return proxyconn.Conn{Send: s.machine.send, Settings: settings}.Config()
	}

	config := proxyconn.Conn{Send: s.person.send, Settings: settings}.Config()
	config.Acknowledge, config.Report = nil, nil // see decision 161
	config.Dial = (&relay{person: s.person}).dial
	openStream := config.Agent
	config.Agent = func(ctx context.Context, csr string) (io.ReadCloser, error) {
		stream, err := openStream(ctx, csr)
		if denial := s.person.explainDenial(ctx, err); denial != nil { // only a new login helps, so the proxy must not retry
			s.proxy.Revoke()
			s.denied <- denial
			<-ctx.Done()
		}
		return stream, err
	}
	return config
}

// startProxy starts the proxy and the renewal of a machine's token, and waits until the ports are open. Both outlast ctx.
func (s *session) startProxy(ctx context.Context) error {
	s.denied = make(chan error, 1)
	config := s.proxyConfig()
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
	if s.machine != nil {
		running.Go(func() { s.machine.token.Renew(runCtx) })
	}

	for {
		select {
		case <-serving:
			return nil
		case err := <-s.denied:
			return err
		case err := <-ended:
			if errors.Is(err, syscall.EADDRINUSE) {
				return fmt.Errorf("a port is in use: %w. Choose another one in -upstream", err)
			}
			return err
		case err := <-streamErrors: // the proxy logs and retries the others
			if reason.Is(err, reason.PermissionMissing) {
				return fmt.Errorf("the IAM role may log in, but not as the service %s: correct -service, or list the role for that "+
					"service in roles", s.caller)
			}
			if retry.ClassOf(err) == retry.Permanent || s.person != nil && isFinalLoginError(err) {
				return fmt.Errorf("the servers reject the proxy: %w", err)
			}
		case <-ctx.Done():
			return errors.New("the servers have not sent the proxy's configuration and certificate within -timeout")
		}
	}
}

// logDenial logs when a person's calls end, until ctx ends. The program keeps running, since it may have other work.
func (s *session) logDenial(ctx context.Context) {
	select {
	case err := <-s.denied:
		s.log.Error("all calls fail from now on", logging.Err, err)
	case <-ctx.Done():
	}
}

// close lets open connections finish, and then logs a machine out: the end of its token would make the proxy abort them.
func (s *session) close(ctx context.Context) {
	if s.stop != nil {
		s.stop()
	}
	if s.machine != nil {
		s.machine.logOut(ctx)
	}
}
