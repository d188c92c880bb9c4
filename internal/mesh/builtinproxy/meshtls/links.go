package meshtls

import (
	"bytes"
	"context"
	"crypto/tls"
	"errors"
	"fmt"
	"net"
	"time"

	"github.com/lictor/lictor/internal/lib/relay"
)

// linkProtocol is the ALPN protocol of a TLS connection that carries one connection after another (decision 144). A listener announces it
// after the prefix of its tickets.
const linkProtocol = "lictor-link/1"

// ErrLinkRejected means that another program may have the instance's address by now. The next handshake offers no link.
var ErrLinkRejected = errors.New("the instance has rejected the offer to reuse the connection")

// ConnectLink is Connect, and offers a link if the settings ask for that and the instance has announced it.
func (i *Identity) ConnectLink(ctx context.Context, conn *relay.Conn, config *tls.Config) error {
	config = i.withSessions(conn, config)
	sessions := config.ClientSessionCache.(*instanceSessions)
	if !i.Settings().links || !sessions.announceLinks(config.ServerName) {
		return handshake(ctx, conn, asClient, config)
	}

	config.NextProtos = []string{linkProtocol}
	err := handshake(ctx, conn, asClient, config)
	if isAlert(err) { // as from a server in Go that has other protocols
		sessions.forget(config.ServerName)
		return fmt.Errorf("%w: %w", ErrLinkRejected, err)
	}
	if err == nil && !IsLink(conn) { // another program has the address, and may issue no ticket that replaces this one
		sessions.forget(config.ServerName)
	}
	return err
}

// isAlert reports whether the peer has ended a handshake with an alert, for which crypto/tls exports no type.
func isAlert(err error) bool {
	op, ok := errors.AsType[*net.OpError](err)
	return ok && op.Op == "remote error"
}

func (s *instanceSessions) announceLinks(serverName string) bool {
	session, _ := s.Get(serverName)
	if session == nil {
		return false
	}
	ticket, _, err := session.ResumptionState()
	return err == nil && bytes.HasPrefix(ticket, []byte(offeredPrefix+linkProtocol))
}

func (s *instanceSessions) forget(serverName string) { s.all.Put(s.key(serverName), nil) }

// IsLink reports whether both ends have agreed on a link.
func IsLink(conn *relay.Conn) bool {
	return conn.TLS != nil && conn.TLS.ConnectionState().NegotiatedProtocol == linkProtocol
}

// LinkLifetime is how long after its handshake a link gets new connections. A firewall lets open connections continue, so this is also how
// long new connections can pass one that was closed.
const LinkLifetime = 30 * time.Second

// BeginHandshake returns a function that tells how long a handshake that begins now still stands for a new one, apart from the
// verification of the peer. Once it does not, the result is 0.
func (i *Identity) BeginHandshake() (remaining func() time.Duration) {
	own, settings := i.leaf.Load(), i.Settings()
	until := i.now().Add(LinkLifetime)
	return func() time.Duration {
		if i.leaf.Load() != own || i.Settings() != settings {
			return 0
		}
		return max(0, until.Sub(i.now()))
	}
}
