package builtinproxy

import (
	"context"
	"crypto/tls"
	"io"
	"net"
	"net/http"
	"sync/atomic"
	"testing"
	"time"

	"github.com/lictor/lictor/internal/mesh/builtinproxy/meshtls"
	"github.com/lictor/lictor/internal/mesh/builtinproxy/proxymetrics"
	"github.com/lictor/lictor/internal/mesh/builtinproxy/reuse"
	"github.com/lictor/lictor/internal/mesh/builtinproxy/sockettest"
	"github.com/lictor/lictor/internal/mesh/proxycfg"
	"github.com/lictor/lictor/internal/model/ca"
	"github.com/lictor/lictor/internal/model/configentry"
	"github.com/lictor/lictor/internal/model/envoyconfig"
	"github.com/lictor/lictor/internal/model/tenancy"
	"github.com/lictor/lictor/test/support/testkit"
)

func turnOffReuse(s *proxycfg.Snapshot) {
	s.Proxy.Proxy.Config = map[string]any{envoyconfig.ReuseKey: false}
}

// inbound returns the counters of a proxy of api.
func (r *runningProxy) inbound() *proxymetrics.Traffic {
	return r.proxy.metrics.Get(proxymetrics.InboundKey("api", tenancy.Default))
}

// reused returns the number of connections that a proxy of api has taken without a handshake.
func (r *runningProxy) reused() int64 { return r.inbound().Reused.Load() }

// awaitIdleLinks opens connections to an echo service until the caller has enough idle links, and no connection.
func (r *runningProxy) awaitIdleLinks(t *testing.T, want int) {
	t.Helper()
	testkit.Eventually(t, "idle links", func() bool {
		if r.proxy.connections.count() > 0 {
			return false
		}
		if r.proxy.links.Idle() >= want {
			return true
		}
		for range want {
			conn := sockettest.Dial(t, r.at["api"])
			defer io.Copy(io.Discard, conn)
			defer conn.CloseWrite()
		}
		return false
	})
}

// openEcho returns a connection to an echo service that has had a call.
func (r *runningProxy) openEcho(t *testing.T) *net.TCPConn {
	t.Helper()
	conn := sockettest.Dial(t, r.at["api"])
	if _, err := io.WriteString(conn, "x"); err != nil || sockettest.ReadByte(conn) != nil {
		t.Fatal("a call has failed")
	}
	return conn
}

// openTogether opens n connections to an echo service, and then ends them.
func (r *runningProxy) openTogether(t *testing.T, n int) {
	t.Helper()
	var open []*net.TCPConn
	for range n {
		open = append(open, r.openEcho(t))
	}
	for _, conn := range open {
		_ = conn.CloseWrite()
		_, _ = io.Copy(io.Discard, conn)
	}
	testkit.Eventually(t, "the end of the connections", func() bool { return r.proxy.connections.count() == 0 })
}

// change applies a changed snapshot, and stops the agent's from replacing it.
func (r *runningProxy) change(t *testing.T, edit func(*proxycfg.Snapshot)) {
	current, _ := r.proxy.state.current()
	next := *current
	edit(&next)
	if err := r.proxy.SetSnapshot(&next); err != nil {
		t.Fatal(err)
	}
}

// linkedPair is two proxies with clocks of their own, and idle links between them.
type linkedPair struct {
	*fakeAgent
	web, api *linkedEnd
}

type linkedEnd struct {
	*runningProxy
	clock clock
}

func newLinkedPair(t *testing.T) *linkedPair {
	p := &linkedPair{fakeAgent: newAgent(t), web: new(linkedEnd), api: new(linkedEnd)}
	application, address := echo(t, ""), sockettest.UnusedAddress(t)
	p.instances["api"] = []string{address} // a change would send snapshots, which could replace those of a test
	settings := publicFor("api", application)
	settings.Public.Bind.Addr = address
	p.api.runningProxy = p.start(Config{Settings: settings, Now: p.api.clock.now})
	p.web.runningProxy = p.start(Config{Settings: upstreamTo("web", "api"), Now: p.web.clock.now})
	return p
}

func (p *linkedPair) renew(t *testing.T, e *linkedEnd, life time.Duration) {
	e.change(t, func(s *proxycfg.Snapshot) { s.Leaf = p.sign(&p.roots[0], e.proxy.identity.ID(), life) })
}

// The results of linkedPair.next.
const (
	onIdleLink     = "on an idle link"
	afterHandshake = "after a handshake"
)

// next makes one call, and returns how it has arrived.
func (p *linkedPair) next() string {
	before := p.api.reused()
	if got, _ := call(p.web.at["api"], "x"); got != "x" {
		return failedCall
	}
	if p.api.reused() > before {
		return onIdleLink
	}
	return afterHandshake
}

// Only one end learns of each change, so that the other cannot make up for it.
func TestReuse_ChangeAppliesToNextConnection(t *testing.T) {
	type change func(t *testing.T, p *linkedPair, end, other *linkedEnd)
	edit := func(edit func(*proxycfg.Snapshot)) change {
		return func(t *testing.T, _ *linkedPair, e, _ *linkedEnd) { e.change(t, edit) }
	}
	const beforeOldAge = meshtls.LinkLifetime * 2 / 3
	otherRoot := newAgent(t).roots[0].RootCert
	tls13 := &configentry.DirectionalTLS{TLSMinVersion: "TLSv1_3"}
	for _, c := range []struct {
		name   string
		life   time.Duration // that the leaves have left
		change change
		want   string
	}{
		{name: "nothing", want: onIdleLink, change: edit(func(*proxycfg.Snapshot) {})},
		{name: "expiry", want: failedCall, life: beforeOldAge, change: func(_ *testing.T, _ *linkedPair, e, _ *linkedEnd) {
			e.clock.advance(beforeOldAge + time.Second)
		}},
		{name: "removed root", want: failedCall, change: edit(func(s *proxycfg.Snapshot) { s.Roots = []string{otherRoot} })},
		{name: "own token denied", want: failedCall, change: func(_ *testing.T, _ *linkedPair, e, _ *linkedEnd) { e.proxy.Revoke() }},
		{name: "revocation", want: failedCall, change: func(_ *testing.T, _ *linkedPair, e, other *linkedEnd) {
			e.proxy.setRevocations(&ca.Revocations{Services: map[uint64]uint64{ca.ServiceKey(other.proxy.identity.ID()): 1}})
		}},
		{name: "new leaf", want: afterHandshake, change: func(t *testing.T, p *linkedPair, e, _ *linkedEnd) { p.renew(t, e, time.Hour) }},
		{name: "age", want: afterHandshake, change: func(_ *testing.T, _ *linkedPair, e, _ *linkedEnd) {
			e.clock.advance(30 * time.Second) // the manual's delay for a closed firewall
		}},
		{name: "TLS settings", want: afterHandshake, change: edit(func(s *proxycfg.Snapshot) {
			s.Mesh = &configentry.Mesh{TLS: &configentry.MeshTLS{Incoming: tls13, Outgoing: tls13}}
		})},
		{name: "turned off", want: afterHandshake, change: edit(turnOffReuse)},
	} {
		for n, side := range []string{"caller", "callee"} {
			t.Run(c.name+" at the "+side, func(t *testing.T) {
				p := newLinkedPair(t)
				if c.life > 0 {
					p.renew(t, p.web, c.life)
					p.renew(t, p.api, c.life)
				}
				p.web.awaitIdleLinks(t, 3)
				ends := []*linkedEnd{p.web, p.api}
				c.change(t, p, ends[n], ends[1-n])
				if got := p.next(); got != c.want {
					t.Errorf("SAFETY: the next call: %s, want %s", got, c.want)
				}
			})
		}
	}
}

func TestReuse_DenialAppliesToNextConnection(t *testing.T) {
	p := newLinkedPair(t)
	p.web.awaitIdleLinks(t, 3)
	p.api.change(t, func(s *proxycfg.Snapshot) { s.Intentions = append(s.Intentions, denial("web", "api")) })
	if got := p.next(); got != failedCall {
		t.Errorf("SAFETY: a denied call: %s", got)
	}
	p.api.change(t, func(s *proxycfg.Snapshot) { s.Intentions = nil })
	if got := p.next(); got != onIdleLink {
		t.Errorf("a call that is allowed again: %s", got)
	}
}

func TestReuse_RevokedTaskLosesItsLinks(t *testing.T) {
	p := newLinkedPair(t)
	for task, wantLinks := range map[string]bool{"other": true, "api": false} {
		p.web.awaitIdleLinks(t, 3)
		p.web.proxy.setRevocations(&ca.Revocations{Tasks: []uint64{ca.TaskKey(task)}})
		if n := p.web.proxy.links.Idle(); n > 0 != wantLinks {
			t.Errorf("%d links are idle after the revocation of %s", n, task)
		}
		p.web.proxy.setRevocations(nil)
	}
}

func TestReuse_NeedsBothEnds(t *testing.T) {
	for _, first := range []string{"web", "api"} {
		p := newLinkedPair(t)
		off := map[string]*linkedEnd{"web": p.web, "api": p.api}[first]
		on, _ := off.proxy.state.current()
		off.change(t, turnOffReuse)
		for range 10 {
			if got := p.next(); got != afterHandshake {
				t.Fatalf("turned off at %s, a call: %s", first, got)
			}
		}
		p.must(off.proxy.SetSnapshot(on))
		p.web.awaitIdleLinks(t, 1)
	}
}

func TestReuse_NotThroughGateway(t *testing.T) {
	a := newAgent(t)
	id := serviceID("api")
	id.Datacenter = "dc2"
	api := a.start(Config{Settings: publicFor("api", echo(t, ""))})
	web := a.callerThroughGateway(t, api.at[PublicListener])
	testkit.Eventually(t, "a call", func() bool {
		api.change(t, func(s *proxycfg.Snapshot) { s.Leaf = a.sign(&a.roots[0], id, time.Hour) })
		got, _ := call(web, "x")
		return got == "x"
	})
	for range 10 {
		_, _ = call(web, "x") // fails if a snapshot of the agent has replaced the leaf
	}
	if n := api.reused(); n > 0 {
		t.Errorf("%d connections have reused a link", n)
	}
}

func TestReuse_IdleLinksAreNoConnections(t *testing.T) {
	p := newLinkedPair(t)
	p.web.awaitIdleLinks(t, 3)
	testkit.Eventually(t, "no open connection", func() bool {
		return p.api.inbound().Open.Load() == 0 && p.api.proxy.connections.count() == 0
	})

	p.api.proxy.state.update(func() {
		limited := *p.api.proxy.state.settings.Public
		limited.MaxConnections = 1
		p.api.proxy.state.settings.Public = &limited
	})
	p.web.openEcho(t)
	testkit.Eventually(t, "the limit for a second connection", func() bool { return p.next() == failedCall })
}

func TestReuse_ClosedListenerTakesNoConnection(t *testing.T) {
	p := newLinkedPair(t)
	p.web.awaitIdleLinks(t, 3)
	open := p.web.openEcho(t)
	p.api.proxy.ClosePublicListener()
	testkit.Eventually(t, "a failed call", func() bool { return p.next() == failedCall })

	_, _ = io.WriteString(open, "the rest")
	_ = open.CloseWrite()
	if got, err := io.ReadAll(open); string(got) != "the rest" || err != nil {
		t.Errorf("the open connection has ended with %q, %v", got, err)
	}
	if got := p.next(); got != failedCall {
		t.Errorf("a call after the drain: %s", got)
	}
}

func TestReuse_IdleLinksAreLimited(t *testing.T) {
	p := newLinkedPair(t)
	p.web.awaitIdleLinks(t, 1)
	p.web.openTogether(t, reuse.MaxIdle+20)
	testkit.Eventually(t, "a full pool", func() bool { return p.web.proxy.links.Idle() >= reuse.MaxIdle-20 })
	if n := p.web.proxy.links.Idle(); n > reuse.MaxIdle {
		t.Errorf("%d links are idle, want at most %d", n, reuse.MaxIdle)
	}
	if got := p.next(); got == failedCall {
		t.Error("a call has failed afterwards")
	}
}

// A quiet caller has filled the listener's room for idle links.
func TestReuse_ListenerDropsLeastRecentlyUsed(t *testing.T) {
	p := newLinkedPair(t)
	p.web.awaitIdleLinks(t, 1)
	p.web.openTogether(t, reuse.MaxIdle)
	testkit.Eventually(t, "a full listener", func() bool { return p.web.proxy.links.Idle() == reuse.MaxIdle })

	busy := p.start(Config{Settings: upstreamTo("web", "api")})
	const calls = 100
	before := p.api.reused()
	for range calls {
		mustCall(t, busy.at["api"], "x", "x")
	}
	if n := p.api.reused() - before; n < calls/2 {
		t.Errorf("%d of %d connections of another caller had an idle link, want most", n, calls)
	}
	if got := p.next(); got != onIdleLink {
		t.Errorf("the next call of the quiet caller: %s", got)
	}
}

// Each end alone closes a link that has become too old, and lets its connection end as any other.
func TestReuse_OldLinkEndsWithItsConnection(t *testing.T) {
	for n, side := range []string{"caller", "callee"} {
		t.Run(side, func(t *testing.T) {
			p := newLinkedPair(t)
			p.web.awaitIdleLinks(t, 1)
			var open *net.TCPConn
			for p.web.proxy.links.Idle() > 0 {
				open = p.web.openEcho(t)
			}
			[]*linkedEnd{p.web, p.api}[n].clock.advance(meshtls.LinkLifetime)

			_, _ = io.WriteString(open, "the rest")
			_ = open.CloseWrite()
			if got, err := io.ReadAll(open); string(got) != "the rest" || err != nil {
				t.Errorf("the connection has ended with %q, %v", got, err)
			}
			if got := p.next(); got != afterHandshake {
				t.Errorf("SAFETY: the next call: %s", got)
			}
		})
	}
}

func TestReuse_NotThroughRelay(t *testing.T) {
	p := newLinkedPair(t)
	var dials atomic.Int64
	laptop := p.start(Config{Settings: upstreamTo("web", "api"), Dial: func(ctx context.Context, _ ca.ServiceID, at string) (net.Conn, error) {
		dials.Add(1)
		return new(net.Dialer).DialContext(ctx, "tcp", at)
	}})
	const calls = 10
	for range calls {
		mustCall(t, laptop.at["api"], "x", "x")
	}
	if n := dials.Load(); n != calls {
		t.Errorf("the relay has seen %d of %d connections", n, calls)
	}
}

// A server like gunicorn closes after each response, and the balancer moves a kept-alive connection between its requests.
func TestReuse_HTTPKeepsItsLinks(t *testing.T) {
	for name, closes := range map[string]bool{"the server closes": true, "the connection moves": false} {
		t.Run(name, func(t *testing.T) {
			a := newAgent(t)
			handle := func(w http.ResponseWriter, r *http.Request) {
				if closes {
					w.Header().Set("Connection", "close")
				}
				echoBody(w, r)
			}
			tasks := []*httpTask{startHTTPTask(t, a, "one", handle), startHTTPTask(t, a, "two", handle)}
			web := a.caller(Config{}, tasks[0].address)
			client := newPoster(t, web.at["api"])
			const requests = 60
			for n := range requests {
				task := tasks[n%2]
				a.setInstances(web, task.address)
				if closes {
					_ = client.Close()
					client = newPoster(t, web.at["api"])
				}
				client.mustReach(t, []string{"one", "two"}[n%2])
			}
			if n := tasks[0].proxy.reused() + tasks[1].proxy.reused(); n < requests/2 {
				t.Errorf("%d of %d requests had an idle link, want most", n, requests)
			}
		})
	}
}

func TestReuse_RefusedCallGoesToAnotherInstance(t *testing.T) {
	a := newAgent(t)
	first, second := startHTTPTask(t, a, "first", echoBody), startHTTPTask(t, a, "second", echoBody)
	web := a.caller(Config{}, first.address)
	web.awaitIdleLinks(t, 3)
	first.Close()
	a.setInstances(web, first.address, second.address)
	before := first.proxy.reused()
	for range 6 {
		newPoster(t, web.at["api"]).mustReach(t, "second")
	}
	if first.proxy.reused() == before {
		t.Error("no call was refused on an idle link")
	}
}

// nativeServer is an echo service that has the certificate of api itself.
func (a *fakeAgent) nativeServer(t *testing.T, config *tls.Config) (address string) {
	config.Certificates = []tls.Certificate{a.certificate(serviceID("api"), time.Hour)}
	address, _ = sockettest.ServeAt(t, "127.0.0.1:0", func(raw net.Conn) {
		conn := tls.Server(raw, config)
		defer conn.Close()
		_, _ = io.Copy(conn, conn)
	})
	return address
}
