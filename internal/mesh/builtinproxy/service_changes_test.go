package builtinproxy

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"maps"
	"net"
	"os"
	"strings"
	"sync"
	"sync/atomic"
	"syscall"
	"testing"
	"time"

	"github.com/lictor/lictor/internal/dev/freeport"
	"github.com/lictor/lictor/internal/lib/relay"
	"github.com/lictor/lictor/internal/mesh/intention"
	"github.com/lictor/lictor/internal/mesh/proxycfg"
	"github.com/lictor/lictor/internal/model/catalog"
	"github.com/lictor/lictor/internal/model/configentry"
	"github.com/lictor/lictor/internal/model/tenancy"
	"github.com/lictor/lictor/test/support/testkit"
	"github.com/lictor/lictor/test/support/tier"
)

// longName is a long service name with capitals.
var longName = "Web-" + strings.Repeat("X", 180)

// serviceChanges are changes of the service api before one of its callers is denied.
var serviceChanges = []struct {
	name   string
	caller string                // the denied service; "" means web
	change func(*changedService) // may be nil
	deny   func(*changedService) // nil means an intention with the caller's name
}{
	{name: "a denial by name"},
	{name: "a denial of a long name in different case", caller: longName, deny: func(c *changedService) {
		c.setIntentions(intention.Intention{SourceName: strings.ToLower(longName), Action: configentry.Deny, Precedence: 9})
	}},
	{name: "a denial of all others", deny: func(c *changedService) {
		c.setIntentions(intention.Intention{SourceName: "job", Action: configentry.Allow, Precedence: 9}, intention.Intention{SourceName: "*", Action: configentry.Deny, Precedence: 8})
	}},
	{name: "an intention about requests", deny: func(c *changedService) {
		c.setIntentions(intention.Intention{SourceName: "web", Precedence: 9, Permissions: []configentry.Permission{{Action: configentry.Allow, HTTP: &configentry.HTTPPermission{PathPrefix: "/"}}}})
	}},
	{name: "an intention that requires a token", deny: func(c *changedService) {
		c.setIntentions(intention.Intention{SourceName: "web", Precedence: 9, Action: configentry.Allow, JWT: &configentry.JWTRequirement{}})
	}},
	{name: "the port of the service", change: func(c *changedService) {
		c.service.move()
		c.register(func(s *catalog.Service) { s.Proxy.LocalServicePort = c.service.port() })
	}},
	{name: "LocalConnectTimeoutMs", change: func(c *changedService) { c.configure("local_connect_timeout_ms", 50000.0) }},
	{name: "MaxInboundConnections", change: func(c *changedService) { c.configure("max_inbound_connections", 500.0) }},
	{name: "the service's name in different case", change: func(c *changedService) {
		c.register(func(s *catalog.Service) { s.Proxy.DestinationServiceName = "API" })
	}},
	{name: "the protocol", change: func(c *changedService) { c.configure("protocol", "http") }},
	{name: "the CA's root", change: func(c *changedService) { c.agent.rotate() }},
	{name: "servers that are lost and found", change: func(c *changedService) {
		c.agent.setDown(true)
		testkit.Eventually(c, "the change in the proxy",
			func() bool { return strings.Contains(c.api.log.String(), "the agent is not responding") })
	}, deny: func(c *changedService) {
		c.agent.deny("web", true)
		c.agent.setDown(false)
	}},
}

// After any change, the connections of a denied caller are closed, in whatever state. Connections of other callers stay
// open.
func TestProxy_IntentionChangeWithOpenConnections(t *testing.T) {
	tier.In(t, "ci:race")
	var work sync.WaitGroup
	defer work.Wait()
	for _, one := range serviceChanges {
		work.Go(func() {
			t.Run(one.name, func(t *testing.T) { // in parallel, since they wait for TCP retransmissions
				denied := cmp.Or(one.caller, "web")
				c := newChangedService(t, denied, "job")
				idle, inUse := c.connect("idle"), c.connect("in use")
				for name := range c.callers {
					if err := errors.Join(idle[name].checkAnswer(), inUse[name].checkAnswer()); err != nil {
						t.Fatalf("%s: %v", name, err)
					}
					inUse[name].exchange()
				}
				c.service.pause()
				waiting := c.connect("waiting for the service")
				testkit.Eventually(t, "a connection from the proxy to the service", func() bool { return c.authenticated() == 3*len(c.callers) })
				c.gateway.gate.shut()
				handshake := c.connect("in the handshake")

				if one.change != nil {
					one.change(c)
				}
				if one.deny != nil {
					one.deny(c)
				} else {
					c.agent.deny(denied, true)
				}
				began := time.Now()
				for _, conns := range []map[string]*client{idle, inUse, waiting} {
					conns[denied].awaitEnd()
				}
				t.Logf("the connections ended after %v", time.Since(began))
				c.gateway.gate.open()
				handshake[denied].awaitEnd()
				c.service.resume()
				for _, conns := range []map[string]*client{idle, inUse, waiting, handshake} {
					if err := conns["job"].checkAnswer(); err != nil {
						t.Errorf("SAFETY: %s, which is allowed: %v", conns["job"].label, err)
					}
				}
				for _, conn := range []*client{waiting[denied], handshake[denied]} {
					if c.service.got(conn.label) {
						t.Errorf("the service gets what %s has sent", conn.label)
					}
				}
			})
		})
	}
}

// No new connection fails while the settings of either proxy change.
func TestProxy_CallsDuringSettingsChange(t *testing.T) {
	tier.In(t, "ci:race")
	t.Run("of the callee", func(t *testing.T) {
		c := newChangedService(t, "job")
		var all []func()
		for _, one := range serviceChanges {
			if one.change != nil && one.deny == nil {
				all = append(all, func() { one.change(c) })
			}
		}
		callDuring(t, c.callers["job"].at["api"], all)
	})
	t.Run("of the caller", func(t *testing.T) {
		a := newAgent(t)
		api := a.start(Config{Settings: publicFor("api", echo(t, ""))})
		a.change(func() { a.instances["api"] = []string{api.at[PublicListener]} })
		ports, err := freeport.Take(2)
		if err != nil {
			t.Fatal(err)
		}
		registered := &catalog.Service{
			Kind: catalog.KindConnectProxy, ID: "job-sidecar-proxy", Service: "job-sidecar-proxy", Address: "127.0.0.1", Port: ports[0], Scope: tenancy.Default,
			Proxy: catalog.Proxy{DestinationServiceName: "job", Upstreams: []catalog.Upstream{{DestinationName: "api", LocalBindPort: ports[1]}}},
		}
		a.change(func() { a.registered = registered })
		settings, err := FromSnapshot(&proxycfg.Snapshot{Proxy: *registered})
		if err != nil {
			t.Fatal(err)
		}
		job := a.start(Config{Settings: settings})
		configure := func(config map[string]any) func() {
			return func() {
				now := *registered
				now.Proxy.Upstreams = []catalog.Upstream{{DestinationName: "api", LocalBindPort: ports[1], Config: config}}
				a.change(func() { a.registered = &now })
			}
		}
		callDuring(t, job.at["api"], []func(){
			configure(map[string]any{"connect_timeout_ms": 20000.0}), configure(map[string]any{"limits": map[string]any{"max_connections": 100.0}}),
			a.rotate,
		})
	})
}

// callDuring makes calls without pause during several rounds of changes.
func callDuring(t *testing.T, address string, changes []func()) {
	ctx, stop := context.WithCancel(t.Context())
	var calls atomic.Int64
	var work sync.WaitGroup
	for range 4 {
		work.Go(func() {
			for ctx.Err() == nil {
				if got, err := call(address, "x"); err != nil || got != "x" {
					t.Errorf("call %d: %q, %v", calls.Load(), got, err)
					return
				}
				calls.Add(1)
			}
		})
	}
	for range 5 {
		for _, change := range changes {
			before := calls.Load()
			change()
			testkit.Eventually(t, "more calls", func() bool { return calls.Load() > before+8 || t.Failed() })
		}
	}
	stop()
	work.Wait()
	t.Logf("%d calls", calls.Load())
}

// changedService is the service api with a registered proxy and callers that connect through a mesh gateway.
type changedService struct {
	*testing.T
	agent   *fakeAgent
	api     *runningProxy
	service *slowService
	gateway *passthrough
	callers map[string]*runningProxy
}

func newChangedService(t *testing.T, callers ...string) *changedService {
	t.Helper()
	c := &changedService{T: t, agent: newAgent(t), service: newSlowService(t), callers: map[string]*runningProxy{}}
	ports, err := freeport.Take(1)
	if err != nil {
		t.Fatal(err)
	}
	c.agent.registered = &catalog.Service{
		Kind: catalog.KindConnectProxy, ID: "api-sidecar-proxy", Service: "api-sidecar-proxy", Address: "127.0.0.1", Port: ports[0], Scope: tenancy.Default,
		Proxy: catalog.Proxy{DestinationServiceName: "api", LocalServicePort: c.service.port(), Config: map[string]any{
			"local_connect_timeout_ms": 60000.0, "handshake_timeout_ms": 60000.0,
		}},
	}
	settings := publicFor("api", TCP("127.0.0.1", c.service.port()).Addr)
	settings.Public.Bind = TCP("127.0.0.1", ports[0])
	c.api = c.agent.start(Config{Settings: settings})
	c.gateway = newPassthrough(t, c.api.at[PublicListener])
	c.agent.change(func() { c.agent.instances["api"] = []string{c.gateway.Addr().String()} })
	for _, name := range callers {
		c.callers[name] = c.agent.start(Config{Settings: upstreamTo(name, "api")})
	}
	return c
}

// register changes the registration of the proxy.
func (c *changedService) register(do func(*catalog.Service)) {
	c.agent.change(func() {
		now := *c.agent.registered
		now.Proxy.Config = maps.Clone(now.Proxy.Config)
		do(&now)
		c.agent.registered = &now
	})
}

func (c *changedService) configure(key string, value any) {
	c.register(func(s *catalog.Service) { s.Proxy.Config[key] = value })
}

// setIntentions replaces the intentions for api.
func (c *changedService) setIntentions(all ...intention.Intention) {
	for i := range all {
		all[i].SourceNS, all[i].DestinationNS, all[i].DestinationName = tenancy.DefaultName, tenancy.DefaultName, "api"
	}
	c.agent.change(func() { c.agent.intentions = all })
}

// connect opens a connection for each caller and sends its label.
func (c *changedService) connect(state string) map[string]*client {
	c.Helper()
	all := map[string]*client{}
	for name, caller := range c.callers {
		conn, err := net.Dial("tcp", caller.at["api"])
		if err != nil {
			c.Fatal(err)
		}
		c.Cleanup(func() { _ = conn.Close() })
		_ = conn.SetDeadline(time.Now().Add(testTimeout))
		all[name] = &client{Conn: conn, t: c.T, label: name + " " + state + "."}
		if _, err := io.WriteString(conn, all[name].label); err != nil {
			c.Fatal(err)
		}
	}
	return all
}

// authenticated returns the number of authenticated connections at the proxy of api.
func (c *changedService) authenticated() (n int) {
	all := &c.api.proxy.connections
	all.mu.Lock()
	defer all.mu.Unlock()
	for conn := range all.open {
		if conn.source.Service != "" {
			n++
		}
	}
	return n
}

// client is a connection of a caller.
type client struct {
	net.Conn
	t        *testing.T
	label    string
	answered bool          // the label was returned
	stop     chan struct{} // stops exchange; nil if it does not run
	result   chan error    // the result of exchange
}

// checkAnswer returns an error unless the service answers.
func (c *client) checkAnswer() error {
	if c.stop != nil {
		close(c.stop)
		c.stop = nil
		return <-c.result
	}
	_ = c.SetDeadline(time.Now().Add(testTimeout)) // what came before may have taken long
	text := "x"
	if _, err := io.WriteString(c, text); err != nil {
		return err
	}
	if !c.answered {
		text = c.label + text
	}
	got := make([]byte, len(text))
	if _, err := io.ReadFull(c, got); err != nil || string(got) != text {
		return fmt.Errorf("got %q, %w", got, err)
	}
	c.answered = true
	return nil
}

// exchange sends and receives until the connection fails or checkAnswer is called.
func (c *client) exchange() {
	other := *c
	c.stop, c.result = make(chan struct{}), make(chan error, 1)
	stop := c.stop
	go func() {
		for {
			select {
			case <-stop:
				c.result <- nil
				return
			default:
			}
			if err := other.checkAnswer(); err != nil {
				c.result <- err
				return
			}
		}
	}()
}

// awaitEnd waits until the connection is closed, and fails if the service sent data.
func (c *client) awaitEnd() {
	c.t.Helper()
	var err error
	if c.stop != nil {
		err = <-c.result
	} else {
		_ = c.SetDeadline(time.Now().Add(testTimeout))
		var n int
		if n, err = c.Read(make([]byte, 1)); n > 0 {
			err = nil
		}
	}
	if err == nil || errors.Is(err, os.ErrDeadlineExceeded) {
		c.t.Errorf("SAFETY: %s, which is denied, goes on: %v", c.label, err)
	}
}

// passthrough is a mesh gateway: TLS connections are forwarded without termination.
type passthrough struct {
	net.Listener
	to   string
	gate gate
}

func newPassthrough(t *testing.T, to string) *passthrough {
	l, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	g := &passthrough{Listener: l, to: to}
	t.Cleanup(func() { _ = l.Close(); g.gate.open() })
	go func() {
		for {
			conn, err := l.Accept()
			if err != nil {
				return
			}
			go func() {
				defer conn.Close()
				there, err := net.Dial("tcp", g.to)
				if err != nil {
					return
				}
				defer there.Close()
				first := make([]byte, 8) // the start of the handshake
				n, err := io.ReadFull(conn, first)
				_, _ = there.Write(first[:n])
				if err != nil {
					return
				}
				g.gate.wait()
				relay.Run(t.Context(), relay.NewConn(conn), relay.NewConn(there), nil)
			}()
		}
	}()
	return g
}

// gate blocks callers of wait between shut and open. The zero value is open.
type gate struct {
	mu     sync.Mutex
	closed chan struct{}
}

func (g *gate) shut() {
	g.mu.Lock()
	defer g.mu.Unlock()
	if g.closed == nil {
		g.closed = make(chan struct{})
	}
}

func (g *gate) open() {
	g.mu.Lock()
	defer g.mu.Unlock()
	if g.closed != nil {
		close(g.closed)
		g.closed = nil
	}
}

func (g *gate) wait() {
	g.mu.Lock()
	closed := g.closed
	g.mu.Unlock()
	if closed != nil {
		<-closed
	}
}

// slowService is an echo service with an accept loop that can be paused.
type slowService struct {
	accepted chan struct{} // holds one value after a connection was accepted
	t        *testing.T
	gate     gate
	log      testkit.Buffer

	l      *net.TCPListener
	former []*net.TCPListener
}

func newSlowService(t *testing.T) *slowService {
	s := &slowService{t: t, accepted: make(chan struct{}, 1)}
	s.listen()
	t.Cleanup(func() {
		s.resume()
		_ = s.l.Close()
	})
	return s
}

func (s *slowService) listen() {
	l, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		s.t.Fatal(err)
	}
	s.l = l.(*net.TCPListener)
	go func() {
		for {
			conn, err := l.Accept()
			if err != nil {
				return
			}
			select {
			case s.accepted <- struct{}{}:
			default:
			}
			s.gate.wait()
			go func() {
				defer conn.Close()
				_, _ = io.Copy(io.MultiWriter(conn, &s.log), conn)
			}()
		}
	}()
}

func (s *slowService) port() int { return s.l.Addr().(*net.TCPAddr).Port }

func (s *slowService) got(text string) bool { return strings.Contains(s.log.String(), text) }

// move makes the service listen at another port; the earlier port is closed on resume.
func (s *slowService) move() {
	s.former = append(s.former, s.l)
	s.listen()
}

// pause blocks new connections: the accept queue has length 0, so a single waiting connection fills the queue.
func (s *slowService) pause() {
	s.gate.shut()
	s.backlog(0)
	select {
	case <-s.accepted:
	default:
	}
	for i := range 2 {
		conn, err := net.Dial("tcp", s.l.Addr().String())
		if err != nil {
			s.t.Fatal(err)
		}
		s.t.Cleanup(func() { _ = conn.Close() })
		if i == 0 {
			<-s.accepted
		}
	}
}

func (s *slowService) resume() {
	for _, l := range s.former {
		_ = l.Close()
	}
	s.backlog(128)
	s.gate.open()
}

func (s *slowService) backlog(n int) {
	raw, err := s.l.SyscallConn()
	if err == nil {
		err = raw.Control(func(fd uintptr) { _ = syscall.Listen(int(fd), n) })
	}
	if err != nil {
		s.t.Fatal(err)
	}
}
