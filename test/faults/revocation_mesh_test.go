//go:build ci || release

package faults

import (
	"bufio"
	"context"
	"crypto/tls"
	"errors"
	"fmt"
	"io"
	"net"
	"net/http"
	"net/http/httptest"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/hashicorp/consul/api"
	"google.golang.org/grpc"
	"google.golang.org/grpc/credentials/insecure"
	"google.golang.org/grpc/health"
	healthpb "google.golang.org/grpc/health/grpc_health_v1"

	"github.com/lictor/lictor/internal/dev/awslocal"
	"github.com/lictor/lictor/internal/dev/awslocal/taskrun"
	"github.com/lictor/lictor/internal/lib/taskdef"
	"github.com/lictor/lictor/test/support/cluster"
	"github.com/lictor/lictor/test/support/ecstask"
)

// calleeNames are services that are named for their proxy and protocol.
var calleeNames = []string{"builtin-tcp", "builtin-http", "builtin-grpc", "envoy-tcp", "envoy-http", "envoy-grpc"}

// revocationMesh is a cluster in which tasks of web call the services of calleeNames.
type revocationMesh struct {
	*cluster.Cluster
	t      *testing.T
	server *cluster.Agent // of client; not the first leader, if there are others
	client *api.Client
	ecs    *ecstask.ECS
	app    int // the port of the application of all tasks
}

func startRevocationMesh(t *testing.T, servers int) *revocationMesh {
	t.Helper()
	var roles []awslocal.Role
	for _, name := range calleeNames {
		roles = append(roles, awslocal.DemoServiceRole(name, name))
	}
	aws := startAWS(t, roles...)
	m := &revocationMesh{t: t, app: serveHealth(t)}
	m.Cluster = startWith(t, cluster.Config{Dir: t.TempDir(), Binary: consulBinary(), Servers: servers, RaftMultiplier: 3, Env: awsEnv(aws)})
	if m.server = m.Servers[0]; m.server == leaderOf(t, m.Cluster) {
		m.server = m.Servers[servers-1]
	}
	var err error
	m.client, err = api.NewClient(&api.Config{Address: m.server.HTTP, Token: cluster.Management})
	must(t, err)
	must(t, ecstask.SetUp(m.client))
	m.ecs, err = ecstask.New(t.TempDir(), aws, m.Cluster, 14, time.Second)
	must(t, err)
	t.Cleanup(func() { must(t, m.ecs.Close()) })
	entries := []api.ConfigEntry{&api.ServiceIntentionsConfigEntry{
		Kind: api.ServiceIntentions, Name: "*", Sources: []*api.SourceIntention{{Name: "web", Action: api.IntentionActionAllow}},
	}}
	for _, name := range calleeNames {
		_, protocol, _ := strings.Cut(name, "-")
		entries = append(entries, &api.ServiceConfigEntry{Kind: api.ServiceDefaults, Name: name, Protocol: protocol})
	}
	for _, e := range entries {
		again(t, func() error { _, _, err := m.client.ConfigEntries().Set(e, nil); return err })
	}
	return m
}

// serveHealth starts an application with HTTP and gRPC's health service on one port.
func serveHealth(t *testing.T) int {
	rpc := grpc.NewServer()
	healthpb.RegisterHealthServer(rpc, health.NewServer())
	s := httptest.NewUnstartedServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if r.ProtoMajor == 2 {
			rpc.ServeHTTP(w, r)
		}
	}))
	s.Config.Protocols = &http.Protocols{}
	s.Config.Protocols.SetHTTP1(true)
	s.Config.Protocols.SetUnencryptedHTTP2(true)
	s.Start()
	t.Cleanup(s.Close)
	return s.Listener.Addr().(*net.TCPAddr).Port
}

// meshTask is a task with the addresses of its proxy.
type meshTask struct {
	*taskrun.Task
	ecstask.Service
	public, upstream string
}

// run starts tasks with sidecars, and waits until they are healthy.
func (m *revocationMesh) run(services ...ecstask.Service) (all []*meshTask) {
	t := m.t
	for _, s := range services {
		s.Port, s.Sidecar, s.Restarts = m.app, true, true
		task, upstream, err := m.ecs.Run(s, nil)
		must(t, err)
		t.Cleanup(func() {
			if t.Failed() {
				t.Logf("%s printed:\n%s", s.Name, task.Log(ecstask.Sidecar))
			}
		})
		all = append(all, &meshTask{Task: task, Service: s, upstream: upstream})
	}
	ctx, cancel := context.WithTimeout(t.Context(), 3*requestTimeout)
	defer cancel()
	for _, task := range all {
		must(t, task.Await(ctx, ecstask.Sidecar, taskdef.ConditionHealthy))
		proxies, _, err := m.client.Catalog().Connect(task.Name, "", nil)
		must(t, err)
		for _, p := range proxies {
			if strings.Contains(p.ServiceID, task.ID) {
				task.public = fmt.Sprint("127.0.0.1:", p.ServicePort)
			}
		}
	}
	return all
}

// copyLeaf returns the certificate and key that a server has for the token of a task.
func (m *revocationMesh) copyLeaf(task *meshTask) *tls.Config {
	tokens, _, err := m.client.ACL().TokenList(nil)
	must(m.t, err)
	for _, token := range tokens {
		if !strings.Contains(token.Description, task.ID) {
			continue
		}
		leaf, _, err := m.client.Agent().ConnectCALeaf(task.Name, &api.QueryOptions{Token: token.SecretID})
		must(m.t, err)
		pair, err := tls.X509KeyPair([]byte(leaf.CertPEM), []byte(leaf.PrivateKeyPEM))
		must(m.t, err)
		return &tls.Config{Certificates: []tls.Certificate{pair}, InsecureSkipVerify: true} // the callee's certificate is not tested
	}
	m.t.Fatalf("task %s has no token", task.ID)
	return nil
}

// heldConn is a client with a single connection, which it never replaces.
type heldConn struct {
	net.Conn
	service string
	call    func(context.Context) error
	watch   func() error  // opens a gRPC stream, on which nothing is sent after the first message
	ended   chan struct{} // closed when a read has failed
	end     func()
}

// Read implements net.Conn.
func (c *heldConn) Read(b []byte) (int, error) {
	n, err := c.Conn.Read(b)
	if err != nil {
		c.end()
	}
	return n, err
}

// holdConn connects to a service at an address, with a leaf unless that is nil, and makes a call.
func holdConn(t *testing.T, service, address string, leaf *tls.Config) (*heldConn, error) {
	conn, err := net.DialTimeout("tcp", address, requestTimeout)
	if err != nil {
		return nil, err
	}
	if leaf != nil {
		conn = tls.Client(conn, leaf)
	}
	t.Cleanup(func() { _ = conn.Close() })
	c := &heldConn{Conn: conn, service: service, ended: make(chan struct{}), watch: func() error { return nil }}
	c.end = sync.OnceFunc(func() { close(c.ended) })
	if strings.HasSuffix(service, "grpc") {
		c.useGRPC(t, address)
	} else {
		c.useHTTP(t, address)
	}
	return c, c.callInTime()
}

// useHTTP makes calls without http.Transport, which closes a connection if its writing goroutine is 50 ms late.
func (c *heldConn) useHTTP(t *testing.T, address string) {
	results := make(chan error, 1)
	go func() {
		defer close(results)
		for reader := bufio.NewReader(c); ; {
			response, err := http.ReadResponse(reader, nil)
			result := err
			if err == nil {
				result = checkResponse(response)
			}
			select {
			case results <- result:
			case <-t.Context().Done():
				return
			}
			if err != nil {
				return
			}
		}
	}()
	c.call = func(ctx context.Context) error {
		deadline, _ := ctx.Deadline()
		_ = c.SetWriteDeadline(deadline)
		request, _ := http.NewRequest(http.MethodPost, "http://"+address, nil)
		if err := request.Write(c); err != nil {
			return err
		}
		select {
		case err, open := <-results:
			if !open {
				return errEnded
			}
			return err
		case <-ctx.Done():
			return ctx.Err()
		}
	}
}

var errEnded = errors.New("the connection has ended")

func checkResponse(response *http.Response) error {
	defer response.Body.Close()
	if body, err := io.ReadAll(response.Body); err != nil || response.StatusCode != http.StatusOK {
		return errors.Join(err, fmt.Errorf("%s: %s", response.Status, body))
	}
	return nil
}

func (c *heldConn) useGRPC(t *testing.T, address string) {
	var used atomic.Bool
	dial := func(context.Context, string) (net.Conn, error) {
		if used.Swap(true) {
			return nil, errEnded
		}
		return c, nil
	}
	rpc, err := grpc.NewClient("passthrough:///"+address, grpc.WithContextDialer(dial),
		grpc.WithTransportCredentials(insecure.NewCredentials()))
	must(t, err)
	t.Cleanup(func() { _ = rpc.Close() })
	client, request := healthpb.NewHealthClient(rpc), &healthpb.HealthCheckRequest{}
	c.call = func(ctx context.Context) error { _, err := client.Check(ctx, request); return err }
	c.watch = func() error {
		stream, err := client.Watch(t.Context(), request)
		if err == nil {
			_, err = stream.Recv()
		}
		return err
	}
}

func (c *heldConn) callInTime() error {
	ctx, cancel := context.WithTimeout(context.Background(), requestTimeout)
	defer cancel()
	return c.call(ctx)
}

// awaitConn is holdConn for a call that succeeds eventually.
func awaitConn(t *testing.T, service, address string, leaf *tls.Config) (c *heldConn) {
	t.Helper()
	await(t, func() (err error) { c, err = holdConn(t, service, address, leaf); return err })
	return c
}
