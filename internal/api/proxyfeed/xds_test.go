package proxyfeed_test

import (
	"bytes"
	"context"
	"fmt"
	"log/slog"
	"net"
	"strings"
	"sync"
	"testing"

	core "github.com/envoyproxy/go-control-plane/envoy/config/core/v3"
	discoveryv3 "github.com/envoyproxy/go-control-plane/envoy/service/discovery/v3"
	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/credentials/insecure"
	"google.golang.org/grpc/metadata"
	"google.golang.org/grpc/status"
	"google.golang.org/protobuf/types/known/structpb"

	"github.com/lictor/lictor/internal/api/grpcserver"
	"github.com/lictor/lictor/internal/api/v1/catalogapi"
	"github.com/lictor/lictor/internal/api/xdsserver"
	"github.com/lictor/lictor/internal/mesh/proxycfg"
	"github.com/lictor/lictor/internal/mesh/xds"
	"github.com/lictor/lictor/internal/model/acl"
	"github.com/lictor/lictor/internal/model/catalog"
	"github.com/lictor/lictor/internal/model/tenancy"
	"github.com/lictor/lictor/test/support/tier"
)

// xdsServer serves xDS over TCP.
type xdsServer struct {
	*proxied
	addr     string
	policy   *acl.Policy // of all proxies
	ownLeafs bool        // each proxy has a leaf of its own

	mu      sync.Mutex // guards the fields below
	leaf    string
	rotated chan struct{} // closed by the next rotation
}

func serveXDS(t testing.TB) *xdsServer {
	s := &xdsServer{proxied: newProxied(t), leaf: "leaf-0", rotated: make(chan struct{})}
	l, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	s.addr, s.policy = l.Addr().String(), s.Policy(tenancy.Default, "web", webRules)
	api := &xdsserver.API{Server: true, Log: slog.New(slog.DiscardHandler)}
	server := (&grpcserver.API{Server: true, Rows: api.Methods(), Source: s, Resolver: s.Resolver, Log: api.Log}).NewServer(nil)
	served := make(chan error, 1)
	go func() { served <- server.Serve(l) }()
	t.Cleanup(func() {
		server.Close()
		<-served
	})
	return s
}

func (s *xdsServer) rotate(leaf string) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.leaf = leaf
	close(s.rotated)
	s.rotated = make(chan struct{})
}

func (s *xdsServer) latest() (leaf string, rotated <-chan struct{}) {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.leaf, s.rotated
}

// Follow adds leafs to the snapshots and sends again after a rotation, like an agent.
func (s *xdsServer) Follow(ctx context.Context, p proxycfg.Proxy, authorize func(catalog.Service) error, send func(*proxycfg.Snapshot)) error {
	var mu sync.Mutex
	var snapshot *proxycfg.Snapshot
	sendLatest := func() {
		if snapshot != nil {
			now := *snapshot
			now.Leaf.Chain, _ = s.latest()
			now.Leaf.Key = "key"
			if s.ownLeafs {
				now.Leaf.Chain += " of " + p.ID
			}
			send(&now)
		}
	}
	var rotations sync.WaitGroup
	defer rotations.Wait()
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	rotations.Go(func() {
		for {
			_, rotated := s.latest()
			mu.Lock()
			sendLatest()
			mu.Unlock()
			select {
			case <-rotated:
			case <-ctx.Done():
				return
			}
		}
	})
	return s.proxies.Follow(ctx, p, authorize, func(now *proxycfg.Snapshot) {
		mu.Lock()
		defer mu.Unlock()
		snapshot = now
		sendLatest()
	})
}

// envoy is a client of a sidecar that subscribes like Envoy.
type envoy struct {
	discoveryv3.AggregatedDiscoveryService_DeltaAggregatedResourcesClient
	token *acl.Token
}

// connect registers a sidecar of web with a token of its own and subscribes to its configuration.
func (s *xdsServer) connect(id string, port int) *envoy {
	s.T.Helper()
	own := sidecar("api", "db")
	own.ID, own.Port, own.Proxy.Upstreams[1].LocalBindPort = id, port, 9001
	s.catalog.Register(catalogapi.Registration{Node: catalog.Node{Node: "n2", Address: "10.1.0.1"}, Service: &own})
	e := &envoy{token: s.Token(tenancy.Default, acl.Token{Policies: []acl.Link{{ID: s.policy.ID}}})}
	e.AggregatedDiscoveryService_DeltaAggregatedResourcesClient = s.dial(e.token)
	for _, r := range []*discoveryv3.DeltaDiscoveryRequest{
		{Node: proxyNode(id, "n2"), TypeUrl: string(xds.Cluster)}, {TypeUrl: string(xds.Listener)},
		{TypeUrl: string(xds.Endpoint), ResourceNamesSubscribe: []string{"local_app"}},
		{TypeUrl: string(xds.Secret), ResourceNamesSubscribe: []string{"leaf", "roots", "callers"}},
	} {
		_ = e.Send(r) // Recv returns the same error
	}
	return e
}

// dial opens a stream.
func (s *xdsServer) dial(token *acl.Token) discoveryv3.AggregatedDiscoveryService_DeltaAggregatedResourcesClient {
	s.T.Helper()
	conn, err := grpc.NewClient(s.addr, grpc.WithTransportCredentials(insecure.NewCredentials()), grpc.WithReadBufferSize(4096), grpc.WithWriteBufferSize(1024))
	if err != nil {
		s.T.Fatal(err)
	}
	s.T.Cleanup(func() { _ = conn.Close() })
	ctx := metadata.AppendToOutgoingContext(s.T.Context(), "x-consul-token", token.SecretID.Reveal())
	stream, err := discoveryv3.NewAggregatedDiscoveryServiceClient(conn).DeltaAggregatedResources(ctx)
	if err != nil {
		s.T.Fatal(err)
	}
	return stream
}

func proxyNode(id, node string) *core.Node {
	return &core.Node{Id: id, Metadata: &structpb.Struct{Fields: map[string]*structpb.Value{"node_name": structpb.NewStringValue(node)}}}
}

// next returns the resources of the next response, which it acknowledges.
func (e *envoy) next() (map[string]*discoveryv3.Resource, error) {
	r, err := e.Recv()
	if err != nil {
		return nil, err
	}
	_ = e.Send(&discoveryv3.DeltaDiscoveryRequest{TypeUrl: r.TypeUrl, ResponseNonce: r.Nonce})
	all := map[string]*discoveryv3.Resource{}
	for _, x := range r.Resources {
		all[x.Name] = x
	}
	return all, nil
}

// await reads responses until a resource has a text.
func (e *envoy) await(t testing.TB, name, text string) {
	t.Helper()
	for {
		all, err := e.next()
		if err != nil {
			t.Fatal(err)
		}
		if r := all[name]; r != nil && bytes.Contains(r.Resource.Value, []byte(text)) {
			return
		}
	}
}

// allow replaces the intentions to web: the given number of sources may call it.
func (s *xdsServer) allow(prefix string, count int) {
	s.T.Helper()
	var sources []string
	for i := range count {
		sources = append(sources, fmt.Sprintf(`{"Name":"%s-%d","Action":"allow"}`, prefix, i))
	}
	s.Set(tenancy.Default, `{"Kind":"service-intentions","Name":"web","Sources":[`+strings.Join(sources, ",")+`]}`)
}

func TestXDS_LeafRotatesDuringChanges(t *testing.T) {
	t.Parallel()
	s := serveXDS(t)
	e := s.connect("web-1", 21001)
	for n := range 100 {
		leaf, caller := fmt.Sprint("leaf-", n+1), fmt.Sprint("caller-", n+1)
		go s.rotate(leaf)
		s.allow(caller, 1)
		for hasLeaf, hasCaller := false, false; !hasLeaf || !hasCaller; {
			all, err := e.next()
			if err != nil {
				t.Fatal(err)
			}
			hasLeaf = hasLeaf || all["leaf"] != nil && bytes.Contains(all["leaf"].Resource.Value, []byte(leaf))
			hasCaller = hasCaller || all["callers"] != nil && bytes.Contains(all["callers"].Resource.Value, []byte(caller))
		}
	}
}

// A proxy that reads nothing delays no other, and changes do not queue up for it. Once it reads again, it learns that its
// token is gone.
func TestXDS_ProxyDoesNotRead(t *testing.T) {
	tier.In(t, "ci:long")
	t.Parallel()
	const changes = 40
	s := serveXDS(t)
	s.allow("first", 200)
	slow, other := s.connect("web-1", 21001), s.connect("web-2", 21002)
	slow.await(t, "callers", "first-199")
	for n := range changes { // together more than the flow control permits
		s.allow(fmt.Sprint("change-", n), 200)
		other.await(t, "callers", fmt.Sprintf("change-%d-199", n))
	}
	if err := s.Tokens.Delete(t.Context(), s.Root, tenancy.Default, slow.token.AccessorID, nil); err != nil {
		t.Fatal(err)
	}
	s.allow("secret", 1)
	other.await(t, "callers", "secret-0")
	received := 0
	for {
		all, err := slow.next()
		if err != nil {
			if code := status.Code(err); code != codes.Unauthenticated {
				t.Errorf("the stream ended with %v", err)
			}
			break
		}
		if all["callers"] == nil {
			continue
		}
		received++
		if bytes.Contains(all["callers"].Resource.Value, []byte("secret-0")) {
			t.Error("the proxy received a change after its token was deleted")
		}
	}
	if received >= changes/2 {
		t.Errorf("%d changes were kept for the proxy", received)
	}
}
