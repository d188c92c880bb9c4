package dataplane

import (
	"cmp"
	"context"
	"crypto/x509"
	"encoding/pem"
	"fmt"
	"log/slog"
	"math/big"
	"net"
	"net/netip"
	"net/url"
	"strconv"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/hashicorp/consul/proto-public/pbacl"
	"github.com/hashicorp/consul/proto-public/pbdataplane"
	"github.com/hashicorp/consul/proto-public/pbdns"
	"github.com/hashicorp/consul/proto-public/pbserverdiscovery"
	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/metadata"
	"google.golang.org/grpc/status"
	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/types/known/wrapperspb"

	"github.com/lictor/lictor/internal/dev/freeport"
	"github.com/lictor/lictor/internal/lib/logging"
	"github.com/lictor/lictor/internal/mesh/proxycfg"
	"github.com/lictor/lictor/internal/model/ca"
	"github.com/lictor/lictor/internal/model/catalog"
	"github.com/lictor/lictor/internal/model/tenancy"
	"github.com/lictor/lictor/internal/task/serverlink"
	"github.com/lictor/lictor/test/support/testkit"
)

// waitTimeout is the timeout for events that a test waits for.
const waitTimeout = time.Minute

// The methods that the link calls.
const (
	featuresMethod = pbdataplane.DataplaneService_GetSupportedDataplaneFeatures_FullMethodName
	watchMethod    = pbserverdiscovery.ServerDiscoveryService_WatchServers_FullMethodName
)

// cluster is the shared state of fake servers. They use the gRPC library of real servers.
type cluster struct {
	t            *testing.T
	recoveryTime time.Duration     // of the dataplanes that run starts
	variables    map[string]string // their environment
	started      []*server

	mu      sync.Mutex // guards the fields below
	changed chan struct{}
	ips     []string        // of the servers
	logins  []string        // bearer tokens in the order of the logins
	tokens  map[string]bool // secrets of valid tokens
	errors  map[string]error
	leafs   ca.Root
	rules   proxycfg.Rules
	kind    catalog.Kind   // of the proxy
	config  map[string]any // of the proxy
	public  int            // port of the proxy
	service int            // port of the service
	life    time.Duration  // validity of leaf certificates
	names   string         // the response to all DNS queries; "" returns the query
	delayed string         // the method whose open streams ignore changes
	onLogin func()         // runs when a token exists, before the response; may be nil

	table []proxycfg.Name // nil for servers of a release without names
}

// server is a fake server.
type server struct {
	*cluster
	grpc    *grpc.Server
	address netip.AddrPort
	cutOff  string // the method that fails as without a leader
}

// serverCodec encodes like real servers: protobuf for generated messages, and JSON for the others.
type serverCodec struct{ jsonCodec }

func (c serverCodec) Marshal(m any) ([]byte, error) {
	if m, ok := m.(proto.Message); ok {
		return proto.Marshal(m)
	}
	return c.jsonCodec.Marshal(m)
}

func (c serverCodec) Unmarshal(data []byte, m any) error {
	if m, ok := m.(proto.Message); ok {
		return proto.Unmarshal(data, m)
	}
	return c.jsonCodec.Unmarshal(data, m)
}

func newCluster(t *testing.T) *cluster {
	t.Helper()
	root, err := ca.BuiltIn{}.NewRoot(t.Context(), ca.RootSpec{Settings: ca.Settings{Config: ca.DefaultConfig(), ClusterID: "d9a1a5c4-0000-4000-8000-000000000001"}, Now: time.Now()})
	if err != nil {
		t.Fatal(err)
	}
	c := &cluster{
		t: t, changed: make(chan struct{}), tokens: map[string]bool{}, errors: map[string]error{}, leafs: root,
		rules: proxycfg.Rules{DefaultAllow: true}, life: time.Hour, kind: catalog.KindConnectProxy,
	}
	t.Cleanup(func() { // after the dataplanes, whose logout would wait for a server
		for _, s := range c.started {
			s.grpc.Stop()
		}
	})
	return c
}

// start starts a server on a loopback address. All servers of a cluster have the same port.
func (c *cluster) start(ip string, port int) *server { return c.startCutOff(ip, port, "") }

// startCutOff starts a server that fails calls of a method as without a leader.
func (c *cluster) startCutOff(ip string, port int, method string) *server {
	c.t.Helper()
	if port == 0 { // the port stays free after the server stops, since rebuild opens the same port again
		ports, err := freeport.Take(1)
		if err != nil {
			c.t.Fatal(err)
		}
		port = ports[0]
	}
	l, err := net.Listen("tcp", net.JoinHostPort(ip, strconv.Itoa(port)))
	if err != nil {
		c.t.Fatal(err)
	}
	c.change(func() { c.ips = append(c.ips, ip) })
	s := &server{cluster: c, address: l.Addr().(*net.TCPAddr).AddrPort(), cutOff: method}
	s.grpc = grpc.NewServer(grpc.ForceServerCodec(serverCodec{}), grpc.MaxRecvMsgSize(serverlink.MaxMessage),
		grpc.UnknownServiceHandler(s.answer))
	go func() { _ = s.grpc.Serve(l) }()
	c.started = append(c.started, s)
	return s
}

// change changes the shared state, and wakes the open streams.
func (c *cluster) change(f func()) {
	c.mu.Lock()
	defer c.mu.Unlock()
	f()
	close(c.changed)
	c.changed = make(chan struct{})
}

func (c *cluster) answerNames(with string) { c.change(func() { c.names = with }) }

func (c *cluster) count() int {
	c.mu.Lock()
	defer c.mu.Unlock()
	return len(c.logins)
}

// check returns the error of a call that is denied.
func (c *cluster) check(ctx context.Context, method string) error {
	md, _ := metadata.FromIncomingContext(ctx)
	c.mu.Lock()
	defer c.mu.Unlock()
	if err := c.errors[method]; err != nil {
		return err
	}
	if token := strings.Join(md.Get(serverlink.TokenHeader), ","); method != loginMethod && !c.tokens[token] {
		return status.Error(codes.Unauthenticated, "unauthenticated: ACL not found")
	}
	return nil
}

// answer implements all methods of a server.
func (s *server) answer(_ any, stream grpc.ServerStream) error {
	method, _ := grpc.MethodFromServerStream(stream)
	ctx := stream.Context()
	if err := s.check(ctx, method); err != nil {
		return err
	}
	if method == s.cutOff {
		return status.Error(codes.Unavailable, "no leader")
	}
	switch method {
	case loginMethod:
		return unary(stream, s.login)
	case logoutMethod:
		return unary(stream, func(r *pbacl.LogoutRequest) any {
			s.change(func() { delete(s.tokens, r.Token) })
			return &pbacl.LogoutResponse{}
		})
	case featuresMethod:
		return stream.SendMsg(&pbdataplane.GetSupportedDataplaneFeaturesResponse{
			SupportedDataplaneFeatures: []*pbdataplane.DataplaneFeatureSupport{
				{FeatureName: pbdataplane.DataplaneFeatures_DATAPLANE_FEATURES_WATCH_SERVERS, Supported: true},
			},
		})
	case watchMethod:
		return s.repeat(stream, method, s.list)
	case bootstrapMethod:
		return stream.SendMsg(&pbdataplane.GetEnvoyBootstrapParamsResponse{NodeName: "n"})
	case followMethod:
		var r struct{ ID, Node, CSR string }
		if err := stream.RecvMsg(&r); err != nil {
			return err
		}
		if r.Node != "n" {
			return status.Error(codes.InvalidArgument, "unknown node")
		}
		return s.repeat(stream, method, func() any { return s.snapshot(r.ID, r.CSR) })
	case namesMethod:
		if s.nameTable() != nil {
			return s.repeat(stream, method, func() any { return s.nameTable() })
		}
	case queryMethod:
		return unary(stream, s.query)
	case xdsMethod:
		for in := new(wrapperspb.StringValue); stream.RecvMsg(in) == nil; {
			if err := s.check(ctx, method); err != nil {
				_ = stream.SendMsg(wrapperspb.String(proxycfg.RevokedVersion)) // field 1, as in a response
				return err
			}
			if err := stream.SendMsg(wrapperspb.String("you said " + in.Value)); err != nil {
				return err
			}
		}
		return status.Error(codes.Aborted, "that was all: 100 %")
	}
	return status.Error(codes.Unimplemented, method)
}

func unary[R any](stream grpc.ServerStream, handle func(*R) any) error {
	request := new(R)
	if err := stream.RecvMsg(request); err != nil {
		return err
	}
	return stream.SendMsg(handle(request))
}

// login accepts any bearer token.
func (s *server) login(r *pbacl.LoginRequest) any {
	var secret string
	s.change(func() {
		s.logins = append(s.logins, r.BearerToken)
		secret = fmt.Sprintf("token-%d", len(s.logins))
		s.tokens[secret] = true
		if s.onLogin != nil {
			s.onLogin()
		}
	})
	return &pbacl.LoginResponse{Token: &pbacl.LoginToken{SecretId: secret}}
}

func (s *server) list() any {
	s.mu.Lock()
	defer s.mu.Unlock()
	list := &pbserverdiscovery.WatchServersResponse{}
	for _, ip := range s.ips {
		list.Servers = append(list.Servers, &pbserverdiscovery.Server{Address: ip})
	}
	return list
}

func (s *server) nameTable() []proxycfg.Name {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.table
}

func (s *server) query(r *pbdns.QueryRequest) any {
	s.mu.Lock()
	defer s.mu.Unlock()
	return &pbdns.QueryResponse{Msg: []byte(cmp.Or(s.names, fmt.Sprintf("answer to %s over %d", r.Msg, r.Protocol)))}
}

// repeat sends a message now and after each change, until the call is denied or ends.
func (s *server) repeat(stream grpc.ServerStream, method string, say func() any) error {
	for {
		if err := s.check(stream.Context(), method); err != nil {
			return err
		}
		s.mu.Lock()
		changed := s.changed
		if method == s.delayed {
			changed = nil
		}
		s.mu.Unlock()
		if err := stream.SendMsg(say()); err != nil {
			return err
		}
		select {
		case <-changed:
		case <-stream.Context().Done():
			return nil
		}
	}
}

// snapshot is the configuration of the sidecar of web.
func (s *server) snapshot(id, csr string) *proxycfg.Snapshot {
	s.mu.Lock()
	defer s.mu.Unlock()
	signed := s.sign(csr)
	return &proxycfg.Snapshot{
		Proxy: catalog.Service{
			Kind: s.kind, ID: id, Service: id, Address: "127.0.0.1", Port: s.public, Scope: tenancy.Default,
			Proxy: catalog.Proxy{DestinationServiceName: "web", LocalServicePort: s.service, Config: s.config},
		},
		Datacenter: "dc1", TrustDomain: trustDomain, Leaf: proxycfg.Leaf{Chain: signed}, Roots: []string{s.leafs.RootCert}, Rules: s.rules,
	}
}

const trustDomain = "d9a1a5c4-0000-4000-8000-000000000001.consul"

// logTo returns a log and its lines.
func logTo(t *testing.T) (*slog.Logger, *testkit.Buffer) {
	out := &testkit.Buffer{}
	log, _, _, err := logging.New(logging.Config{Level: "debug"}, out)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() {
		if t.Failed() {
			t.Log(out)
		}
	})
	return log, out
}

// sign signs a leaf certificate of web for the key of a request. s.mu is held.
func (s *server) sign(csr string) string {
	block, _ := pem.Decode([]byte(csr))
	request, err := x509.ParseCertificateRequest(block.Bytes)
	if err != nil {
		s.t.Error(err)
		return ""
	}
	id := ca.ServiceID{TrustDomain: trustDomain, Datacenter: "dc1", Service: "web", Scope: tenancy.Default}
	template := &x509.Certificate{
		SerialNumber: big.NewInt(time.Now().UnixNano()), URIs: []*url.URL{id.URI()}, NotBefore: time.Now().Add(-time.Minute), NotAfter: time.Now().Add(s.life),
		KeyUsage: x509.KeyUsageDigitalSignature, ExtKeyUsage: []x509.ExtKeyUsage{x509.ExtKeyUsageClientAuth, x509.ExtKeyUsageServerAuth},
	}
	der, err := ca.BuiltIn{}.Sign(context.Background(), &s.leafs, template, request.PublicKey)
	if err != nil {
		s.t.Error(err)
	}
	return string(pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: der}))
}
