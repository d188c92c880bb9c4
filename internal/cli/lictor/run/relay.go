package run

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"net"
	"net/http"
	"net/url"
	"strconv"
	"strings"
	"sync"
	"time"

	"github.com/hashicorp/consul/api"

	"github.com/lictor/lictor/internal/cli/apiconn"
	"github.com/lictor/lictor/internal/model/ca"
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
	text   string
}

func (r refusal) Error() string { return r.text }

// dial implements builtinproxy.Config.Dial.
func (r *relay) dial(ctx context.Context, service ca.ServiceID, address string) (net.Conn, error) {
	to := endpoint{service, address}
	if known, found := r.known.Load(to); found {
		conn, err := r.connect(ctx, service, known.(sidecar))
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
		if conn, err = r.connect(ctx, service, s); err == nil {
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
		return nil, r.explain(err)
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

// connect sends a CONNECT. The proxy needs a socket, and net/http gives it two streams, so a pair of sockets lies between them.
func (r *relay) connect(ctx context.Context, service ca.ServiceID, to sidecar) (net.Conn, error) {
	forProxy, own, err := socketPair()
	if err != nil {
		return nil, err
	}
	open, end := context.WithCancel(context.WithoutCancel(ctx))
	context.AfterFunc(open, func() { _ = own.Close() })
	established := context.AfterFunc(ctx, end)

	query := url.Values{"node": {to.node}, "id": {to.id}, "instance-ns": {service.Namespace}}
	response, err := r.send(open, apiconn.Call{
		Method: http.MethodConnect, Path: "/v1/connect/relay/" + r.caller.Name, Query: query, Body: requestStream{own, end},
	})
	if !established() {
		err = ctx.Err()
	}
	if err != nil {
		end()
		_ = forProxy.Close()
		return nil, r.explain(err)
	}
	go func() {
		defer end()
		defer response.Close()
		_, _ = io.Copy(own, response) // the proxy's TLS tells a failure from a complete stream
	}()
	return forProxy, nil
}

// requestStream is what the proxy sends. Its end is that of the connection.
type requestStream struct {
	from io.Reader
	end  func()
}

func (s requestStream) Read(p []byte) (int, error) {
	n, err := s.from.Read(p)
	if err != nil {
		s.end()
	}
	return n, err
}

// explain returns a refusal for an error response.
func (r *relay) explain(err error) error {
	response, responded := errors.AsType[api.StatusError](err)
	switch denial := r.explainDenial(err); {
	case denial != nil:
		return refusal{response.Code, denial.Error()}
	case responded && strings.HasPrefix(response.Body, "Invalid URL path"):
		return refusal{http.StatusForbidden, "the servers are too old to relay calls: upgrade them"}
	case responded:
		return refusal{response.Code, response.Body}
	}
	return err
}
