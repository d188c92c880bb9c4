package dataplane

import (
	"context"
	"crypto/tls"
	"errors"
	"io"
	"net"
	"os"
	"path/filepath"
	"runtime"
	"strconv"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"github.com/lictor/lictor/internal/dev/freeport"
	"github.com/lictor/lictor/internal/lib/command"
	"github.com/lictor/lictor/internal/lib/logging"
	"github.com/lictor/lictor/internal/mesh/builtinproxy"
	"github.com/lictor/lictor/internal/mesh/intention"
	"github.com/lictor/lictor/internal/model/ca"
	"github.com/lictor/lictor/internal/model/catalog"
	"github.com/lictor/lictor/internal/model/configentry"
	"github.com/lictor/lictor/test/support/testkit"
)

// running is a dataplane under test.
type running struct {
	*dataplane
	t      *testing.T
	log    *testkit.Buffer
	stdout testkit.Buffer
	stop   context.CancelFunc
	ended  chan error
	ahead  atomic.Int64 // how far the clock of the token is ahead
}

func envWith(variables map[string]string) *command.Env {
	return &command.Env{Out: os.Stdout, Err: os.Stderr, Getenv: func(name string) string { return variables[name] }}
}

// run starts a dataplane with the address of one server.
func (c *cluster) run(first *server, change func(*Config)) *running {
	c.t.Helper()
	ports, err := freeport.Take(2)
	if err != nil {
		c.t.Fatal(err)
	}
	config := Defaults()
	config.Consul.Addresses, config.Consul.GRPCPort, config.Consul.TLS.Disabled = first.address.Addr().String(), int(first.address.Port()), true
	config.Consul.Credentials.Type = login
	config.Consul.Credentials.Login = Login{AuthMethod: "m", BearerToken: "signed first"}
	config.Proxy = Instance{ID: "web-sidecar-proxy", NodeName: "n"}
	config.Envoy.GracefulPort, config.Envoy.ReadyBindPort, config.Envoy.DrainTimeSeconds = ports[0], ports[1], 0
	change(config)
	log, text := logTo(c.t)
	d, err := newStandalone(config, envWith(c.variables), log)
	if err != nil {
		c.t.Fatal(err)
	}
	d.servers.RecoveryTime = c.recoveryTime
	d.resign = func(context.Context, logging.Secret) (logging.Secret, error) { return "signed again", nil }
	r := &running{dataplane: d, t: c.t, log: text, ended: make(chan error, 1)}
	d.metrics.Out = &r.stdout
	d.token.Now = func() time.Time { return time.Now().Add(time.Duration(r.ahead.Load())) }
	var ctx context.Context
	ctx, r.stop = context.WithCancel(context.Background())
	go func() { r.ended <- d.run(ctx, nil) }()
	c.t.Cleanup(func() {
		r.stop()
		r.end()
	})
	return r
}

// end waits for the end of the dataplane and returns its error.
func (r *running) end() error {
	r.t.Helper()
	select {
	case err := <-r.ended:
		r.ended <- err
		return err
	case <-time.After(waitTimeout):
		r.t.Error("the dataplane does not end")
		return nil
	}
}

func (r *running) awaitReady() {
	r.t.Helper()
	select {
	case <-r.ready:
	case err := <-r.ended:
		r.ended <- err
		r.t.Fatalf("the dataplane has ended: %v", err)
	case <-time.After(waitTimeout):
		r.t.Fatal("the dataplane is not ready")
	}
}

// serve starts a service that sends hello, behind the proxy of the cluster.
func (c *cluster) serve() {
	l, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		c.t.Fatal(err)
	}
	c.t.Cleanup(func() { _ = l.Close() })
	go func() {
		for {
			conn, err := l.Accept()
			if err != nil {
				return
			}
			_, _ = io.WriteString(conn, "hello")
			_ = conn.Close()
		}
	}()
	ports, err := freeport.Take(1)
	if err != nil {
		c.t.Fatal(err)
	}
	c.public, c.service = ports[0], l.Addr().(*net.TCPAddr).Port
}

// call connects to the service through the proxy with a certificate of web.
func (c *cluster) call() error {
	csr, key, err := ca.NewCSR()
	if err != nil {
		return err
	}
	c.mu.Lock()
	chain := (&server{cluster: c}).sign(string(csr))
	c.mu.Unlock()
	cert, err := tls.X509KeyPair([]byte(chain), []byte(key.Reveal()))
	if err != nil {
		return err
	}
	conn, err := tls.Dial("tcp", net.JoinHostPort("127.0.0.1", strconv.Itoa(c.public)), &tls.Config{Certificates: []tls.Certificate{cert}, InsecureSkipVerify: true})
	if err != nil {
		return err
	}
	defer conn.Close()
	got, err := io.ReadAll(conn)
	if err == nil && string(got) != "hello" {
		err = errors.New("it does not say hello")
	}
	return err
}

func TestDataplane_TokenExpires(t *testing.T) {
	c := newCluster(t)
	c.serve()
	r := c.run(c.start("127.0.0.1", 0), func(*Config) {})
	r.awaitReady()
	if err := c.call(); err != nil {
		t.Fatal(err)
	}
	c.change(func() { clear(c.tokens) })
	testkit.Eventually(t, "another login", func() bool { return c.count() == 2 })
	c.change(func() { c.rules.DefaultAllow = false })
	testkit.Eventually(t, "a change in the proxy with the second token", func() bool { return c.call() != nil })
	if got := strings.Join(c.logins, ", "); got != "signed first, signed again" {
		t.Errorf("it has logged in with %s", got)
	}
	r.stop()
	if err := r.end(); err != nil {
		t.Error(err)
	}
	if len(c.tokens) > 0 {
		t.Error("its token is still there")
	}
}

func TestDataplane_ServerStops(t *testing.T) {
	c := newCluster(t)
	c.serve()
	ports, err := freeport.Take(1)
	if err != nil {
		t.Fatal(err)
	}
	first := c.start("127.0.0.1", ports[0])
	c.start("127.0.0.2", ports[0])
	r := c.run(first, func(*Config) {})
	r.awaitReady()
	testkit.Eventually(t, "the server list of the first server", func() bool { return strings.Contains(r.log.String(), "received the list of servers") })
	first.grpc.Stop()
	testkit.Eventually(t, "a connection to another server", func() bool {
		return strings.Contains(r.log.String(), "connected to a server: server=127.0.0.2:"+strconv.Itoa(ports[0]))
	})
	c.change(func() {
		c.rules.Intentions = []intention.Intention{{SourceName: "*", SourceNS: "*", DestinationName: "web", DestinationNS: "default", Action: configentry.Deny}}
	})
	testkit.Eventually(t, "a change from the new server in the proxy", func() bool { return c.call() != nil })
}

func TestDataplane_NodeID(t *testing.T) {
	c := newCluster(t)
	c.serve()
	c.run(c.start("127.0.0.1", 0), func(config *Config) { config.Proxy.NodeName, config.Proxy.NodeID = "", "id" }).awaitReady()
}

func TestGateway_WithoutEnvoy(t *testing.T) {
	c := newCluster(t)
	c.serve()
	c.change(func() { c.kind = catalog.KindAPIGateway })
	err := c.run(c.start("127.0.0.1", 0), func(*Config) {}).end()
	if !errors.Is(err, builtinproxy.ErrGateway) || !strings.Contains(err.Error(), "run this container with an Envoy image") {
		t.Errorf("got %v, want an error that names Envoy's image", err)
	}
}

func TestDataplane_StoppedDuringStart(t *testing.T) {
	c := newCluster(t)
	r := c.run(c.startCutOff("127.0.0.1", 0, bootstrapMethod), func(config *Config) { config.Envoy.ExecutablePath = "/nowhere" })
	testkit.Eventually(t, "a DNS query", func() bool { return strings.Contains(r.log.String(), "request to a server failed; retrying") })
	r.stop()
	if err := r.end(); err != nil {
		t.Error(err)
	}
}

// Such a server can be reached and accepts the dataplane's token.
func TestDataplane_ServerWithoutLeader(t *testing.T) {
	t.Parallel()
	for _, method := range []string{followMethod, xdsMethod} {
		c := newCluster(t)
		c.serve()
		ports, err := freeport.Take(1)
		if err != nil {
			t.Fatal(err)
		}
		first := c.startCutOff("127.0.0.1", ports[0], method)
		c.start("127.0.0.2", ports[0])
		r := c.run(first, func(*Config) {})
		r.awaitReady()
		envoy := r.envoy()
		testkit.Eventually(t, "an answer to Envoy", func() bool {
			_, _, err := exchangeXDS(t.Context(), envoy, "hello")
			return err == nil
		})
	}
}

// rebuild replaces a server with a new one at the same address, without tokens and auth methods.
func (c *cluster) rebuild(s *server) *server {
	c.t.Helper()
	s.grpc.Stop()
	c.change(func() {
		clear(c.tokens)
		c.errors[loginMethod] = status.Error(codes.PermissionDenied, "ACL not found: auth method \"m\" not found")
	})
	return c.start(s.address.Addr().String(), int(s.address.Port()))
}

func (c *cluster) accept(method string) { c.change(func() { delete(c.errors, method) }) }

func TestDataplane_ServersRebuiltWithoutData(t *testing.T) {
	t.Parallel()
	c := newCluster(t)
	c.serve()
	s := c.start("127.0.0.1", 0)
	r := c.run(s, func(*Config) {})
	r.awaitReady()
	c.rebuild(s)
	testkit.Eventually(t, "some denied logins", func() bool { return strings.Count(r.log.String(), "the server denied access") >= 2 })
	if err := c.call(); err != nil {
		t.Errorf("the proxy does not go on with what it knows: %v", err)
	}
	c.accept(loginMethod)
	c.change(func() { c.rules.DefaultAllow = false })
	testkit.Eventually(t, "the configuration of the rebuilt server", func() bool { return c.call() != nil })
}

// Until all tasks have registered again, the configuration from rebuilt servers would lack instances.
func TestDataplane_MissingRegistrationsAfterRebuild(t *testing.T) {
	t.Parallel()
	c := newCluster(t)
	c.serve()
	c.recoveryTime = time.Hour
	s := c.start("127.0.0.1", 0)
	r := c.run(s, func(*Config) {})
	r.awaitReady()
	c.rebuild(s)
	c.change(func() { c.rules.DefaultAllow = false })
	c.accept(loginMethod)
	testkit.Eventually(t, "a connection after another login", func() bool { return strings.Count(r.log.String(), "connected to a server") == 2 })
	ctx, cancel := context.WithTimeout(t.Context(), 100*time.Millisecond)
	defer cancel()
	if _, got, err := exchangeXDS(ctx, r.envoy(), "hello"); err == nil {
		t.Errorf("Envoy gets %q", got)
	}
	if err := c.call(); err != nil {
		t.Errorf("the built-in proxy has another configuration: %v", err)
	}
}

func TestDataplane_RegisteredLater(t *testing.T) {
	for method, denial := range map[string]error{
		loginMethod:  status.Error(codes.PermissionDenied, "no such auth method"),
		followMethod: status.Error(codes.NotFound, "unknown proxy"),
	} {
		c := newCluster(t)
		c.serve()
		c.errors[method] = denial
		r := c.run(c.start("127.0.0.1", 0), func(*Config) {})
		testkit.Eventually(t, "the reason in the log", func() bool { return strings.Contains(r.log.String(), status.Convert(denial).Message()) })
		c.accept(method)
		r.awaitReady()
	}
}

// A token deleted from running servers counts as revoked if a new login is denied. The first stream to end closes the
// connection to the server with all streams.
func TestDataplane_DeletedToken(t *testing.T) {
	for _, last := range []string{followMethod, watchMethod} {
		t.Run("last: "+last, func(t *testing.T) {
			c := newCluster(t)
			c.serve()
			c.delayed = last
			r := c.run(c.start("127.0.0.1", 0), func(*Config) {})
			r.awaitReady()
			c.change(func() {
				clear(c.tokens)
				c.errors[loginMethod] = status.Error(codes.PermissionDenied, "role is not trusted")
			})
			testkit.Eventually(t, "a rejected call", func() bool { return c.call() != nil })
			c.accept(loginMethod)
			testkit.Eventually(t, "calls after another login", func() bool { return c.call() == nil })
		})
	}
}

// denyOldLogin makes servers deny a method to r, and advances the clock of r, so that a new login is tried.
func (c *cluster) denyOldLogin(r *running, method string) {
	r.ahead.Add(int64(time.Minute))
	c.change(func() {
		c.errors[method] = status.Error(codes.PermissionDenied, "lacks permission 'service:write'")
	})
}

func TestDataplane_PermissionAddedAfterLogin(t *testing.T) {
	c := newCluster(t)
	c.serve()
	r := c.run(c.start("127.0.0.1", 0), func(*Config) {})
	r.awaitReady()
	c.denyOldLogin(r, followMethod)
	testkit.Eventually(t, "another login", func() bool { return c.count() == 2 })
	c.accept(followMethod)
	testkit.Eventually(t, "calls with the token of the second login", func() bool { return c.call() == nil })
	testkit.Eventually(t, "the logout of the first token", func() bool {
		c.mu.Lock()
		defer c.mu.Unlock()
		return len(c.tokens) == 1
	})
}

func TestDataplane_CannotServe(t *testing.T) {
	taken, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	defer taken.Close()
	c := newCluster(t)
	c.serve()
	c.public = taken.Addr().(*net.TCPAddr).Port
	r := c.run(c.start("127.0.0.1", 0), func(*Config) {})
	if err := r.end(); err == nil || !strings.Contains(err.Error(), "address already in use") {
		t.Errorf("it has ended with %v", err)
	}
}

func TestDataplane_OutlivesItsCertificate(t *testing.T) {
	c := newCluster(t)
	c.serve()
	c.life = -time.Second
	r := c.run(c.start("127.0.0.1", 0), func(*Config) {})
	r.awaitReady()
	if c.call() == nil {
		t.Error("SAFETY: a call with an expired certificate has succeeded")
	}

	r.proxy.(*builtIn).revoke() // a denied task keeps running too
	c.change(func() { c.life = time.Hour })
	testkit.Eventually(t, "a call with a new certificate", func() bool { return c.call() == nil || len(r.ended) > 0 })
	if len(r.ended) > 0 {
		t.Errorf("the dataplane has ended with %v", r.end())
	}
}

func TestDataplane_EnvoyExits(t *testing.T) {
	for _, tc := range []struct {
		name, script string
		fails        bool
	}{
		{"after SIGTERM to the process group", "exit 0", false},
		{"after SIGTERM before it handles signals", "kill -TERM $$", false},
		{"after an error", "exit 1", true},
		{"after a crash", "kill -KILL $$", true},
	} {
		t.Run(tc.name, func(t *testing.T) {
			envoy := filepath.Join(t.TempDir(), "envoy")
			if err := os.WriteFile(envoy, []byte("#!/bin/sh\n"+tc.script+"\n"), 0o700); err != nil {
				t.Fatal(err)
			}
			c := newCluster(t)
			r := c.run(c.start("127.0.0.1", 0), func(config *Config) { config.Envoy.ExecutablePath = envoy })
			if err := r.end(); (err != nil) != tc.fails {
				t.Errorf("the dataplane has ended with %v", err)
			}
		})
	}
}

func TestThreads_FollowConcurrency(t *testing.T) {
	runtime.SetDefaultGOMAXPROCS()
	unlimited := runtime.GOMAXPROCS(0)
	for _, tc := range []struct {
		concurrency int
		variable    string
		want        int
	}{
		{concurrency: 1, want: 1},
		{concurrency: 2, want: unlimited},
		{concurrency: 1, variable: "4", want: unlimited}, // the runtime has read it at the start
	} {
		c := newCluster(t)
		c.variables = map[string]string{"GOMAXPROCS": tc.variable}
		r := c.run(c.start("127.0.0.1", 0), func(config *Config) { config.Envoy.Concurrency = tc.concurrency })
		r.awaitReady()
		if got := runtime.GOMAXPROCS(0); got != tc.want {
			t.Errorf("%+v: %d threads", tc, got)
		}
		r.stop()
		r.end()
	}
}
