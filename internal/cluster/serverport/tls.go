package serverport

import (
	"bytes"
	"cmp"
	"context"
	"crypto/tls"
	"crypto/x509"
	"encoding/pem"
	"errors"
	"fmt"
	"reflect"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/lictor/lictor/internal/lib/errs"
	"github.com/lictor/lictor/internal/lib/logging"
	"github.com/lictor/lictor/internal/model/ca"
)

// TLSConfig is the tls.internal_rpc stanza with the content of all files. Each of the Verify options requires TLS in both
// directions. Without them TLS is optional: with a certificate the port accepts both, and with a certificate or a CA,
// connections to others are in plaintext unless the other end refuses that.
type TLSConfig struct {
	CAs  [][]byte       // PEM, possibly several certificates each
	Cert []byte         // PEM, the leaf first
	Key  logging.Secret // PEM

	VerifyIncoming       bool // clients need a verified certificate
	VerifyOutgoing       bool // connect with TLS
	VerifyServerHostname bool // servers need the name server.<Datacenter>.<Domain>

	Datacenter string // "dc1" if empty
	Domain     string // "consul" if empty

	MinVersion   string   // TLSv1_0 … TLSv1_3; HTTP/2, and therefore this port, needs at least TLSv1_2
	CipherSuites []string // names in crypto/tls; for TLS 1.2 only
}

// TLS holds the certificates, roots and requirements for both directions. It is safe for concurrent use; changes apply
// to new connections. A nil TLS means plaintext.
type TLS struct {
	Now func() time.Time // nil means time.Now; set before use

	mu      sync.Mutex // held by writers
	current atomic.Pointer[material]
}

// NewTLS returns the TLS settings for cfg. Contradicting settings result in errs.Invalid.
func NewTLS(cfg TLSConfig) (*TLS, error) {
	t := &TLS{}
	if err := t.Update(cfg); err != nil {
		return nil, err
	}
	return t, nil
}

// Update replaces the configuration. After an error nothing has changed.
func (t *TLS) Update(cfg TLSConfig) error {
	t.mu.Lock()
	defer t.mu.Unlock()
	return t.replace(cfg, t.load().mesh)
}

// SetMesh replaces the settings from auto_encrypt: more roots (PEM), and the certificate of a client agent without a
// configured one; nil for none. These roots identify agents, never servers. They verify servers only if no CA is
// configured. After an error nothing has changed.
func (t *TLS) SetMesh(roots [][]byte, cert *ca.Pair) error {
	t.mu.Lock()
	defer t.mu.Unlock()
	return t.replace(t.load().cfg, mesh{roots: roots, cert: cert})
}

// CAs returns the configured CAs.
func (t *TLS) CAs() [][]byte { return t.load().cfg.CAs }

// Expiry returns when the certificate of this agent expires, and when the first trusted CA expires; zero without a
// certificate.
func (t *TLS) Expiry() (cert, ca time.Time) {
	m := t.load()
	pair := m.cert
	if pair == nil {
		pair = m.meshCert
	}
	if pair != nil && pair.Leaf != nil {
		cert = pair.Leaf.NotAfter
	}
	for der := range m.ownRoots {
		if root, err := x509.ParseCertificate([]byte(der)); err == nil && (ca.IsZero() || root.NotAfter.Before(ca)) {
			ca = root.NotAfter
		}
	}
	return cert, ca
}

// ForChecks returns a configuration for health checks of services, with the certificate of this agent. It trusts the
// configured CAs in addition to the system's.
func (t *TLS) ForChecks() *tls.Config {
	m := t.load()
	roots, err := x509.SystemCertPool()
	if err != nil {
		roots = x509.NewCertPool() // a machine without CAs
	}
	for _, text := range slices.Concat(m.cfg.CAs, m.mesh.roots) {
		roots.AppendCertsFromPEM(text)
	}
	return &tls.Config{
		MinVersion: m.version, CipherSuites: m.suites, RootCAs: roots,
		GetClientCertificate: func(*tls.CertificateRequestInfo) (*tls.Certificate, error) {
			return m.clientCertificate(time.Now()), nil
		},
	}
}

// AcceptsTLS reports whether the port accepts TLS.
func (t *TLS) AcceptsTLS() bool { return t.load().cert != nil }

// AcceptsPlaintext reports whether the port accepts plaintext.
func (t *TLS) AcceptsPlaintext() bool { return !t.load().required() }

// await waits until TLS is required, or no longer required. It returns false if ctx ends first.
func (t *TLS) await(ctx context.Context, required bool) bool {
	for m := t.load(); m.required() != required; m = t.load() {
		select {
		case <-m.replaced:
		case <-ctx.Done():
			return false
		}
	}
	return ctx.Err() == nil
}

func (t *TLS) replace(cfg TLSConfig, add mesh) error {
	old := t.load()
	if reflect.DeepEqual(cfg, old.cfg) && reflect.DeepEqual(add, old.mesh) {
		return nil // keeps open connections in use
	}
	m, err := newMaterial(cfg, add, t.now)
	if err != nil {
		return err
	}
	m.server = m.serverConfig()
	t.current.Store(m)
	if old.replaced != nil {
		close(old.replaced)
	}
	return nil
}

var plaintext = &material{}

func (t *TLS) load() *material {
	if t == nil {
		return plaintext
	}
	if m := t.current.Load(); m != nil {
		return m
	}
	return plaintext
}

func (t *TLS) now() time.Time {
	if t.Now == nil {
		return time.Now()
	}
	return t.Now()
}

// mesh has the settings from auto_encrypt.
type mesh struct {
	roots [][]byte
	cert  *ca.Pair
}

// material is an immutable state of TLS.
type material struct {
	cfg      TLSConfig
	mesh     mesh
	now      func() time.Time
	ownRoots map[string]bool // DER of each certificate in cfg.CAs
	outgoing *x509.CertPool  // roots for servers
	incoming *x509.CertPool  // roots for clients; nil without any root
	cert     *tls.Certificate
	meshCert *tls.Certificate
	version  uint16
	suites   []uint16
	server   *tls.Config
	replaced chan struct{} // closed when other settings apply; nil for plaintext
}

func newMaterial(cfg TLSConfig, add mesh, now func() time.Time) (*material, error) {
	m := &material{cfg: cfg, mesh: add, now: now, ownRoots: map[string]bool{}, replaced: make(chan struct{})}
	var err error
	if m.version, err = MinVersion(cfg.MinVersion); err != nil {
		return nil, err
	}
	m.version = max(m.version, tls.VersionTLS12)
	if m.suites, err = CipherSuites(cfg.CipherSuites); err != nil {
		return nil, err
	}
	if m.cert, err = keyPair(cfg.Cert, cfg.Key); err != nil {
		return nil, err
	}
	if add.cert != nil {
		if m.meshCert, err = keyPair(add.cert.Cert, add.cert.Key); err != nil {
			return nil, err
		}
	}
	if err := m.readRoots(); err != nil {
		return nil, err
	}
	switch {
	case cfg.VerifyIncoming && m.incoming == nil:
		return nil, errs.New(errs.Invalid, "VerifyIncoming set but no CA certificates were provided: set ca_file or ca_path in the tls block")
	case (cfg.VerifyOutgoing || cfg.VerifyServerHostname) && m.outgoing == nil:
		return nil, errs.New(errs.Invalid, "VerifyOutgoing set but no CA certificates were provided: set ca_file or ca_path in the tls block")
	}
	return m, nil
}

// readRoots sets ownRoots, incoming and outgoing.
func (m *material) readRoots() error {
	own, err := certificates(m.cfg.CAs)
	if err != nil {
		return err
	}
	meshRoots, err := certificates(m.mesh.roots)
	if err != nil {
		return err
	}
	for _, root := range own {
		m.ownRoots[string(root.Raw)] = true
	}
	m.incoming = certPool(slices.Concat(own, meshRoots))
	m.outgoing = certPool(own)
	if m.outgoing == nil {
		m.outgoing = certPool(meshRoots)
	}
	return nil
}

func certPool(roots []*x509.Certificate) *x509.CertPool {
	if len(roots) == 0 {
		return nil
	}
	p := x509.NewCertPool()
	for _, root := range roots {
		p.AddCert(root)
	}
	return p
}

// certificates parses PEM texts, each with at least one certificate.
func certificates(texts [][]byte) ([]*x509.Certificate, error) {
	var all []*x509.Certificate
	for _, text := range texts {
		found := len(all)
		for block, rest := pem.Decode(text); block != nil; block, rest = pem.Decode(rest) {
			if block.Type != "CERTIFICATE" {
				continue
			}
			cert, err := x509.ParseCertificate(block.Bytes)
			if err != nil {
				return nil, errs.Errorf(errs.Invalid, "failed to read CA certificate: %w", err)
			}
			all = append(all, cert)
		}
		if len(all) == found {
			return nil, errs.New(errs.Invalid, "failed to read CA certificate: no certificate found")
		}
	}
	return all, nil
}

// keyPair parses a certificate and its key; nil if both are empty.
func keyPair(cert []byte, key logging.Secret) (*tls.Certificate, error) {
	if len(bytes.TrimSpace(cert)) == 0 && key == "" {
		return nil, nil
	}
	pair, err := tls.X509KeyPair(cert, []byte(key.Reveal()))
	if err != nil {
		return nil, errs.Errorf(errs.Invalid, "failed to load certificate and key: %w", err)
	}
	return &pair, nil
}

// required reports whether all connections, in both directions, use TLS.
func (m *material) required() bool {
	return m.cfg.VerifyIncoming || m.cfg.VerifyOutgoing || m.cfg.VerifyServerHostname
}

// certName returns "<kind>.<datacenter>.<domain>", the name in certificates of servers or clients.
func (m *material) certName(kind string) string {
	return fmt.Sprintf("%s.%s.%s", kind, m.datacenter(), cmp.Or(m.cfg.Domain, "consul"))
}

func (m *material) datacenter() string { return cmp.Or(m.cfg.Datacenter, "dc1") }

// The protocols of the port in ALPN.
const (
	protoRaft = "raft"
	protoHTTP = "h2"
)

var errNoCertificate = errors.New("a server requires a certificate and a key for the server port")

// serverConfig returns the TLS settings for incoming connections. Client certificates are verified, but optional here:
// whether one is required depends on the protocol and, for HTTP/2, on the request.
func (m *material) serverConfig() *tls.Config {
	cfg := &tls.Config{
		MinVersion:   m.version,
		CipherSuites: m.suites,
		NextProtos:   []string{protoRaft, protoHTTP},
		ClientCAs:    m.incoming,
		ClientAuth:   tls.VerifyClientCertIfGiven,
		Time:         m.now,
		// A resumed session would outlive a change of the roots.
		SessionTicketsDisabled: true,
		GetCertificate: func(*tls.ClientHelloInfo) (*tls.Certificate, error) {
			if m.cert == nil {
				return nil, errNoCertificate
			}
			return m.cert, nil
		},
		VerifyConnection: func(state tls.ConnectionState) error { // during the handshake, so that the client receives an alert
			if id, _ := m.identify(&state); state.NegotiatedProtocol == protoRaft && id.Kind != Server {
				return errNotServer
			}
			return nil
		},
	}
	if m.incoming == nil {
		cfg.ClientAuth = tls.RequestClientCert // without roots, Go would use the system's
	}
	return cfg
}

// clientConfig returns the TLS settings for connections to a server. named requires a server's name in the certificate,
// whatever the configuration says.
func (m *material) clientConfig(proto string, named bool) *tls.Config {
	cfg := &tls.Config{
		MinVersion:   m.version,
		CipherSuites: m.suites,
		NextProtos:   []string{proto},
		RootCAs:      m.outgoing,
		ServerName:   m.certName("server"),
		Time:         m.now,
		GetClientCertificate: func(*tls.CertificateRequestInfo) (*tls.Certificate, error) {
			return m.clientCertificate(m.now()), nil
		},
	}
	if cfg.RootCAs == nil {
		cfg.RootCAs = x509.NewCertPool() // no roots; nil would mean the system's
	}
	if named || m.cfg.VerifyServerHostname {
		// Go also accepts a wildcard. As for incoming connections, only the exact name identifies a server.
		cfg.VerifyConnection = func(state tls.ConnectionState) error {
			if !hasName(state.PeerCertificates[0], cfg.ServerName) {
				return fmt.Errorf("the server's certificate must name %s explicitly, not by a wildcard", cfg.ServerName)
			}
			return nil
		}
		return cfg
	}
	cfg.InsecureSkipVerify = true // only the name is ignored: verifyChain checks the chain
	cfg.VerifyConnection = func(state tls.ConnectionState) error { return verifyChain(state, cfg.RootCAs, m.now()) }
	return cfg
}

// verifyChain verifies a server's certificate chain without its name.
func verifyChain(state tls.ConnectionState, roots *x509.CertPool, now time.Time) error {
	intermediates := x509.NewCertPool()
	for _, cert := range state.PeerCertificates[1:] {
		intermediates.AddCert(cert)
	}
	_, err := state.PeerCertificates[0].Verify(x509.VerifyOptions{Roots: roots, Intermediates: intermediates, CurrentTime: now})
	return err
}

// clientCertificate returns the certificate for outgoing connections: the configured one, else the one from
// auto_encrypt. Expired certificates are not sent, since the server would reject the connection that is needed to renew
// the certificate.
func (m *material) clientCertificate(now time.Time) *tls.Certificate {
	for _, cert := range []*tls.Certificate{m.cert, m.meshCert} {
		if cert != nil && now.Before(cert.Leaf.NotAfter) {
			return cert
		}
	}
	return &tls.Certificate{}
}
