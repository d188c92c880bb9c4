// Package proxyconn connects the built-in proxy of a command to the HTTP API of an agent or server.
package proxyconn

import (
	"context"
	"crypto/rand"
	"errors"
	"io"
	"net/http"
	"time"

	"github.com/hashicorp/consul/api"

	"github.com/lictor/lictor/internal/cli/apiconn"
	"github.com/lictor/lictor/internal/mesh/builtinproxy"
	"github.com/lictor/lictor/internal/mesh/callstats"
	"github.com/lictor/lictor/internal/mesh/proxycfg"
	"github.com/lictor/lictor/internal/mesh/requeststats"
)

const putTimeout = 10 * time.Second

// Conn is the connection of one proxy.
type Conn struct {
	// Send sends a request with the proxy's current token, and returns the body of a response with status 200.
	Send func(context.Context, apiconn.Call) (io.ReadCloser, error)
	// ProxyID is the ID of the proxy's registration, "" without one.
	ProxyID  string
	Settings builtinproxy.Settings
}

// Config returns the configuration of the proxy, without its log.
func (c Conn) Config() builtinproxy.Config {
	stream := rand.Text()
	cfg := builtinproxy.Config{
		Settings: c.Settings,
		Fixed:    c.ProxyID == "",
		Agent: func(ctx context.Context, csr string) (io.ReadCloser, error) {
			return c.openStream(ctx, stream, csr)
		},
		Acknowledge: func(ctx context.Context, ack proxycfg.Ack) error {
			ack.Stream = stream
			return c.put(ctx, "/v1/agent/connect/proxy/ack", ack)
		},
		Report: func(ctx context.Context, counts []callstats.Counts) error {
			return c.report(ctx, callstats.Report{Calls: counts})
		},
	}
	if c.ProxyID == "" {
		return cfg
	}

	cfg.ReportStatus = func(ctx context.Context, s *callstats.Status) error {
		s.ID = c.ProxyID
		return c.report(ctx, callstats.Report{Proxy: s})
	}
	cfg.Requests = &requeststats.Recorder{}
	cfg.ReportRequests = func(ctx context.Context, r *requeststats.Report) error {
		r.ID = c.ProxyID
		return c.report(ctx, callstats.Report{Requests: r})
	}
	return cfg
}

// openStream requests the proxy's configuration. Acknowledgements refer to it by the name stream.
func (c Conn) openStream(ctx context.Context, stream, csr string) (io.ReadCloser, error) {
	request := proxycfg.Request{ID: c.ProxyID, CSR: csr}
	if request.ID == "" {
		request.Service = c.Settings.Service
		for _, u := range c.Settings.Upstreams {
			request.Upstreams = append(request.Upstreams, u.Service)
		}
	}
	query := request.Query()
	query.Set(proxycfg.AcksParameter, stream)
	return c.Send(ctx, apiconn.Call{Method: http.MethodGet, Path: "/v1/agent/connect/proxy", Query: query})
}

// report sends a report. It is no error if the agent rejects it, since a retry would be rejected too.
func (c Conn) report(ctx context.Context, report callstats.Report) error {
	report.Service = c.Settings.Service
	report.Scope = c.Settings.Scope
	err := c.put(ctx, "/v1/agent/connect/calls", report)
	if status, ok := errors.AsType[api.StatusError](err); ok && status.Code < http.StatusInternalServerError {
		return nil
	}
	return err
}

func (c Conn) put(ctx context.Context, path string, body any) error {
	ctx, cancel := context.WithTimeout(ctx, putTimeout)
	defer cancel()
	response, err := c.Send(ctx, apiconn.Call{Method: http.MethodPut, Path: path, Body: body})
	if err != nil {
		return err
	}
	defer response.Close()
	_, err = io.Copy(io.Discard, response)
	return err
}
