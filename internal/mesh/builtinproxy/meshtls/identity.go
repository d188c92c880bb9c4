// Package meshtls has the built-in proxy's mutual TLS: its certificates, the verification of peers, resumed sessions, and the proof
// of a refusal.
package meshtls

import (
	"cmp"
	"crypto/tls"
	"crypto/x509"
	"errors"
	"fmt"
	"log/slog"
	"reflect"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/lictor/lictor/internal/lib/logging"
	"github.com/lictor/lictor/internal/mesh/proxycfg"
	"github.com/lictor/lictor/internal/model/ca"
	"github.com/lictor/lictor/internal/model/envoyconfig"
)

// Identity holds the proxy's leaf certificate, the CA roots and the TLS settings. Each handshake uses the current
// values.
type Identity struct {
	leaf        atomic.Pointer[leaf]
	roots       atomic.Pointer[roots]
	revocations atomic.Pointer[ca.Revocations]
	importers   atomic.Pointer[map[string]importer]
	tlsSettings atomic.Pointer[Settings]
	ready       chan struct{} // closed once leaf, roots and tlsSettings are set
	revoked     atomic.Bool   // the proxy's token is no longer allowed to use the leaf
	once        sync.Once
	now         func() time.Time
	log         *slog.Logger
}

// leaf is the certificate of the local service with the private key. All but its TLS sessions is immutable.
type leaf struct {
	received   proxycfg.Leaf
	cert       tls.Certificate
	id         ca.ServiceID
	generation uint64 // see ca.Mark

	sessions tls.ClientSessionCache // to upstreams
	tickets  ticketIssuer
}

// roots are the roots of the mesh CA with a cache of the certificate chains verified against them. All but the cache is
// immutable.
type roots struct {
	trustDomain string
	pem         []string // of each root, the active one first
	pool        *x509.CertPool
	cache       chainCache
}

// NewIdentity returns an identity that can make handshakes once it is Ready.
func NewIdentity(now func() time.Time, log *slog.Logger) *Identity {
	return &Identity{ready: make(chan struct{}), now: now, log: log}
}

// Ready returns a channel that SignalReady closes.
func (i *Identity) Ready() <-chan struct{} { return i.ready }

// ID returns the service in the leaf, or the zero value without a leaf.
func (i *Identity) ID() ca.ServiceID {
	if own := i.leaf.Load(); own != nil {
		return own.id
	}
	return ca.ServiceID{}
}

// Generation returns that of the leaf, which must exist. See ca.Mark.
func (i *Identity) Generation() uint64 { return i.leaf.Load().generation }

// Settings returns the current versions and cipher suites.
func (i *Identity) Settings() *Settings { return i.tlsSettings.Load() }

// Update replaces the leaf, the roots and the TLS settings. Invalid values in the snapshot are logged and leave the
// current ones in place.
func (i *Identity) Update(s *proxycfg.Snapshot) {
	if old := i.roots.Load(); old == nil || s.TrustDomain != old.trustDomain || !slices.Equal(s.Roots, old.pem) {
		if next, err := parseRoots(s.TrustDomain, s.Roots); err != nil {
			i.log.Error("cannot load the mesh CA roots; keeping the previous ones, if any", logging.Err, err)
		} else {
			i.roots.Store(next)
		}
	}
	i.updateImporters(s)
	if old := i.leaf.Load(); s.Leaf.Chain != "" && (old == nil || s.Leaf != old.received || i.revoked.Load()) {
		i.setLeaf(s.Leaf)
	}
	b := &Settings{links: envoyconfig.ReuseEnabled(s.Proxy.Proxy.Config)}
	if s.Mesh != nil && s.Mesh.TLS != nil {
		b.incoming, b.outgoing = s.Mesh.TLS.Incoming, s.Mesh.TLS.Outgoing
	}
	if !reflect.DeepEqual(b, i.Settings()) { // see BeginHandshake
		i.tlsSettings.Store(b)
	}
}

// setLeaf replaces the leaf, unless the new one cannot be parsed.
func (i *Identity) setLeaf(l proxycfg.Leaf) {
	next, err := parseLeaf(l)
	if err != nil {
		i.log.Error("received an invalid leaf certificate; keeping the previous one, if any", logging.Err, err)
		return
	}
	i.revoked.Store(false)
	if old := i.leaf.Swap(next); old == nil || old.id != next.id {
		i.log.Info("Parsed TLS identity", "uri", next.id.URI())
	}
}

func parseLeaf(l proxycfg.Leaf) (*leaf, error) {
	cert, err := tls.X509KeyPair([]byte(l.Chain), []byte(l.Key.Reveal()))
	if err != nil {
		return nil, err
	}
	id, err := serviceFromCert(cert.Leaf)
	if err != nil {
		return nil, err
	}
	return &leaf{
		received: l, cert: cert, id: id, generation: ca.MarkOf(cert.Leaf.SerialNumber).Generation,
		sessions: tls.NewLRUClientSessionCache(maxSessions),
	}, nil
}

func parseRoots(trustDomain string, pem []string) (*roots, error) {
	r := &roots{trustDomain: trustDomain, pem: pem, pool: x509.NewCertPool()}
	if r.trustDomain == "" || len(pem) == 0 {
		return nil, errors.New("no CA roots have been received yet")
	}
	for n, root := range pem {
		if !r.pool.AppendCertsFromPEM([]byte(root)) {
			return nil, fmt.Errorf("CA root number %d contains no valid PEM certificate", n+1)
		}
	}
	return r, nil
}

// SignalReady closes ready once leaf, roots and TLS settings are set. A mesh gateway needs none of them.
func (i *Identity) SignalReady(gateway bool) {
	if gateway || i.leaf.Load() != nil && i.roots.Load() != nil && i.tlsSettings.Load() != nil {
		i.once.Do(func() { close(i.ready) })
	}
}

// serviceFromCert returns the service in the only URI of a certificate.
func serviceFromCert(cert *x509.Certificate) (ca.ServiceID, error) {
	if len(cert.URIs) != 1 {
		return ca.ServiceID{}, fmt.Errorf("the certificate has %d URIs, expected 1", len(cert.URIs))
	}
	id, err := ca.ParseServiceID(cert.URIs[0])
	if err != nil {
		return id, fmt.Errorf("the certificate's URI %q: %w", cert.URIs[0], err)
	}
	return id, nil
}

var errRevoked = errors.New("the proxy's token is no longer authorized for the service")

// verify returns the service identified by a certificate chain. The chain must lead to one of the roots and be valid for
// use, and the first certificate must have exactly one URI, naming a service of the roots' trust domain.
func (i *Identity) verify(r *roots, chain []*x509.Certificate, use x509.ExtKeyUsage) (ca.ServiceID, error) {
	if i.revoked.Load() {
		return ca.ServiceID{}, errRevoked
	}
	if len(chain) == 0 {
		return ca.ServiceID{}, errors.New("no certificate was presented")
	}
	key, now := newChainKey(chain, use), i.now()
	if id, known := r.cache.get(key, now); known {
		return id, nil
	}
	intermediates := x509.NewCertPool()
	for _, cert := range chain[1:] {
		intermediates.AddCert(cert)
	}
	paths, err := chain[0].Verify(x509.VerifyOptions{
		Roots: r.pool, Intermediates: intermediates, CurrentTime: now, KeyUsages: []x509.ExtKeyUsage{use},
	})
	if err != nil {
		return ca.ServiceID{}, err
	}
	id, err := serviceFromCert(chain[0])
	if err != nil {
		return id, err
	}
	if id.TrustDomain != r.trustDomain {
		return id, fmt.Errorf("the certificate belongs to trust domain %s, expected %s", id.TrustDomain, r.trustDomain)
	}
	r.cache.add(key, id, paths[0])
	return id, nil
}

// ServerTLS returns the TLS configuration of the public listener. VerifyConnection verifies the client's certificate.
func (i *Identity) ServerTLS() *tls.Config {
	return &tls.Config{
		MinVersion: tls.VersionTLS12,
		ClientAuth: tls.RequireAnyClientCert,
		GetCertificate: func(*tls.ClientHelloInfo) (*tls.Certificate, error) {
			return &i.leaf.Load().cert, nil
		},
		VerifyConnection: func(s tls.ConnectionState) error {
			_, err := i.Client(s)
			return err
		},
		SessionTicketsDisabled:      true, // see ResumingTLS
		DynamicRecordSizingDisabled: true,
	}
}

// ClientTLS returns the TLS configuration for connections to instances of the service want in the current trust domain.
// An empty subset means all instances. external replaces the service's server name (SNI) unless it is empty.
func (i *Identity) ClientTLS(want ca.ServiceID, subset, external string) *tls.Config {
	named := want
	named.TrustDomain = i.ID().TrustDomain
	config := i.outgoingTLS(cmp.Or(external, named.ServerName(subset)))
	config.VerifyConnection = func(s tls.ConnectionState) error {
		id, err := i.verify(i.roots.Load(), s.PeerCertificates, x509.ExtKeyUsageServerAuth)
		want := want
		want.TrustDomain = id.TrustDomain // already verified; a cluster that was rebuilt has another trust domain
		if err == nil && !id.Equal(want) {
			err = fmt.Errorf("the upstream's certificate identifies %s, expected %s", id.URI(), want.URI())
		}
		if err == nil {
			err = i.checkRevoked(id, &s)
		}
		return err
	}
	return config
}

// outgoingTLS returns a TLS configuration with the leaf and a server name. The caller has to set VerifyConnection.
func (i *Identity) outgoingTLS(serverName string) *tls.Config {
	return &tls.Config{
		ServerName: serverName,
		MinVersion: tls.VersionTLS12,
		GetClientCertificate: func(*tls.CertificateRequestInfo) (*tls.Certificate, error) {
			return &i.leaf.Load().cert, nil
		},
		InsecureSkipVerify:          true, // Go would compare host names, but mesh certificates have URIs: VerifyConnection verifies the chain instead
		DynamicRecordSizingDisabled: true,
	}
}
