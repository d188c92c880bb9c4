package builtinproxy

import (
	"crypto/tls"
	"testing"
	"testing/synctest"
	"time"

	"github.com/lictor/lictor/internal/mesh/builtinproxy/pacing"
	"github.com/lictor/lictor/internal/mesh/builtinproxy/sockettest"
	"github.com/lictor/lictor/test/support/testkit"
)

func TestConnectQueue_HungConnectionsLoseSlots(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		u := new(upstream)
		start := time.Now()
		for range maxConnecting + 1 {
			_, leave := u.awaitTurn(t.Context(), "api", nil)
			defer leave()
		}
		if waited := time.Since(start); waited < connectStall || waited > 2*connectStall {
			t.Errorf("the last connection has waited %v, want about %v", waited, connectStall)
		}
	})
}

// All clients connect before any of them starts its handshake, as those of a busy caller do.
func TestPublic_Burst(t *testing.T) {
	a := newAgent(t)
	in := a.start(Config{Settings: publicFor("api", echo(t, "api"))})
	config := &tls.Config{Certificates: []tls.Certificate{a.certificate(serviceID("web"), time.Hour)}, InsecureSkipVerify: true}
	var all []*tls.Conn
	for range pacing.MaxHandshakes + 20 {
		all = append(all, tls.Client(sockettest.Dial(t, in.at[PublicListener]), config))
	}
	testkit.Eventually(t, "all connections", func() bool { return in.proxy.connections.count() == len(all) })
	for _, conn := range []*tls.Conn{all[len(all)-1], all[0]} {
		if err := conn.Handshake(); err != nil {
			t.Errorf("Handshake() = %v beside silent connections", err)
		}
	}
}
