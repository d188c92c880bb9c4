package meshtls

import (
	"crypto/tls"
	"crypto/x509"
	"errors"
	"io"
	"log/slog"
	"net"
	"net/url"
	"strconv"
	"testing"
	"time"

	"github.com/lictor/lictor/internal/lib/logging"
	"github.com/lictor/lictor/internal/lib/relay"
	"github.com/lictor/lictor/internal/mesh/builtinproxy/sockettest"
	"github.com/lictor/lictor/internal/mesh/proxycfg"
	"github.com/lictor/lictor/internal/model/ca"
	"github.com/lictor/lictor/internal/model/tenancy"
	"github.com/lictor/lictor/test/support/testkit"
)

// newEnds returns an identity, with its configurations for calls to itself. The server's issues tickets.
func newEnds(t *testing.T) (own *Identity, client, server *tls.Config) {
	id := ca.ServiceID{TrustDomain: "d9a1a5c4-0000-4000-8000-000000000001.consul", Datacenter: "dc1", Service: "api", Scope: tenancy.Default}
	chain, key := testkit.PEM(t, testkit.Certificate(t, x509.Certificate{URIs: []*url.URL{id.URI()}}, nil))
	own = NewIdentity(time.Now, slog.New(slog.NewTextHandler(t.Output(), nil)))
	leaf := proxycfg.Leaf{Chain: chain, Key: logging.Secret(key)}
	own.Update(&proxycfg.Snapshot{TrustDomain: id.TrustDomain, Roots: []string{chain}, Leaf: leaf})

	server = own.ServerTLS()
	enableTickets(server, false)
	return own, own.ClientTLS(id, "", ""), server
}

func TestSessions_OldestIsEvicted(t *testing.T) {
	own, client, config := newEnds(t)
	address, _ := sockettest.ServeAt(t, "127.0.0.1:0", func(raw net.Conn) { acceptTLS(t, relay.NewConn(raw), config) })
	for range 2 {
		for _, want := range []bool{false, true} {
			conn := relay.NewConn(sockettest.Dial(t, address))
			if err := own.Connect(t.Context(), conn, client); err != nil {
				t.Fatal(err)
			}
			_, _ = conn.Next() // reads the ticket
			if got := conn.TLS.ConnectionState().DidResume; got != want {
				t.Errorf("DidResume = %t, want %t", got, want)
			}
		}
		for n := range maxSessions {
			own.leaf.Load().sessions.Put(strconv.Itoa(n), &tls.ClientSessionState{})
		}
	}
}

// shortReads reads at most size bytes at a time.
type shortReads struct {
	net.Conn
	size int
}

func (c shortReads) Read(b []byte) (int, error) { return c.Conn.Read(b[:min(len(b), c.size)]) }

// acceptTLS performs the handshake of a public listener.
func acceptTLS(t *testing.T, conn *relay.Conn, config *tls.Config) bool {
	err := handshake(t.Context(), conn, asServer, config)
	if err != nil {
		t.Errorf("handshake() = %v", err)
	}
	return err == nil
}

func TestSessions_RefusalAfterTicket(t *testing.T) {
	own, client, config := newEnds(t)
	address, _ := sockettest.ServeAt(t, "127.0.0.1:0", func(raw net.Conn) {
		if conn := relay.NewConn(raw); acceptTLS(t, conn, config) {
			Refuse(conn)
		}
	})
	for size := 1; size < 3*refusalSize; size++ {
		conn := relay.NewConn(sockettest.Dial(t, address))
		if err := own.Connect(t.Context(), conn, client); err != nil {
			t.Fatal(err)
		}
		transport := conn.TLS.NetConn().(*tlsTransport)
		transport.Conn = shortReads{Conn: transport.Conn, size: size}
		if _, err := conn.Next(); !errors.Is(err, io.EOF) || !IsRefused(conn) {
			t.Errorf("with reads of %d bytes: Next() = %v, want a proven refusal", size, err)
		}
	}
}
