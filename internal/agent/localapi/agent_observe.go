package localapi

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"log/slog"
	"mime"
	"net/http"
	"strings"
	"time"

	"github.com/lictor/lictor/internal/agent/hostinfo"
	"github.com/lictor/lictor/internal/api/httpserver"
	"github.com/lictor/lictor/internal/lib/errs"
	"github.com/lictor/lictor/internal/lib/limit"
	"github.com/lictor/lictor/internal/lib/logging"
	"github.com/lictor/lictor/internal/lib/telemetry"
	"github.com/lictor/lictor/internal/model/acl"
)

// permissionInterval is the interval of permission checks for open streams.
const permissionInterval = time.Second

var errNoMetrics = errs.New(errs.Unavailable, "metrics are not available on this agent")

// agentHost handles GET /v1/agent/host.
func (a *API) agentHost(r *httpserver.Request) (any, error) {
	if err := r.Caller.Require(r.Scope, acl.OperatorRead, ""); err != nil {
		return nil, err
	}
	return hostinfo.Collect(a.Agent.DataDir), nil
}

// agentMetrics handles GET /v1/agent/metrics.
func (a *API) agentMetrics(r *httpserver.Request) (any, error) {
	if err := a.mayAgent(r, acl.AgentRead); err != nil {
		return nil, err
	}
	if a.Agent.Metrics == nil {
		return nil, errNoMetrics
	}
	format := scraperFormat(r.Header.Get("Accept"))
	if r.Query.Get("format") == "prometheus" {
		format = cmp.Or(format, telemetry.Text)
	}
	if format == "" {
		return a.Agent.Metrics.Summary(), nil
	}
	var text strings.Builder
	if err := a.Agent.Metrics.WritePrometheus(&text, format); err != nil {
		return nil, err
	}
	return httpserver.Document{ContentType: string(format), Text: text.String()}, nil
}

// scraperFormat returns the format in a scraper's Accept header, and "" for other clients. Scrapers that also accept the
// Prometheus text format get it: in OpenMetrics most counters would have no type.
func scraperFormat(accept string) (format telemetry.Format) {
	for part := range strings.SplitSeq(accept, ",") {
		kind, params, err := mime.ParseMediaType(part)
		switch {
		case err != nil:
		case kind == "text/plain" && params["version"] != "":
			return telemetry.Text
		case kind == "application/openmetrics-text":
			format = telemetry.OpenMetrics
		}
	}
	return format
}

// agentMetricsStream handles GET /v1/agent/metrics/stream: the metrics now, and again after each interval, as a
// sequence of JSON values.
func (a *API) agentMetricsStream(r *httpserver.Request) (any, error) {
	if err := a.mayAgent(r, acl.AgentRead); err != nil {
		return nil, err
	}
	if a.Agent.Metrics == nil {
		return nil, errNoMetrics
	}
	return httpserver.Stream(func(w http.ResponseWriter) {
		ctx, stop := a.whileAllowed(r, acl.AgentRead)
		defer stop()
		w.Header().Set("Content-Type", "application/json")
		control, out := http.NewResponseController(w), json.NewEncoder(w)
		for {
			limit.StartResponse(w)
			if out.Encode(a.Agent.Metrics.Summary()) != nil || control.Flush() != nil || telemetry.NextInterval(ctx) != nil {
				return
			}
		}
	}), nil
}

// agentMonitor handles GET /v1/agent/monitor: new log lines with at least ?loglevel, with ?logjson as JSON. Slow
// clients miss lines.
func (a *API) agentMonitor(r *httpserver.Request) (any, error) {
	if err := cmp.Or(a.mayAgent(r, acl.AgentRead), r.Caller.RequireSecrets()); err != nil {
		return nil, err
	}
	level, err := logging.ParseLevel(r.Query.Get("loglevel"))
	if err != nil {
		return nil, errs.Errorf(errs.Invalid, "Unknown log level: %s", r.Query.Get("loglevel"))
	}
	asJSON := r.Query.Has("logjson") && r.Query.Get("logjson") != "false"
	lines, err := follow(r.API.Log, level, asJSON)
	if err != nil {
		return nil, err
	}
	return httpserver.Stream(func(w http.ResponseWriter) {
		defer lines.Close()
		ctx, stop := a.whileAllowed(r, acl.AgentRead)
		defer stop()
		w.Header().Set("Content-Type", "text/plain; charset=utf-8")
		out := httpserver.TimedWriter(w)
		for httpserver.Flush(w) == nil { // the first flush has no line and only sends the header
			text, err := lines.Next(ctx)
			if err != nil {
				return
			}
			if _, err := out.Write(text); err != nil {
				return
			}
		}
	}), nil
}

func follow(log *slog.Logger, level slog.Level, asJSON bool) (*logging.Follower, error) {
	lines, err := logging.Follow(log, level, asJSON)
	switch {
	case errors.Is(err, logging.ErrTooManyFollowers):
		return nil, errs.Errorf(errs.Throttled, "monitor: %w", err)
	case err != nil:
		return nil, errs.Errorf(errs.Unavailable, "monitor: %w", err)
	}
	return lines, nil
}

// whileAllowed returns a context that ends with the request, and soon after its token lost p on this agent or was
// deleted. stop cancels the check and waits for its end.
func (a *API) whileAllowed(r *httpserver.Request, p acl.Permission) (ctx context.Context, stop func()) {
	ctx, cancel := context.WithCancel(r.Context())
	done := make(chan struct{})
	go func() {
		defer close(done)
		defer cancel()
		tick := time.NewTicker(permissionInterval)
		defer tick.Stop()
		for {
			select {
			case <-ctx.Done():
				return
			case <-tick.C:
			}
			caller, err := r.API.Resolver.Resolve(ctx, r.Token)
			if err == nil {
				err = caller.Require(r.Scope, p, r.API.NodeName)
			}
			if kind := errs.KindOf(err); err != nil && (kind == errs.Denied || kind == errs.Unauthorized) {
				return // an outage says nothing about the token
			}
		}
	}()
	return ctx, func() { cancel(); <-done }
}
