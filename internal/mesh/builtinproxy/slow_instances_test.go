package builtinproxy

import (
	"io"
	"net"
	"sync"
	"testing"
	"time"

	"github.com/lictor/lictor/internal/lib/relay"
	"github.com/lictor/lictor/internal/mesh/builtinproxy/pacing"
	"github.com/lictor/lictor/internal/mesh/builtinproxy/sockettest"
	"github.com/lictor/lictor/internal/mesh/proxycfg"
	"github.com/lictor/lictor/test/support/testkit"
)

// While the old tasks stall, their calls wait for them, as they would without the mesh.
func TestSlowHandshake_GivesNewRevisionNoMoreCalls(t *testing.T) {
	t.Parallel()
	const calls = 20
	for name, test := range map[string]struct {
		canary func([]proxycfg.Endpoint) []proxycfg.Endpoint
		limit  int
	}{
		"on standby":   {canary: onStandby},
		"on probation": {canary: func(e []proxycfg.Endpoint) []proxycfg.Endpoint { return asRevision(e, "new", 10) }, limit: 3},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			p := newPool(t)
			settings := upstreamTo("web", "api")
			settings.Upstreams[0].ConnectTimeout = 2 * defaultConnect
			p.web = p.start(Config{Settings: settings})
			resume := make(chan struct{})
			stalled, _ := sockettest.ServeAt(t, "127.0.0.1:0", func(client net.Conn) {
				<-resume
				if server, err := net.Dial("tcp", p.stableTask.address); err == nil {
					relay.Run(t.Context(), relay.NewConn(client), relay.NewConn(server), nil)
				}
			})
			p.setEndpoints(asRevision(endpoint(stalled), "old", 90), test.canary(p.canary))

			var all sync.WaitGroup
			atCanary := make(chan struct{}, calls)
			for range calls {
				client := newPoster(t, p.web.at["api"])
				all.Go(func() {
					task, err := client.post("id", 0)
					p.must(err)
					if task == "canary" {
						atCanary <- struct{}{}
					}
				})
			}
			stall := handshakeDelay(settings.Upstreams[0].ConnectTimeout) * 3 / 2
			time.AfterFunc(stall, func() { close(resume) })
			all.Wait()
			if len(atCanary) > test.limit {
				t.Errorf("the new revision gets %d of %d calls, want at most %d", len(atCanary), calls, test.limit)
			}
		})
	}
}

// A connection that works does not wait for an instance again and again.
func TestSlowHandshake_DelaysOneMove(t *testing.T) {
	t.Parallel()
	p := newImpatientPool(t)
	p.setEndpoints(p.stable)
	client := newPoster(t, p.web.at["api"])
	client.mustReach(t, "stable")
	hung, attempts := sockettest.ServeAt(t, "127.0.0.1:0", func(conn net.Conn) { _, _ = io.Copy(io.Discard, conn) })
	p.setEndpoints(p.stable, endpoint(hung))
	for range 100 {
		client.mustReach(t, "stable")
	}
	if n := attempts.Load(); n < 1 || n > 2 || p.handshakes() != 1 {
		t.Errorf("%d attempts and %d connections, want one attempt with at most one probe, and one connection", n, p.handshakes())
	}
}

// A request that waited among the handshakes of an overload would time out, and its pool would lose a connection that works.
func TestFullQueue_ConnectionIsNotEvenedOut(t *testing.T) {
	p := newPatientPool(t)
	p.setEndpoints(p.stable)
	client := newPoster(t, p.web.at["api"])
	client.mustReach(t, "stable")

	conn := p.web.proxy.connections.outbound()[0]
	u := conn.latest()
	slot := pacing.NewPacer(1, time.Hour, 1)
	u.queues.Store(u.instances.target(conn.place).name, &connectQueue{remote: slot, local: pacing.NewHandshakePacer(1)})
	leave, _ := slot.Enter(t.Context())
	p.setEndpoints(p.stable, p.canary)
	for range 30 {
		client.mustReach(t, "stable")
	}

	leave()
	testkit.Eventually(t, "a move after the overload", func() bool {
		task, err := client.post("id", 0)
		p.must(err)
		return task == "canary"
	})
}
