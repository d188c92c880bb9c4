package dataplane

import (
	"bytes"
	"context"
	"crypto/x509"
	"encoding/json"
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

	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/metadata"
	"google.golang.org/grpc/status"
	"google.golang.org/protobuf/encoding/protowire"

	"github.com/lictor/lictor/internal/dev/freeport"
	"github.com/lictor/lictor/internal/lib/logging"
	"github.com/lictor/lictor/internal/mesh/proxycfg"
	"github.com/lictor/lictor/internal/model/ca"
	"github.com/lictor/lictor/internal/model/catalog"
	"github.com/lictor/lictor/internal/model/tenancy"
	"github.com/lictor/lictor/test/support/testkit"
)

// waitTimeout is the timeout for events that a test waits for.
const waitTimeout = time.Minute

// cluster is the shared state of fake servers. They use the gRPC library of real servers.
type cluster struct {
	t            *testing.T
	recoveryTime time.Duration // of the dataplanes that run starts

	mu      sync.Mutex // guards the fields below
	changed chan struct{}
	ips     []string        // of the servers
	logins  []string        // bearer tokens in the order of the logins
	tokens  map[string]bool // secrets of valid tokens
	errors  map[string]error
	leafs   ca.Root
	rules   proxycfg.Rules
	kind    catalog.Kind  // of the proxy
	public  int           // port of the proxy
	service int           // port of the service
	life    time.Duration // validity of leaf certificates
	names   string        // the response to all DNS queries; "" returns the query
	delayed string        // the method whose open streams ignore changes
}

// server is a fake server.
type server struct {
	*cluster
	grpc    *grpc.Server
	address netip.AddrPort
	cutOff  string // the method that fails as without a leader
}

// message is an encoded message, which gRPC sends unchanged.
type message struct{ bytes []byte }

type plainCodec struct{}

func (plainCodec) Name() string                  { return "plain" }
func (plainCodec) Marshal(m any) ([]byte, error) { return m.(*message).bytes, nil }
func (plainCodec) Unmarshal(data []byte, m any) error {
	m.(*message).bytes = bytes.Clone(data)
	return nil
}

func newCluster(t *testing.T) *cluster {
	t.Helper()
	root, err := ca.BuiltIn{}.NewRoot(t.Context(), ca.RootSpec{Settings: ca.Settings{Config: ca.DefaultConfig(), ClusterID: "d9a1a5c4-0000-4000-8000-000000000001"}, Now: time.Now()})
	if err != nil {
		t.Fatal(err)
	}
	return &cluster{t: t, changed: make(chan struct{}), tokens: map[string]bool{}, errors: map[string]error{}, leafs: root, rules: proxycfg.Rules{DefaultAllow: true}, life: time.Hour, kind: catalog.KindConnectProxy}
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
	s.grpc = grpc.NewServer(grpc.ForceServerCodec(plainCodec{}), grpc.UnknownServiceHandler(s.answer))
	go func() { _ = s.grpc.Serve(l) }()
	c.t.Cleanup(s.grpc.Stop)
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
	if token := strings.Join(md.Get(tokenHeader), ","); method != loginMethod && !c.tokens[token] {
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
	var in message
	if err := stream.RecvMsg(&in); err != nil {
		return err
	}
	switch method {
	case loginMethod:
		return stream.SendMsg(s.login(in.bytes))
	case logoutMethod:
		s.change(func() {
			_ = fields(in.bytes, func(_ protowire.Number, token []byte, _ uint64) error { delete(s.tokens, string(token)); return nil })
		})
		return stream.SendMsg(&message{})
	case featuresMethod:
		var all []byte
		for _, feature := range []uint64{featureWatchServers, featureBootstrap} {
			one := protowire.AppendVarint(protowire.AppendTag(nil, 1, protowire.VarintType), feature)
			one = protowire.AppendVarint(protowire.AppendTag(one, 2, protowire.VarintType), 1)
			all = protowire.AppendBytes(protowire.AppendTag(all, 1, protowire.BytesType), one)
		}
		return stream.SendMsg(&message{all})
	case watchMethod:
		return s.repeat(stream, method, func() *message {
			s.mu.Lock()
			defer s.mu.Unlock()
			var all []byte
			for _, ip := range s.ips {
				all = protowire.AppendBytes(protowire.AppendTag(all, 1, protowire.BytesType), appendText(nil, 2, ip))
			}
			return &message{all}
		})
	case bootstrapMethod:
		return stream.SendMsg(&message{appendText(nil, 8, "n")})
	case followMethod:
		var r struct{ ID, Node, CSR string }
		if err := json.Unmarshal(in.bytes, &r); err != nil {
			return err
		}
		if r.Node != "n" {
			return status.Error(codes.InvalidArgument, "unknown node")
		}
		return s.repeat(stream, method, func() *message { return s.snapshot(r.ID, r.CSR) })
	case queryMethod:
		_ = fields(in.bytes, func(field protowire.Number, text []byte, number uint64) error {
			if field == 1 {
				in.bytes = append([]byte("answer to "), text...)
			} else {
				in.bytes = fmt.Appendf(in.bytes, " over %d", number)
			}
			return nil
		})
		s.mu.Lock()
		if s.names != "" {
			in.bytes = []byte(s.names)
		}
		s.mu.Unlock()
		return stream.SendMsg(&message{protowire.AppendBytes(protowire.AppendTag(nil, 1, protowire.BytesType), in.bytes)})
	case xdsMethod:
		for {
			if err := stream.SendMsg(&message{append([]byte("you said "), in.bytes...)}); err != nil {
				return err
			}
			if err := stream.RecvMsg(&in); err != nil {
				return status.Error(codes.Aborted, "that was all: 100 %")
			}
		}
	}
	return status.Error(codes.Unimplemented, method)
}

// login accepts any bearer token.
func (s *server) login(in []byte) *message {
	var secret string
	s.change(func() {
		_ = fields(in, func(field protowire.Number, text []byte, _ uint64) error {
			if field == 2 {
				s.logins = append(s.logins, string(text))
			}
			return nil
		})
		secret = fmt.Sprintf("token-%d", len(s.logins))
		s.tokens[secret] = true
	})
	return &message{protowire.AppendBytes(protowire.AppendTag(nil, 1, protowire.BytesType), appendText(nil, 2, secret))}
}

// repeat sends a message now and after each change, until the call is denied or ends.
func (s *server) repeat(stream grpc.ServerStream, method string, say func() *message) error {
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
func (s *server) snapshot(id, csr string) *message {
	s.mu.Lock()
	defer s.mu.Unlock()
	signed := s.sign(csr)
	text, err := json.Marshal(&proxycfg.Snapshot{
		Proxy: catalog.Service{
			Kind: s.kind, ID: id, Service: id, Address: "127.0.0.1", Port: s.public, Scope: tenancy.Default,
			Proxy: catalog.Proxy{DestinationServiceName: "web", LocalServicePort: s.service},
		},
		Datacenter: "dc1", TrustDomain: trustDomain, Leaf: proxycfg.Leaf{Chain: signed}, Roots: []string{s.leafs.RootCert}, Rules: s.rules,
	})
	if err != nil {
		s.t.Error(err)
	}
	return &message{text}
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
