package run

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"net"
	"net/http"
	"net/http/httptrace"
	"net/url"
	"strconv"
	"strings"
	"sync"
	"syscall"
	"time"

	"github.com/hashicorp/consul/api"

	"github.com/lictor/lictor/internal/cli/apiconn"
	"github.com/lictor/lictor/internal/model/ca"
	"github.com/lictor/lictor/internal/model/reason"
)

// relayTimeout is the connect timeout of an upstream. It includes the server's wait for the controller's report about a new task.
const relayTimeout = 30 * time.Second

// relay connects to sidecars through a server.
type relay struct {
	*person
	known sync.Map // the sidecar that was last reached at an endpoint
}

// endpoint is an address in the proxy's configuration.
type endpoint struct {
	service ca.ServiceID
	address string
}

// sidecar identifies a registration. The servers accept no address.
type sidecar struct{ node, id string }

// refusal is the response of a server that has not connected.
type refusal struct {
	status int
	code   reason.Code
	text   string
}

func (r refusal) Error() string { return r.text }

// dial implements builtinproxy.Config.Dial. It waits for a server that is being replaced, which no other task would help with.
func (r *relay) dial(ctx context.Context, service ca.ServiceID, address string) (conn net.Conn, err error) {
	err = await(ctx, slog.New(slog.DiscardHandler), func(err error) bool { return !isOfServer(err) }, func() (err error) {
		conn, err = r.dialOnce(ctx, endpoint{service, address})
		return err
	})
	return conn, err
}

// isOfServer reports whether an error is a passing one of the server. A refused connection is not: the tunnel has closed.
func isOfServer(err error) bool {
	if refused, responded := errors.AsType[refusal](err); responded {
		return refused.status >= http.StatusInternalServerError && refused.code != reason.TaskUnreachable
	}
	_, unanswered := errors.AsType[*url.Error](err)
	return unanswered && !errors.Is(err, syscall.ECONNREFUSED)
}

func (r *relay) dialOnce(ctx context.Context, to endpoint) (net.Conn, error) {
	if known, found := r.known.Load(to); found {
		conn, err := r.connect(ctx, to.service, known.(sidecar))
		if err == nil {
			return conn, nil
		}
		r.known.Delete(to)
		if refused, _ := errors.AsType[refusal](err); refused.status != http.StatusNotFound { // else another task may have the address
			return nil, err
		}
	}

	sidecars, err := r.find(ctx, to)
	for _, s := range sidecars {
		var conn net.Conn
		if conn, err = r.connect(ctx, to.service, s); err == nil {
			r.known.Store(to, s)
			return conn, nil
		}
	}
	return nil, err
}

// find returns the sidecars that are registered at an endpoint, or an error.
func (r *relay) find(ctx context.Context, to endpoint) ([]sidecar, error) {
	var instances []api.CatalogService
	call := apiconn.Call{Method: http.MethodGet, Path: "/v1/catalog/connect/" + to.service.Service}
	if _, err := r.in(to.service.Scope).Raw(ctx, r.env, call, &instances); err != nil {
		return nil, r.explain(ctx, err)
	}
	var found []sidecar
	for _, i := range instances {
		isAt := func(host string) bool { return net.JoinHostPort(host, strconv.Itoa(i.ServicePort)) == to.address }
		if isAt(cmp.Or(i.ServiceAddress, i.Address)) || isAt(i.ServiceTaggedAddresses["lan_ipv6"].Address) {
			found = append(found, sidecar{i.Node, i.ServiceID})
		}
	}
	if len(found) == 0 {
		return nil, fmt.Errorf("%s has no sidecar at this address, and the servers relay no calls to gateways", to.service.Service)
	}
	return found, nil
}

// connect sends a CONNECT. The proxy needs a socket, and the connection may have TLS, so a pair of sockets lies between them.
//
// The proxy's data is no request body, since net/http would wait for its end before it reports that the server has closed.
func (r *relay) connect(ctx context.Context, service ca.ServiceID, to sidecar) (net.Conn, error) {
	var server net.Conn
	trace := &httptrace.ClientTrace{GotConn: func(info httptrace.GotConnInfo) { server = info.Conn }}
	open, end := context.WithCancel(httptrace.WithClientTrace(context.WithoutCancel(ctx), trace))
	established := context.AfterFunc(ctx, end)
	query := url.Values{"node": {to.node}, "id": {to.id}, "instance-ns": {service.Namespace}}
	response, err := r.send(open, apiconn.Call{Method: http.MethodConnect, Path: "/v1/connect/relay/" + r.caller.Name, Query: query})
	if !established() {
		err = ctx.Err()
	}
	if err != nil {
		end()
		return nil, r.explain(ctx, err)
	}

	forProxy, own, err := socketPair()
	if err != nil {
		end()
		return nil, err
	}
	context.AfterFunc(open, func() { _ = errors.Join(own.Close(), response.Close()) })
	forward := func(to io.Writer, from io.Reader) {
		defer end()              // Session Manager has no half-close either
		_, _ = io.Copy(to, from) // the proxy's TLS tells a failure from a complete stream
	}
	go forward(own, response)
	go forward(server, own)
	return forProxy, nil
}

// explain returns a refusal for an error response.
func (r *relay) explain(ctx context.Context, err error) error {
	response, responded := errors.AsType[api.StatusError](err)
	switch denial := r.explainDenial(ctx, err); {
	case denial != nil:
		return refusal{status: response.Code, text: denial.Error()}
	case responded && strings.HasPrefix(response.Body, "Invalid URL path"):
		return refusal{status: http.StatusForbidden, text: "the servers are too old to relay calls: upgrade them"}
	case responded:
		return refusal{status: response.Code, code: reason.Of(err), text: response.Body}
	}
	return err
}
