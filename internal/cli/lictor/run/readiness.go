package run

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"net/http"
	"net/url"
	"time"

	"github.com/lictor/lictor/internal/cli/apiconn"
	"github.com/lictor/lictor/internal/lib/backoff"
	"github.com/lictor/lictor/internal/lib/logging"
	"github.com/lictor/lictor/internal/mesh/builtinproxy"
	"github.com/lictor/lictor/internal/mesh/intention"
	"github.com/lictor/lictor/internal/model/ca"
	"github.com/lictor/lictor/internal/model/configentry"
	"github.com/lictor/lictor/internal/task/retry"
)

const maxRetryDelay = 2 * time.Second

// await calls try until it succeeds, its error is final, or ctx ends. It logs each new error, and returns the last one that the end of
// ctx has not caused.
func await(ctx context.Context, log *slog.Logger, isFinal func(error) bool, try func() error) error {
	delays := retry.Delays{Max: maxRetryDelay}
	var previous error
	for {
		err := try()
		switch {
		case err == nil:
			return nil
		case ctx.Err() != nil && previous != nil:
			return previous
		case ctx.Err() != nil || isFinal(err):
			return err
		case previous == nil || previous.Error() != err.Error():
			log.Warn("waiting", logging.Err, err)
		}
		previous = err
		if !backoff.For(ctx, delays.Next(err)) {
			return err
		}
	}
}

// awaitUpstreams waits until calls to each upstream can work. Only a server's refusal is final, since a deployment may be under way.
func (s *session) awaitUpstreams(ctx context.Context) error {
	for _, u := range s.upstreams {
		err := await(ctx, s.log, isRefused, func() error { return s.checkUpstream(ctx, u) })
		if err != nil {
			return err
		}
	}
	return nil
}

// isRefused reports whether the servers will not relay a connection, however long one waits.
func isRefused(err error) bool {
	refused, _ := errors.AsType[refusal](err)
	return refused.status == http.StatusForbidden
}

func (s *session) checkUpstream(ctx context.Context, u builtinproxy.Upstream) error {
	err := builtinproxy.CheckUpstream(ctx, s.proxy, u, func(to ca.ServiceID) error {
		if s.person != nil { // the server checks it for each connection
			return nil
		}
		return s.checkIntention(ctx, configentry.Service{Name: to.Service, Scope: to.Scope})
	})
	name := configentry.Service{Name: u.Service, Scope: u.Scope}
	if errors.Is(err, builtinproxy.ErrNoInstance) && s.person != nil {
		if err := s.person.checkRegistered(ctx, name); err != nil {
			return err
		}
	}
	refused, responded := errors.AsType[refusal](err)
	switch {
	case responded: // the other instances would repeat it
		return refused
	case errors.Is(err, builtinproxy.ErrNoInstance):
		return fmt.Errorf("%s has no healthy instance: check the name, or run lictor doctor %s", name, u.Service)
	case errors.Is(err, builtinproxy.ErrUnreachable) && s.person != nil:
		return fmt.Errorf("%s is healthy, but %w", name, err)
	case errors.Is(err, builtinproxy.ErrUnreachable):
		return fmt.Errorf("%s is healthy, but %w. This machine needs a route to its tasks, and the task_security_group", name, err)
	}
	return err
}

// checkIntention returns an error if the intentions deny all calls to a service.
func (s *session) checkIntention(ctx context.Context, to configentry.Service) error {
	from := s.caller
	allowed, err := s.mayCall(ctx, from, to)
	if err != nil {
		return fmt.Errorf("cannot read the intentions of %s: %w", to, err)
	}
	if !allowed {
		return fmt.Errorf("no intention allows %s to call %s. Add the call to services.yaml, or without that file run: "+
			"consul intention create -allow %[1]s %[2]s", from, to)
	}
	return nil
}

// mayCall also reports true for an intention that decides about each request, which the servers' check takes for a denial.
func (s *session) mayCall(ctx context.Context, from, to configentry.Service) (bool, error) {
	destination := fullName(to)
	var check struct{ Allowed bool }
	pair := url.Values{"source": {fullName(from)}, "destination": {destination}}
	if err := s.get(ctx, "/v1/connect/intentions/check", pair, &check); err != nil || check.Allowed {
		return check.Allowed, err
	}

	var matches map[string][]intention.Intention
	err := s.get(ctx, "/v1/connect/intentions/match", url.Values{"by": {"destination"}, "name": {destination}}, &matches)
	return intention.Evaluate(from, to, matches[destination], false).ByRequest(), err
}

func (s *session) get(ctx context.Context, path string, query url.Values, out any) error {
	body, err := s.machine.send(ctx, apiconn.Call{Method: http.MethodGet, Path: path, Query: query})
	if err != nil {
		return err
	}
	defer body.Close()
	return json.NewDecoder(io.LimitReader(body, apiconn.MaxResponse)).Decode(out)
}

// fullName has the default parts too, which the servers would otherwise take from the scope of the request.
func fullName(s configentry.Service) string { return s.Scope.String() + "/" + s.Name }
