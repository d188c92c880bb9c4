// Package meshca runs the mesh CA on servers: each server's intermediates below external roots, and the leader's staged
// rotations. See decision 107.
package meshca

import (
	"cmp"
	"context"
	"crypto"
	"crypto/x509"
	"log/slog"
	"math/rand/v2"
	"sync"
	"time"

	"github.com/lictor/lictor/internal/cluster/autopilot"
	"github.com/lictor/lictor/internal/cluster/state"
	"github.com/lictor/lictor/internal/lib/errs"
	"github.com/lictor/lictor/internal/lib/notify"
	"github.com/lictor/lictor/internal/model/ca"
)

// Paths of the requests between servers.
const (
	SigningPath = "/internal/connect/ca/signing"
	IssuePath   = "/internal/connect/ca/issue"
)

const (
	serverTimeout = 2 * time.Second // for a request to another server
	minLeafLife   = 5 * time.Minute // an intermediate that ends sooner signs nothing
	shortLeafLife = time.Hour       // with one that ends sooner, other servers are tried first
)

// Signers signs leaves on this server. For the provider consul the zero value works; other providers need all fields, and Run.
type Signers struct {
	Store interface {
		Read() *state.Tx
		RestoredCh() <-chan struct{}
	}
	Open    ca.OpenExternal
	CatchUp func(context.Context) error // waits until Store has all that is committed
	Others  func() []autopilot.Member   // the other servers that are alive
	// Call sends a request to the server at addr: a GET if in is nil, otherwise a POST.
	Call func(ctx context.Context, addr, path string, in, out any) error
	Log  *slog.Logger

	Datacenter string

	mu      sync.Mutex       // guards entries
	entries map[string]entry // by ID of the root
	changed notify.Signal    // of entries
}

// entry is what a server has for an external root.
type entry struct {
	intermediate *ca.Intermediate // nil before the first
	life         time.Duration    // requested for intermediate
	err          error            // of the last use of the provider
	maintainErr  error            // of the last renewal of its credentials
}

// lasts reports whether there is an intermediate that is still valid after d.
func (e entry) lasts(d time.Duration) bool {
	return e.intermediate != nil && time.Until(e.intermediate.NotAfter) > d
}

func (s *Signers) entry(rootID string) entry {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.entries[rootID]
}

func (s *Signers) update(rootID string, change func(*entry)) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.entries == nil {
		s.entries = map[string]entry{}
	}
	e := s.entries[rootID]
	change(&e)
	s.entries[rootID] = e
	s.changed.Notify()
}

// Signer returns the signer for the active root, and the configuration. It never calls a provider.
func (s *Signers) Signer(tx *state.Tx) (ca.Signer, *ca.Config, error) {
	root, err := tx.ActiveCARoot(nil)
	if err != nil || root == nil {
		return ca.Signer{}, nil, cmp.Or(err, ca.ErrNoRoot)
	}
	config, err := tx.CAConfig(nil)
	if err != nil {
		return ca.Signer{}, nil, err
	}
	signer := ca.Signer{Provider: ca.BuiltIn{}, Root: root, TTL: config.LeafCertTTL}
	if root.IsExternal() {
		signer.Issuer = issuer{s, root}
	}
	return signer, config, nil
}

// issuer signs with this server's intermediate, or else with that of another server.
type issuer struct {
	signers *Signers
	root    *ca.Root
}

// Issue implements ca.Issuer.
func (i issuer) Issue(ctx context.Context, template *x509.Certificate, pub crypto.PublicKey) (string, error) {
	s := i.signers
	if own := s.entry(i.root.ID); own.lasts(shortLeafLife) {
		return own.intermediate.Issue(ctx, template, pub)
	}
	der, err := ca.EncodeTemplate(template, pub)
	if err != nil {
		return "", err
	}
	req, others := IssueRequest{RootID: i.root.ID, Template: der}, s.Others()
	for _, n := range rand.Perm(len(others)) {
		var chain string
		if s.call(ctx, others[n].Address, IssuePath, req, &chain) == nil {
			return chain, nil
		}
	}
	if own := s.awaitAttempt(ctx, i.root.ID); own.lasts(minLeafLife) {
		return own.intermediate.Issue(ctx, template, pub)
	}
	return "", errs.Errorf(errs.Unavailable,
		"no server has an intermediate certificate from the CA provider %s: lictor doctor shows the provider's error", i.root.Provider)
}

// awaitAttempt returns the entry of a root. On a server that has just started, it waits briefly for the provider's response.
func (s *Signers) awaitAttempt(ctx context.Context, rootID string) entry {
	ctx, cancel := context.WithTimeout(ctx, serverTimeout)
	defer cancel()
	for {
		changed := s.changed.Next()
		if e := s.entry(rootID); e.intermediate != nil || e.err != nil || ctx.Err() != nil {
			return e
		}
		select {
		case <-changed:
		case <-ctx.Done():
		}
	}
}

func (s *Signers) call(ctx context.Context, addr, path string, in, out any) error {
	ctx, cancel := context.WithTimeout(ctx, serverTimeout)
	defer cancel()
	return s.Call(ctx, addr, path, in, out)
}

// IssueRequest is a leaf that another server has authorized and cannot sign.
type IssueRequest struct {
	RootID   string
	Template []byte // see ca.EncodeTemplate
}

// Issue signs for another server. It returns errs.Unavailable without an intermediate of the root.
func (s *Signers) Issue(ctx context.Context, req IssueRequest) (chain string, err error) {
	template, err := ca.DecodeTemplate(req.Template)
	if err != nil {
		return "", err
	}
	own := s.entry(req.RootID)
	if !own.lasts(minLeafLife) {
		return "", errs.New(errs.Unavailable, "this server has no intermediate certificate of that root")
	}
	return own.intermediate.Issue(ctx, template, template.PublicKey)
}

// Signing is how long a server can sign under a root without a provider.
type Signing struct {
	Until time.Time `json:",omitzero"`  // missing if it cannot sign
	Error string    `json:",omitempty"` // why the provider cannot be used
}

// Signing returns the state of this server for a root.
func (s *Signers) Signing(root *ca.Root) (out Signing) {
	if !root.IsExternal() {
		if cert, err := root.Certificate(); err == nil {
			out.Until = cert.NotAfter
		}
		return out
	}
	e := s.entry(root.ID)
	if e.lasts(minLeafLife) {
		out.Until = e.intermediate.NotAfter.Add(-minLeafLife).UTC()
	}
	if err := cmp.Or(e.err, e.maintainErr); err != nil {
		out.Error = err.Error()
	}
	return out
}

// SigningByRoot returns Signing for the ID of each root in tx.
func (s *Signers) SigningByRoot(tx *state.Tx) (map[string]Signing, error) {
	roots, err := tx.CARoots(nil)
	all := map[string]Signing{}
	for _, r := range roots {
		all[r.ID] = s.Signing(r)
	}
	return all, err
}
