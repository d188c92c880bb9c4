package builtinproxy

import (
	"context"
	"errors"
	"fmt"
	"io"
	"net"
	"strings"
	"sync"

	"github.com/lictor/lictor/internal/lib/logging"
	"github.com/lictor/lictor/internal/lib/relay"
	"github.com/lictor/lictor/internal/mesh/builtinproxy/meshtls"
	"github.com/lictor/lictor/internal/mesh/builtinproxy/pacing"
	"github.com/lictor/lictor/internal/mesh/builtinproxy/proxymetrics"
	"github.com/lictor/lictor/internal/mesh/proxycfg"
	"github.com/lictor/lictor/internal/model/ca"
	"github.com/lictor/lictor/internal/model/tenancy"
)

// meshGateway is the listener of a mesh gateway. It forwards TLS connections by the server name (SNI) and does not decrypt
// them: the proxies at both ends authenticate each other.
type meshGateway struct {
	proxy      *Proxy
	handshakes *pacing.HandshakeQueue
	logLimit   logLimiter
	traffic    *proxymetrics.Traffic

	mu     sync.Mutex              // guards routes
	routes map[string]*instanceSet // by server name
}

// maxGatewayRoutes limits the memory: the clients choose the server names, and are not authenticated.
const maxGatewayRoutes = 4096

func (p *Proxy) listenMeshGateway(ctx context.Context, at Address) (*listener, error) {
	const name = "mesh gateway"
	g := &meshGateway{proxy: p, handshakes: pacing.NewHandshakeQueue()}
	g.traffic = p.metrics.Get(proxymetrics.InboundKey("", p.cfg.Settings.Scope))
	l, err := p.listen(at, func(conn net.Conn) { g.serve(ctx, conn) })
	if err != nil {
		return nil, listenError(name, err)
	}
	p.logListener(name, l)
	return l, nil
}

// serve handles a connection until the end.
func (g *meshGateway) serve(ctx context.Context, conn net.Conn) {
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	client := relay.NewConn(conn)
	defer g.proxy.connections.add(&connection{abort: func() {
		cancel()
		client.Abort()
	}})()
	server, err := g.connect(ctx, client)
	if err != nil {
		if errors.Is(err, errHelloRejected) {
			_ = client.Close() // as the endpoint did
		} else {
			client.Abort()
		}
		if errors.Is(err, io.EOF) {
			return // a health check that only connects
		}
		g.traffic.Failed.Add(1)
		if g.logLimit.allow(g.proxy.cfg.Now()) {
			g.proxy.cfg.Log.Warn("the mesh gateway failed to forward a connection", "address", conn.RemoteAddr(), logging.Err, err)
		}
		return
	}
	g.proxy.peers.Watch(conn, func() {})
	(&openConn{client: client.ResetAtExit(), server: server.ResetAtExit(), traffic: g.traffic}).relay(ctx)
}

// connect reads the start of the TLS handshake and sends it to an endpoint for the server name.
func (g *meshGateway) connect(ctx context.Context, conn *relay.Conn) (*relay.Conn, error) {
	leave, err := g.handshakes.Enter(ctx, conn, defaultHandshake)
	if err != nil {
		return nil, err
	}
	name, start, err := meshtls.ReadServerName(ctx, conn.Raw(), defaultHandshake)
	leave()
	if err != nil {
		return nil, err
	}
	last, version := g.proxy.state.current()
	endpoints := gatewayRoute(last, name)
	if len(endpoints) == 0 {
		return nil, fmt.Errorf("%w for %q", ErrNoInstance, name)
	}
	instances := g.instancesFor(name)
	instances.update(version, func() routing {
		to := &target{name: name, traffic: new(proxymetrics.Traffic)}
		return singleTarget(to, to.withEndpoints(endpoints, nil, false))
	})

	d := &dialer{proxy: g.proxy, instances: instances, timeout: defaultConnect}
	d.handshake = func(ctx context.Context, _ *target, server *relay.Conn) error {
		return forwardHello(ctx, server, start)
	}
	place, _ := instances.open() // a gateway sends no GOAWAY, so it has no link ready
	all := d.candidates(place)
	if len(all) == 0 {
		return nil, fmt.Errorf("%w for %q", ErrNoInstance, name)
	}
	server, _, err := d.connect(ctx, all)
	if err != nil {
		return nil, err
	}
	return server.Socket, nil
}

func (g *meshGateway) instancesFor(serverName string) *instanceSet {
	g.mu.Lock()
	defer g.mu.Unlock()
	if known := g.routes[serverName]; known != nil {
		return known
	}
	if g.routes == nil || len(g.routes) >= maxGatewayRoutes {
		g.routes = map[string]*instanceSet{}
	}
	g.routes[serverName] = g.proxy.newInstanceSet()
	return g.routes[serverName]
}

// forwardHello sends the start of a TLS handshake and waits for a response, which it leaves unread. A proxy that hangs, or
// whose application does not listen, sends none.
func forwardHello(ctx context.Context, conn *relay.Conn, hello []byte) error {
	if _, err := conn.Write(hello); err != nil {
		return err
	}
	stop := context.AfterFunc(ctx, func() { _ = conn.Close() })
	err := conn.AwaitData()
	if !stop() {
		return ctx.Err()
	}
	if errors.Is(err, io.EOF) {
		return errHelloRejected
	}
	return err
}

var errHelloRejected = errors.New("the endpoint has closed the connection")

// gatewayRoute returns the endpoints for a server name: instances of an exported service, the mesh gateways of
// another partition or cluster, or servers for streams between clusters.
func gatewayRoute(s *proxycfg.Snapshot, name string) []proxycfg.Endpoint {
	if s == nil {
		return nil
	}
	for i := range s.Upstreams {
		u := &s.Upstreams[i]
		id := ca.ServiceID{TrustDomain: s.TrustDomain, Datacenter: s.Datacenter, Service: tenancy.Fold(u.DestinationName), Scope: u.Scope}
		if name == tenancy.Fold(id.ServerName("")) {
			return u.Endpoints
		}
		for subset, endpoints := range u.Targets {
			if name == tenancy.Fold(id.ServerName(subset)) {
				return endpoints.List
			}
		}
	}
	for partition, gateways := range s.Gateways {
		any := ca.ServiceID{TrustDomain: s.TrustDomain, Datacenter: s.Datacenter, Service: "*", Scope: tenancy.Scope{Partition: partition, Namespace: "*"}}
		if strings.HasSuffix(name, tenancy.Fold(strings.TrimPrefix(any.ServerName(""), "*.*"))) {
			return gateways.List
		}
	}
	return peerRoute(s, name)
}

// peerRoute is gatewayRoute for other clusters. Services with an HTTP protocol have no route: the gateway would have to
// decrypt requests.
func peerRoute(s *proxycfg.Snapshot, name string) []proxycfg.Endpoint {
	for i := range s.PeerServers {
		if to := &s.PeerServers[i]; name == tenancy.Fold(to.ServerName) {
			return to.Endpoints
		}
	}
	for i := range s.PeerExports {
		x := &s.PeerExports[i]
		id := ca.ServiceID{TrustDomain: s.TrustDomain, Datacenter: s.Datacenter, Service: tenancy.Fold(x.DestinationName), Scope: x.Scope}
		for _, peer := range x.Peers {
			if x.Protocol == proxycfg.TCP && name == tenancy.Fold(id.PeerServerName(peer)) {
				return x.Endpoints
			}
		}
	}
	for i := range s.Importers {
		p := &s.Importers[i]
		if strings.HasSuffix(name, tenancy.Fold(strings.Join([]string{"", p.Partition, p.RemoteName, "external", p.TrustDomain}, "."))) {
			return p.Gateways
		}
	}
	return nil
}
