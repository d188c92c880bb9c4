package connect

import (
	"context"
	"crypto/ecdsa"
	"crypto/tls"
	"crypto/x509"
	"errors"
	"fmt"
	"log/slog"
	"math/rand/v2"
	"net"
	"net/http"
	"net/netip"
	"net/url"
	"slices"
	"sync"
	"time"

	"github.com/lictor/lictor/internal/agent/servers"
	"github.com/lictor/lictor/internal/api/v1/caapi"
	"github.com/lictor/lictor/internal/cluster/serverport"
	"github.com/lictor/lictor/internal/lib/backoff"
	"github.com/lictor/lictor/internal/lib/errs"
	"github.com/lictor/lictor/internal/lib/logging"
	"github.com/lictor/lictor/internal/lib/serverchoice"
	"github.com/lictor/lictor/internal/model/ca"
	"github.com/lictor/lictor/internal/model/tenancy"
)

const (
	signTimeout  = 10 * time.Second // for a single server
	minRetryWait = 2 * time.Second
	maxRetryWait = time.Minute

	// clockInterval is how often the time of day is read: timers stop while the machine sleeps, and ignore changes of
	// the clock.
	clockInterval = time.Second
	// clockStep is the smallest backward step of the clock that renews certificates.
	clockStep = time.Minute
	// renewalJitter spreads the renewals of all agents after a change of the roots.
	renewalJitter = 20 * time.Second
	// minLifetime is the minimum time before a renewal.
	minLifetime = time.Minute
)

// ErrInterrupted is returned by Obtain if its context ends first.
var ErrInterrupted = errs.New(errs.Unavailable, "interrupted during retrieval of auto-encrypt certificates")

// Certificates contains the certificates from auto_encrypt. It is read-only.
type Certificates struct {
	Pair                 ca.Pair   // for requests to servers, and for the agent's HTTPS listener
	NotAfter             time.Time // of the certificate, by the servers' clock
	MeshRoots            [][]byte  // PEM; the issuers of Pair
	ManualRoots          [][]byte  // PEM, from the configuration of the servers; for verifying servers
	VerifyServerHostname bool      // servers require verification of their name
}

// AutoEncrypt requests and renews the certificate of a client agent. Set the fields before the first call. Fields
// described with a meaning for nil are optional.
type AutoEncrypt struct {
	// Client must not present the agent's certificate: servers reject connections with expired certificates or an
	// unknown root. The agent is authenticated by its token.
	Client servers.Client

	RetryJoin  []string                                                     // hosts and "provider=…"; ports are ignored
	ServerPort int                                                          // the agent's own ports.server
	Discover   func(ctx context.Context, entry string) ([]string, error)    // for "provider=…"; nil supports no provider
	Lookup     func(ctx context.Context, name string) ([]netip.Addr, error) // nil uses the system's resolver
	Servers    func() []string                                              // server ports known from gossip, by preference; may be nil

	NodeName   string
	Datacenter string
	Partition  string // "" means default
	DNSSAN     []string
	IPSAN      []net.IP
	Token      func() logging.Secret // the agent's token

	Use   func(Certificates) error // applies new certificates and roots
	Roots *Roots                   // receives the roots and reports changes; may be nil
	Log   *slog.Logger
	Now   func() time.Time // nil means time.Now

	choice serverchoice.Choice // among the addresses of RetryJoin

	mu      sync.Mutex // guards the fields below
	renewAt time.Time  // by Now
	checked time.Time  // last time read from Now
	rootID  string     // root of the current certificate
}

// RequestCertificate requests a certificate until it succeeds, and passes it to Use. It returns ErrInterrupted when ctx is done.
func (a *AutoEncrypt) RequestCertificate(ctx context.Context) error {
	pause := backoff.Backoff{First: minRetryWait, Last: maxRetryWait}
	for {
		if a.attempt(ctx) {
			// The first words must stay: tools search the log for "auto_config: automatically upgraded to TLS".
			a.Log.Info("automatically upgraded to TLS: the agent received its auto_encrypt certificate from the servers")
			return nil
		}
		if !pause.Wait(ctx) {
			return ErrInterrupted
		}
	}
}

// Run renews the certificate until ctx is done: after about two thirds of its lifetime, after a step of the clock,
// after a change of the active root, and when a server rejects the certificate.
func (a *AutoEncrypt) Run(ctx context.Context) error {
	pause := backoff.Backoff{First: minRetryWait, Last: maxRetryWait}
	for ctx.Err() == nil {
		if a.rootChanged() {
			backoff.For(ctx, rand.N(renewalJitter))
		} else if left := a.untilRenewal(); left > 0 {
			a.watch(ctx, left)
			continue
		}
		if a.attempt(ctx) {
			pause.Reset()
			continue
		}
		pause.Wait(ctx)
	}
	return nil
}

// watch waits for a clock interval, or until the roots change or a server rejects the certificate.
func (a *AutoEncrypt) watch(ctx context.Context, left time.Duration) {
	var changed, refused <-chan struct{}
	if a.Roots != nil {
		_, _, changed = a.Roots.current()
		refused = a.Roots.rejections()
		if a.rootChanged() {
			return
		}
	}
	timer := time.NewTimer(min(left, clockInterval))
	defer timer.Stop()
	select {
	case <-timer.C:
	case <-changed:
	case <-refused:
		a.Log.Warn("a server rejected this agent's certificate; requesting a new one through auto_encrypt")
		a.mu.Lock()
		a.renewAt = time.Time{}
		a.mu.Unlock()
	case <-ctx.Done():
	}
}

// rootChanged reports whether the active root differs from the certificate's issuer.
func (a *AutoEncrypt) rootChanged() bool {
	if a.Roots == nil {
		return false
	}
	list, _, _ := a.Roots.current()
	a.mu.Lock()
	defer a.mu.Unlock()
	return list.ActiveRootID != "" && list.ActiveRootID != a.rootID
}

// untilRenewal returns the time until the next renewal. After the clock was set back, the age of the certificate is
// unknown: then it is renewed immediately.
func (a *AutoEncrypt) untilRenewal() time.Duration {
	now := a.now()
	a.mu.Lock()
	defer a.mu.Unlock()
	wentBack := now.Before(a.checked.Add(-clockStep))
	a.checked = now
	if wentBack {
		a.renewAt = now
	}
	return a.renewAt.Sub(now)
}

// attempt sends a request to each server until one signs.
func (a *AutoEncrypt) attempt(ctx context.Context) bool {
	csr, key, err := ca.NewCSR()
	if err != nil {
		a.Log.Error("failed to create the certificate signing request for auto_encrypt", "error", err)
		return false
	}
	for _, addr := range a.addrs(ctx) {
		if err = a.sign(ctx, addr, csr, key); err == nil {
			return true
		}
		if ctx.Err() != nil {
			return false
		}
		a.choice.Failed(addr)
		a.Log.Error("AutoEncrypt.Sign RPC failed", "addr", addr, "error", err)
	}
	a.Log.Error("No servers successfully responded to the auto-encrypt request; retrying")
	return false
}

// sign requests a certificate from a server, verifies the response and applies it.
func (a *AutoEncrypt) sign(ctx context.Context, addr string, csr []byte, key logging.Secret) error {
	ctx, cancel := context.WithTimeout(ctx, signTimeout)
	defer cancel()
	header := http.Header{caapi.ChainHeader: {"true"}}
	if token := a.Token(); token != "" {
		header.Set("X-Consul-Token", token.Reveal())
	}
	req := caapi.SignRequest{
		CSR: string(csr), NodeName: a.NodeName, Datacenter: a.Datacenter, DNSSAN: a.DNSSAN, IPSAN: a.IPSAN,
		Scope: tenancy.Scope{Partition: a.Partition},
	}
	var rootsChanged <-chan struct{}
	if a.Roots != nil {
		_, _, rootsChanged = a.Roots.current()
	}
	var answer caapi.SignAnswer
	path := serverport.SignPath
	if a.Partition != "" {
		path += "?partition=" + url.QueryEscape(a.Partition)
	}
	if _, err := servers.Call(ctx, a.Client, addr, http.MethodPost, path, header, req, &answer); err != nil {
		return err
	}
	got := Certificates{
		Pair:                 ca.Pair{Cert: []byte(answer.Certificate), Key: key},
		VerifyServerHostname: answer.VerifyServerHostname,
	}
	for _, root := range answer.Mesh.Roots {
		got.MeshRoots = append(got.MeshRoots, []byte(root.RootCert))
	}
	for _, root := range answer.ManualCARoots {
		got.ManualRoots = append(got.ManualRoots, []byte(root))
	}
	leaf, err := a.verify(got, answer.Mesh.TrustDomain)
	if err != nil {
		return fmt.Errorf("the signed certificate does not match the request: %w", err)
	}
	got.NotAfter = leaf.NotAfter
	if err := a.Use(got); err != nil {
		return err
	}
	a.scheduleRenewal(leaf, answer.Mesh)
	if a.Roots != nil {
		a.Roots.setUnlessChanged(answer.Mesh, rootsChanged)
	}
	return nil
}

// verify checks that the certificate has this agent's key and name and a valid issuer. The current time is not checked,
// since the clock of this agent may be wrong.
func (a *AutoEncrypt) verify(got Certificates, trustDomain string) (*x509.Certificate, error) {
	pair, err := tls.X509KeyPair(got.Pair.Cert, []byte(got.Pair.Key.Reveal()))
	if err != nil {
		return nil, err
	}
	leaf := pair.Leaf
	if _, ok := leaf.PublicKey.(*ecdsa.PublicKey); !ok || len(leaf.URIs) != 1 {
		return nil, errors.New("an agent certificate must have an ECDSA key and exactly one URI")
	}
	want := ca.AgentID{TrustDomain: trustDomain, Partition: a.Partition, Datacenter: a.Datacenter, Node: a.NodeName}
	if leaf.URIs[0].String() != want.URI().String() {
		return nil, fmt.Errorf("the certificate was issued for %s instead of %s", leaf.URIs[0], want.URI())
	}
	roots, intermediates := x509.NewCertPool(), x509.NewCertPool()
	intermediates.AppendCertsFromPEM(got.Pair.Cert)
	for _, root := range got.MeshRoots {
		roots.AppendCertsFromPEM(root)
	}
	_, err = leaf.Verify(x509.VerifyOptions{
		Roots: roots, Intermediates: intermediates, CurrentTime: leaf.NotBefore, KeyUsages: []x509.ExtKeyUsage{x509.ExtKeyUsageClientAuth},
	})
	return leaf, err
}

// scheduleRenewal sets the time of the next renewal. The lifetime starts now, whatever this agent's clock says.
func (a *AutoEncrypt) scheduleRenewal(leaf *x509.Certificate, mesh caapi.CARootList) {
	now := a.now()
	life := leaf.NotAfter.Sub(leaf.NotBefore)
	if names := a.missingNames(leaf); len(names) > 0 {
		a.Log.Warn("the auto_encrypt certificate lacks some requested SANs: to get them, the agent's token needs node:write on all nodes",
			"names", names)
	}
	if now.Before(leaf.NotBefore) || now.After(leaf.NotAfter) {
		a.Log.Warn("the certificate is expired or not yet valid; check this agent's clock",
			"not_before", leaf.NotBefore, "not_after", leaf.NotAfter)
	}
	a.mu.Lock()
	a.renewAt = now.Add(max(minLifetime, life*2/3-rand.N(life/12+1)))
	a.checked = now
	a.rootID = mesh.ActiveRootID
	a.mu.Unlock()
}

// missingNames returns the requested names that are not in the certificate.
func (a *AutoEncrypt) missingNames(leaf *x509.Certificate) (names []string) {
	for _, name := range a.DNSSAN {
		if !slices.Contains(leaf.DNSNames, name) {
			names = append(names, name)
		}
	}
	for _, ip := range a.IPSAN {
		if !slices.ContainsFunc(leaf.IPAddresses, ip.Equal) {
			names = append(names, ip.String())
		}
	}
	return names
}

// now returns the time without the monotonic clock reading, so that steps of the clock are visible.
func (a *AutoEncrypt) now() time.Time {
	if a.Now == nil {
		return time.Now().Round(0)
	}
	return a.Now()
}

// addrs returns the server ports without duplicates, in order of preference: first the ones known from gossip.
func (a *AutoEncrypt) addrs(ctx context.Context) []string {
	var known, found []string
	if a.Servers != nil {
		known = a.Servers()
	}
	for _, host := range a.hosts(ctx) {
		found = append(found, a.resolve(ctx, host)...)
	}
	found = slices.DeleteFunc(found, func(addr string) bool { return slices.Contains(known, addr) })
	return slices.Concat(known, a.choice.Order(found))
}
