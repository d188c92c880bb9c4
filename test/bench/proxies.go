package main

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net"
	"net/http"
	"os"
	"slices"
	"strings"
	"sync"
	"time"

	core "github.com/envoyproxy/go-control-plane/envoy/config/core/v3"
	discovery "github.com/envoyproxy/go-control-plane/envoy/service/discovery/v3"
	"google.golang.org/grpc"
	"google.golang.org/grpc/credentials/insecure"
	"google.golang.org/grpc/metadata"
	"google.golang.org/protobuf/types/known/structpb"
)

// Shape of the mesh: each service has two upstreams.
const (
	perService = 50 // proxies
	meshNode   = "cluster"
	perAddress = 200 // proxies with the same source address, as behind a load balancer
	starting   = 256 // concurrent proxies without a first configuration
)

// intentionPath is the route for the intention about all proxies.
const intentionPath = "/v1/connect/intentions/exact"

const typePrefix = "type.googleapis.com/envoy."

// Resource types that a proxy subscribes to.
const (
	clusterType  = typePrefix + "config.cluster.v3.Cluster"
	endpointType = typePrefix + "config.endpoint.v3.ClusterLoadAssignment"
	listenerType = typePrefix + "config.listener.v3.Listener"
	secretType   = typePrefix + "extensions.transport_sockets.tls.v3.Secret"
)

// mesh is a set of proxies that exist only in the catalog. Each reads its configuration over its own connection.
type mesh struct {
	p       *process
	proxies int
	tokens  []string       // by service
	updated chan error     // receives a value when a proxy has new rules for its callers
	reading sync.WaitGroup // of all proxies
	stop    context.CancelFunc
	changes int // of the intention

	startCPU    time.Duration // of the server, for the first configuration of all proxies
	startMemory int           // likewise
}

func (m *mesh) name(i int) string { return fmt.Sprintf("mesh-%d", i%len(m.tokens)) }

func newMesh(p *process, proxies int) *mesh {
	return &mesh{p: p, proxies: proxies, tokens: make([]string, max(1, proxies/perService)), updated: make(chan error, proxies)}
}

// startMesh registers proxies and waits until all have their configuration.
func startMesh(ctx context.Context, p *process, proxies int) (*mesh, error) {
	m := newMesh(p, proxies)
	if err := m.register(ctx); err != nil {
		return nil, err
	}
	return m, p.while("proxies-start", func() error { return m.start(ctx) })
}

// start connects the proxies and waits until all have their configuration.
func (m *mesh) start(ctx context.Context) error {
	p, proxies := m.p, m.proxies
	spent, err := p.cpu()
	if err != nil {
		return err
	}
	before, err := p.memory()
	if err != nil {
		return err
	}
	ctx, m.stop = context.WithCancel(ctx)
	for i := range proxies {
		if i >= starting {
			if err := m.await(ctx, 1); err != nil {
				return err
			}
		}
		m.reading.Go(func() {
			if err := m.read(ctx, i); ctx.Err() == nil {
				m.updated <- fmt.Errorf("proxy %d: %w", i, err)
			}
		})
	}
	if err := m.await(ctx, min(starting, proxies)); err != nil {
		return err
	}
	if err := settle(ctx, p); err != nil {
		return err
	}
	started, err := p.cpu()
	if err != nil {
		return err
	}
	after, err := p.memory()
	m.startCPU, m.startMemory = started-spent, after-before
	return err
}

func (m *mesh) close() {
	if m != nil && m.stop != nil {
		m.stop()
		m.reading.Wait()
	}
}

// errNoUpdate is the error of builds that do not configure proxies without a client agent.
var errNoUpdate = errors.New("no proxy has received an update for 30 seconds")

// await waits for a number of updates.
func (m *mesh) await(ctx context.Context, count int) error {
	timeout := time.NewTimer(time.Minute)
	defer timeout.Stop()
	for range count {
		timeout.Reset(30 * time.Second)
		select {
		case <-timeout.C:
			return errNoUpdate
		case err := <-m.updated:
			if err != nil {
				return err
			}
		case <-ctx.Done():
			return ctx.Err()
		}
	}
	return nil
}

// update is the cost of a change that many clients wait for.
type update struct {
	took            time.Duration // until the last client has it
	server, clients time.Duration // processor time; that of the clients is needed for the measurement only
}

// change changes an intention about all proxies.
func (m *mesh) change(ctx context.Context) (out update, err error) {
	m.changes++
	action := []string{"deny", "allow"}[m.changes%2]
	before, err := m.p.cpu()
	if err != nil {
		return out, err
	}
	own, err := cpuTime(os.Getpid())
	if err != nil {
		return out, err
	}
	began := time.Now()
	if _, err := m.p.call(http.MethodPut, intentionPath+"?source=*&destination=*", fmt.Sprintf(`{"Action":%q}`, action), nil); err != nil {
		return out, err
	}
	if err := m.await(ctx, m.proxies); err != nil {
		return out, err
	}
	out.took = time.Since(began)
	after, err := m.p.cpu()
	if err != nil {
		return out, err
	}
	ownAfter, err := cpuTime(os.Getpid())
	out.server, out.clients = after-before, ownAfter-own
	return out, err
}

// measureProxies changes an intention about all proxies of a server.
func (b *bench) measureProxies(ctx context.Context) error {
	meshes := make([]*mesh, len(b.sides))
	for i, s := range b.sides {
		p, err := s.start("proxies", "")
		if err != nil {
			return err
		}
		defer p.stop()
		m, err := startMesh(ctx, p, b.proxies)
		defer m.close()
		if i > 0 && errors.Is(err, errNoUpdate) {
			continue
		}
		if err != nil {
			return err
		}
		meshes[i] = m
		s.add("configured", milliseconds(m.startCPU)/float64(b.proxies))
		s.add("proxy", float64(m.startMemory)/float64(b.proxies)/1024)
		if err := p.profile("proxies-heap", "heap"); err != nil {
			return err
		}
	}
	if err := b.alternate(func(i int, s *side) error {
		if meshes[i] == nil {
			return nil
		}
		u, err := meshes[i].change(ctx)
		if err == nil {
			s.addUpdate("proxies", u)
		}
		return err
	}); err != nil {
		return err
	}
	return meshes[0].profile(ctx)
}

// profile saves a profile of several changes, since a single one is too short for it.
func (m *mesh) profile(ctx context.Context) error {
	if m.p.profiles == "" {
		return nil
	}
	return m.p.while("proxies", func() error {
		for began := time.Now(); time.Since(began) < profileTime; {
			if _, err := m.change(ctx); err != nil {
				return err
			}
		}
		return nil
	})
}

func (s *side) addUpdate(line string, u update) {
	s.add(line, u.took.Seconds())
	s.cpu[line] = append(s.cpu[line], u.server.Seconds())
	s.add(line+"-clients", u.clients.Seconds())
}

// register registers the proxies and creates a token for each service.
func (m *mesh) register(ctx context.Context) error {
	for i := range m.tokens {
		var token struct{ SecretID string }
		if _, err := m.p.call(http.MethodPut, "/v1/acl/token", fmt.Sprintf(`{"ServiceIdentities":[{"ServiceName":%q}]}`, m.name(i)), &token); err != nil {
			return err
		}
		m.tokens[i] = token.SecretID
	}
	return each(ctx, m.p.addr, loaders, m.proxies, func(c *conn, i int) error {
		_, err := c.do(http.MethodPut, "/v1/catalog/register", fmt.Sprintf(`{"Node":%q,"Address":"127.0.0.1",
			"SkipNodeUpdate":%v,"Service":{"Kind":"connect-proxy","ID":"proxy-%d","Service":"%s-sidecar-proxy",
			"Address":"127.2.%d.%d","Port":20000,"Proxy":{"DestinationServiceName":%q,"LocalServicePort":8080,
			"Upstreams":[{"DestinationName":%q,"LocalBindPort":9001},{"DestinationName":%q,"LocalBindPort":9002}]}}}`,
			meshNode, i > 0, i, m.name(i), i/250, i%250, m.name(i), m.name(i+1), m.name(i+2)))
		return err
	})
}

// call sends a request, and decodes the response into out unless that is nil.
func (p *process) call(method, path, body string, out any) (int, error) {
	req, err := http.NewRequest(method, "http://"+p.addr+path, strings.NewReader(body))
	if err != nil {
		return 0, err
	}
	req.Header.Set("X-Consul-Token", management)
	res, err := http.DefaultClient.Do(req)
	if err != nil {
		return 0, err
	}
	defer res.Body.Close()
	text, err := io.ReadAll(res.Body)
	if err == nil && res.StatusCode != http.StatusOK {
		err = fmt.Errorf("%s %s: %s %s", method, path, res.Status, text)
	}
	if err != nil || out == nil {
		return res.StatusCode, err
	}
	return res.StatusCode, json.Unmarshal(text, out)
}

// read is a proxy that subscribes like Envoy, ignores the resources, and reports each change of the rules for callers.
func (m *mesh) read(ctx context.Context, i int) error {
	from := &net.Dialer{LocalAddr: &net.TCPAddr{IP: net.IPv4(127, 0, 1, byte(1+i/perAddress))}}
	conn, err := grpc.NewClient("passthrough:///"+m.p.grpc, grpc.WithTransportCredentials(insecure.NewCredentials()),
		grpc.WithReadBufferSize(4096), grpc.WithWriteBufferSize(1024),
		grpc.WithContextDialer(func(ctx context.Context, addr string) (net.Conn, error) { return from.DialContext(ctx, "tcp", addr) }))
	if err != nil {
		return err
	}
	defer conn.Close()
	stream, err := discovery.NewAggregatedDiscoveryServiceClient(conn).DeltaAggregatedResources(metadata.AppendToOutgoingContext(ctx, "x-consul-token", m.tokens[i%len(m.tokens)]))
	if err != nil {
		return err
	}
	node := &core.Node{Id: fmt.Sprintf("proxy-%d", i), Metadata: &structpb.Struct{Fields: map[string]*structpb.Value{"node_name": structpb.NewStringValue(meshNode)}}}
	for _, r := range []*discovery.DeltaDiscoveryRequest{
		{Node: node, TypeUrl: clusterType}, {TypeUrl: listenerType},
		{TypeUrl: secretType, ResourceNamesSubscribe: []string{"leaf", "roots", "callers"}},
	} {
		_ = stream.Send(r) // Recv returns the same error
	}
	for known := ""; ; {
		response, err := stream.Recv()
		if err != nil {
			return cmp.Or(ctx.Err(), err)
		}
		request := &discovery.DeltaDiscoveryRequest{TypeUrl: response.TypeUrl, ResponseNonce: response.Nonce}
		_ = stream.Send(request)
		switch response.TypeUrl {
		case clusterType:
			var names []string
			for _, c := range response.Resources {
				names = append(names, c.Name)
			}
			_ = stream.Send(&discovery.DeltaDiscoveryRequest{TypeUrl: endpointType, ResourceNamesSubscribe: names})
		case secretType:
			at := slices.IndexFunc(response.Resources, func(r *discovery.Resource) bool { return r.Name == "callers" })
			if at >= 0 && response.Resources[at].Version != known {
				known = response.Resources[at].Version
				m.updated <- nil
			}
		}
	}
}
