package meshtls

import (
	"bytes"
	"context"
	"crypto/rand"
	"crypto/tls"
	"slices"
	"sync"
	"time"

	"github.com/lictor/lictor/internal/lib/relay"
)

// Built-in proxies resume TLS sessions with each other (decision 130). A caller's sessions and a listener's ticket key belong to the
// proxy's current leaf, so a resumed session has the two certificates that a full handshake would present. VerifyConnection runs
// for both kinds of handshake, and therefore has the same result.
const (
	maxSessions       = 512 // of a caller, one for each instance
	TicketKeyLifetime = time.Hour
	// maxTicket keeps a ClientHello small enough for mesh gateways. A ticket contains the caller's chain.
	maxTicket = 8 << 10
)

// Other programs may not verify a resumed session. A caller keeps only tickets with issuedPrefix, and replaces that with
// offeredPrefix, which the listener requires. Any other client returns a ticket unchanged.
const (
	issuedPrefix  = "lictor issued 1:"
	offeredPrefix = "lictor offered 1:"
	noTicket      = "-" // crypto/tls has to send one
)

// MayBeBuiltin is true for built-in proxies and other clients in Go, and false for Envoy and OpenSSL.
func MayBeBuiltin(hello *tls.ClientHelloInfo) bool {
	const certificateTimestamps = 18 // RFC 6962; crypto/tls always asks for them
	return slices.Contains(hello.Extensions, certificateTimestamps)
}

// Connect performs the handshake of a caller, with a configuration from outgoingTLS.
func (i *Identity) Connect(ctx context.Context, conn *relay.Conn, config *tls.Config) error {
	return handshake(ctx, conn, asClient, i.withSessions(conn, config))
}

// withSessions returns a copy of a caller's configuration with the current settings, and with the sessions for the address of conn.
func (i *Identity) withSessions(conn *relay.Conn, config *tls.Config) *tls.Config {
	config = restrictTLS(config, i.Settings().outgoing).Clone()
	config.ClientSessionCache = &instanceSessions{all: i.leaf.Load().sessions, address: conn.Raw().RemoteAddr().String()}
	return config
}

// Accept performs the handshake of a listener, with a configuration from ServerTLS, and returns the client.
func (i *Identity) Accept(ctx context.Context, conn *relay.Conn, config *tls.Config) (Source, error) {
	if err := handshake(ctx, conn, asServer, restrictTLS(config, i.Settings().incoming)); err != nil {
		return Source{}, err
	}
	return i.Client(conn.TLS.ConnectionState()) // again, and cached: VerifyConnection returns only an error
}

// instanceSessions is the session cache for one address. The instances of a service share their server name, but no ticket key.
type instanceSessions struct {
	all     tls.ClientSessionCache
	address string
}

func (s *instanceSessions) key(serverName string) string { return s.address + " " + serverName }

// Get implements tls.ClientSessionCache.
func (s *instanceSessions) Get(serverName string) (*tls.ClientSessionState, bool) {
	return s.all.Get(s.key(serverName))
}

// Put implements tls.ClientSessionCache.
func (s *instanceSessions) Put(serverName string, session *tls.ClientSessionState) {
	if session == nil { // after a failed handshake; under load that is a timeout, and a full handshake would add to the load
		return
	}
	ticket, state, err := session.ResumptionState()
	sealed, issued := bytes.CutPrefix(ticket, []byte(issuedPrefix))
	if err != nil || !issued || len(sealed) > maxTicket {
		return
	}
	if offer, err := tls.NewResumptionState(append([]byte(offeredPrefix), sealed...), state); err == nil {
		s.all.Put(s.key(serverName), offer)
	}
}

// ticketIssuer holds the listener's TLS configuration with the current ticket key. The zero value is ready to use.
type ticketIssuer struct {
	mu      sync.Mutex // guards the fields below
	config  *tls.Config
	expires time.Time
	links   bool // the tickets announce them
}

// ResumingTLS returns the listener's configuration for a client that may be a built-in proxy, and otherwise nil. Others get no
// ticket: it would cost CPU time, and turn the close of a client that never reads into a reset.
func (i *Identity) ResumingTLS(hello *tls.ClientHelloInfo) *tls.Config {
	if !MayBeBuiltin(hello) || len(hello.SupportedProtos) > 0 && !slices.Contains(hello.SupportedProtos, linkProtocol) {
		return nil
	}
	own, settings := i.leaf.Load(), i.Settings()
	issuer := &own.tickets
	issuer.mu.Lock()
	defer issuer.mu.Unlock()
	// A caller that resumes keeps its ticket, so only a new key tells it of another setting.
	if now := i.now(); !now.Before(issuer.expires) || issuer.links != settings.links {
		issuer.config = i.ServerTLS()
		issuer.config.GetCertificate = func(*tls.ClientHelloInfo) (*tls.Certificate, error) { return &own.cert, nil }
		enableTickets(issuer.config, settings.links)
		issuer.links = settings.links
		issuer.expires = now.Add(TicketKeyLifetime)
	}
	return restrictTLS(issuer.config, settings.incoming)
}

// enableTickets gives a server's configuration a new ticket key. With links, it accepts them, and its tickets announce that.
func enableTickets(config *tls.Config, links bool) {
	announcement := ""
	if links {
		announcement = linkProtocol
		config.NextProtos = []string{linkProtocol}
	}
	var key [32]byte
	_, _ = rand.Read(key[:]) // never fails
	config.SessionTicketsDisabled = false
	config.SetSessionTicketKeys([][32]byte{key})

	config.WrapSession = func(conn tls.ConnectionState, session *tls.SessionState) ([]byte, error) {
		// TLS 1.2 resumes without a key exchange. A caller that has resumed keeps its ticket.
		if conn.Version < tls.VersionTLS13 || conn.DidResume {
			return []byte(noTicket), nil
		}
		sealed, err := config.EncryptTicket(conn, session)
		return append([]byte(issuedPrefix+announcement), sealed...), err
	}
	config.UnwrapSession = func(ticket []byte, conn tls.ConnectionState) (*tls.SessionState, error) {
		sealed, offered := bytes.CutPrefix(ticket, []byte(offeredPrefix+announcement))
		if !offered {
			return nil, nil
		}
		return config.DecryptTicket(sealed, conn) // nil with another key, which leads to a full handshake
	}
}
