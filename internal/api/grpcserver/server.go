package grpcserver

import (
	"cmp"
	"context"
	"log/slog"
	"net"
	"net/http"
	"runtime/debug"
	"sync/atomic"
	"time"

	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/credentials"
	"google.golang.org/grpc/keepalive"
	"google.golang.org/grpc/status"

	"github.com/lictor/lictor/internal/api/audit"
	"github.com/lictor/lictor/internal/lib/limit"
	"github.com/lictor/lictor/internal/lib/logging"
	"github.com/lictor/lictor/internal/lib/telemetry"
	"github.com/lictor/lictor/internal/mesh/proxycfg"
	"github.com/lictor/lictor/internal/model/acl"
	"github.com/lictor/lictor/internal/model/catalog"
)

// Limits and timeouts of a connection.
const (
	maxMessage       = 1 << 20 // bytes of a request
	maxHeaders       = 16 << 10
	connBuffer       = 2 << 10 // bytes
	connWindow       = 64 << 10
	streamsPerConn   = 64
	streamsPerSource = 512
	streamsTotal     = 32768
	handshakeTimeout = 10 * time.Second
	pingInterval     = 30 * time.Second
	pingTimeout      = 20 * time.Second
	minPingInterval  = 5 * time.Second
	idleTimeout      = 5 * time.Minute // for a connection without streams
	stopTimeout      = time.Second     // for sending the final status
)

// API serves the methods in Rows. Source, Resolver and Log are required.
type API struct {
	Rows   []Method          // the methods
	Routes http.RoundTripper // HTTP routes for Call.ViaHTTP
	Source interface {
		// Follow calls send with a snapshot of p immediately and after each change, until ctx is done or an error ends
		// the updates. It calls authorize with the registration, initially and after each change, before send. An error
		// of authorize ends Follow. send blocks as long as the proxy does not read.
		Follow(ctx context.Context, p proxycfg.Proxy, authorize func(catalog.Service) error, send func(*proxycfg.Snapshot)) error
	}
	Resolver interface {
		// Resolve returns the caller for a token; "" is the anonymous token.
		Resolve(ctx context.Context, secret logging.Secret) (acl.Caller, error)
	}
	// Changed returns a channel closed after the next change of a token's permissions. Without notifications, Changed or
	// the channel is nil.
	Changed             func(accessor string) <-chan struct{}
	DefaultToken        func() logging.Secret               // for calls without a token; nil for none
	DefaultTokenContext func() context.Context              // ends when DefaultToken changes; nil means never
	ProxyToken          func(logging.Secret) logging.Secret // replaces a call's token; nil means no replacement
	Node                string                              // name of this agent's node
	Server              bool                                // the API also serves proxies of other nodes
	PeeringName         func() string                       // of the servers, in connections of other clusters; nil without peering
	Audit               *audit.Log                          // nil disables the audit trail
	Log                 *slog.Logger
	Metrics             *telemetry.Metrics // nil disables metrics

	// OnToken is called with the token, the client's address and the operation of each call; may be nil.
	OnToken func(token logging.Secret, from, operation string)

	KeepaliveInterval, KeepaliveTimeout time.Duration // 0 means 30 s and 20 s
	stopTimeout                         time.Duration // for sending the final status; 0 means 1 s

	Rate       func(source, operation string) error // rate limit for calls of methods that need a token; nil means unlimited
	MaxStreams int                                  // limit of authenticated streams before clients are redirected to another server; 0 means 32768
	// OthersHaveCapacity reports whether another server has capacity. Without it, authenticated clients are always served.
	OthersHaveCapacity func(ctx context.Context) bool

	unauthenticated    limit.Quota  // unauthenticated calls
	readQueue          limit.Queue  // reading of messages without authentication
	streamQueue        limit.Queue  // see admitProxyStream
	authenticatedCalls atomic.Int64 // number of authenticated calls
	calls              atomic.Int64 // number of all calls
	conns              atomic.Int64 // number of connections of all servers
	proxies            proxyStreams // configuration streams
	proxyShare         atomic.Int64 // see SetProxyShare
}

func (a *API) maxStreams() int64 { return int64(cmp.Or(a.MaxStreams, streamsTotal)) }

// external is the label for clients outside this process, which is all of them.
var external = telemetry.Label{Name: "server_type", Value: "external"}

// UpdateGauges sets the gauges of connections and calls.
func (a *API) UpdateGauges() {
	m := a.Metrics
	m.Gauge("grpc.server.connections", float64(a.conns.Load()), external)
	m.Gauge("grpc.server.streams", float64(a.calls.Load()), external)
	m.Gauge("xds.server.streams", float64(a.ProxyStreams()), telemetry.Label{Name: "version", Value: "v3"})
	m.Gauge("xds.server.streamsUnauthenticated", float64(a.unauthenticated.InUse()))
	m.Gauge("xds.server.idealStreamsMax", float64(cmp.Or(a.proxyShare.Load(), a.maxStreams())))
}

// HasCapacity reports whether a has capacity for clients of other servers.
func (a *API) HasCapacity() bool { return a.authenticatedCalls.Load() < a.maxStreams() }

// Server serves an API on one or more listeners.
type Server struct {
	*grpc.Server
	api      *API
	rows     map[string]*Method // by method name
	stop     context.CancelFunc
	stopping context.Context // ends when the agent stops
	open     connSet
}

// NewServer returns a server for a, with TLS unless creds is nil. An API may have several servers.
func (a *API) NewServer(creds credentials.TransportCredentials) *Server {
	a.readQueue.What = "concurrent gRPC requests"
	a.streamQueue.What = "proxies are connecting"
	a.unauthenticated.PerSource, a.unauthenticated.Total, a.unauthenticated.Shared = streamsPerSource, streamsTotal, connsShared
	ctx, stop := context.WithCancel(context.Background())
	s := &Server{api: a, rows: map[string]*Method{}, stop: stop, stopping: ctx}
	for _, row := range a.Rows {
		s.rows[row.Method] = &row
	}
	options := []grpc.ServerOption{
		grpc.ConnectionTimeout(handshakeTimeout),
		grpc.MaxRecvMsgSize(maxMessage),
		grpc.MaxHeaderListSize(maxHeaders),
		grpc.MaxConcurrentStreams(streamsPerConn),
		grpc.ReadBufferSize(connBuffer), // most connections are idle most of the time
		grpc.WriteBufferSize(2 * connBuffer),
		grpc.StaticConnWindowSize(connWindow), // a fixed window avoids pings for bandwidth estimation
		grpc.StaticStreamWindowSize(connWindow),
		grpc.KeepaliveParams(keepalive.ServerParameters{
			Time: orElse(a.KeepaliveInterval, pingInterval), Timeout: orElse(a.KeepaliveTimeout, pingTimeout), MaxConnectionIdle: idleTimeout,
		}),
		grpc.KeepaliveEnforcementPolicy(keepalive.EnforcementPolicy{MinTime: minPingInterval, PermitWithoutStream: true}),
		grpc.ForceServerCodecV2(Codec{}),
		grpc.UnknownServiceHandler(s.serve), // handles all methods: none is registered with the library
		grpc.WaitForHandlers(true),          // audit events are complete before the trail is closed
	}
	if creds != nil {
		options = append(options, grpc.Creds(creds))
	}
	s.Server = grpc.NewServer(options...)
	return s
}

// Serve accepts connections from l until Close, and then returns nil.
func (s *Server) Serve(l net.Listener) error {
	return s.Server.Serve(&trackedListener{Listener: l, open: &s.open, api: s.api})
}

// Close ends every stream with a final status, and closes the listeners. Clients that do not respond are disconnected.
func (s *Server) Close() {
	s.stop()
	late := time.AfterFunc(orElse(s.api.stopTimeout, stopTimeout), func() {
		s.open.closeAll() // Stop would wait for handshakes too
		s.Stop()
	})
	defer late.Stop()
	s.GracefulStop()
}

func orElse(d, fallback time.Duration) time.Duration {
	if d > 0 {
		return d
	}
	return fallback
}

// serve handles a call.
func (s *Server) serve(_ any, stream grpc.ServerStream) (err error) {
	method, _ := grpc.MethodFromServerStream(stream)
	defer s.api.recovered(method, &err)
	row, known := s.rows[method]
	if !known || row.peering != s.api.fromPeer(stream.Context()) { // also recorded in the audit trail
		row = &Method{Method: method, Permission: "none: the method does not exist", serve: func(*Call) error {
			return status.Error(codes.Unimplemented, "unknown method "+method)
		}}
	}
	s.api.calls.Add(1)
	defer s.api.calls.Add(-1)
	s.api.Metrics.Count("grpc.server.request.count", 1, external)
	s.api.Metrics.Count("grpc.server.stream.count", 1, external)
	ctx := stream.Context()
	c := &Call{ServerStream: stream, Source: sourceOf(ctx), stopping: s.stopping, api: s.api, row: row, sent: tokenOf(ctx)}
	c.Token = s.api.tokenFor(c.sent)
	if s.api.OnToken != nil {
		s.api.OnToken(c.Token, remoteOf(ctx), row.Operation)
	}
	return c.serveAudited()
}

// recovered converts a panic to an error of the call, so that the agent continues. It must be deferred.
func (a *API) recovered(method string, err *error) {
	if cause := recover(); cause != nil {
		*err = a.panicError(method, cause)
	}
}

// panicError logs a panic with its stack, and returns the error for the client.
func (a *API) panicError(method string, cause any) error {
	a.Log.Error("panic in a gRPC call", "method", method, "cause", cause, "stack", string(debug.Stack()))
	return status.Error(codes.Internal, "internal error")
}
