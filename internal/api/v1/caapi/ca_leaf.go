package caapi

import (
	"cmp"
	"context"
	"sync"
	"time"

	"github.com/lictor/lictor/internal/api/operation"
	"github.com/lictor/lictor/internal/cluster/meshca"
	"github.com/lictor/lictor/internal/cluster/state"
	"github.com/lictor/lictor/internal/lib/errs"
	"github.com/lictor/lictor/internal/lib/limit"
	"github.com/lictor/lictor/internal/lib/logging"
	"github.com/lictor/lictor/internal/model/acl"
	"github.com/lictor/lictor/internal/model/ca"
	"github.com/lictor/lictor/internal/model/configentry"
	"github.com/lictor/lictor/internal/model/tenancy"
)

// Leafs sign the leaf certificates of services. Any server signs.
// The zero value works for all fields but Backend, Signers and Datacenter.
type Leafs struct {
	*operation.Backend
	Signers    *meshca.Signers
	Datacenter string
	Off        bool // the service mesh is off, so there is no CA

	limit csrLimit
}

// LeafRequest requests a leaf certificate for the service in the CSR.
type LeafRequest struct {
	CSR string       // PEM
	For ca.ServiceID `json:",omitzero"` // the service, if the CSR may omit the name since a proxy created the key
}

// Read returns the CSR with the name of its service. It returns errs.Invalid for an invalid CSR.
func (r LeafRequest) Read() (ca.ServiceCSR, error) {
	if r.For.MeshGateway {
		if r.For.Service != "" || r.For.Namespace != tenancy.DefaultName || r.For.Check() != nil {
			return ca.ServiceCSR{}, errs.New(errs.Invalid, "Invalid CSR: the URI is not the SPIFFE ID of a mesh gateway")
		}
		return r.For.ReadCSR([]byte(r.CSR))
	}
	if r.For != (ca.ServiceID{}) {
		if id, err := ca.ParseServiceID(r.For.URI()); err != nil || id != r.For {
			return ca.ServiceCSR{}, errs.New(errs.Invalid, "Invalid CSR: the URI is not a service ID")
		}
		return r.For.ReadCSR([]byte(r.CSR))
	}
	return ca.ReadServiceCSR([]byte(r.CSR))
}

// LeafAnswer is a signed leaf certificate.
type LeafAnswer struct {
	CertPEM      string // the certificate, then the intermediates up to older roots
	SerialNumber string // hex with colons
	Service      string
	ServiceURI   string
	ValidAfter   time.Time
	ValidBefore  time.Time
	RootID       string // root with the signing key
	Index        uint64 // index of the CA roots
}

// Leaf is a leaf certificate with its private key, as an agent returns it.
type Leaf struct {
	SerialNumber  string
	CertPEM       string // a chain, as in LeafAnswer
	PrivateKeyPEM logging.Secret
	Service       string
	ServiceURI    string
	ValidAfter    time.Time
	ValidBefore   time.Time
	CreateIndex   uint64
	ModifyIndex   uint64
	RootID        string `json:"-"`
}

// LeafRead requests the leaf certificate of a service from an agent. Caller is the caller with Token.
type LeafRead struct {
	Caller  acl.Caller
	Token   logging.Secret
	Service string // "" is the identity of the partition's mesh gateways
	tenancy.Scope
	CSR string // PEM, if the client created the key; if "", the agent creates a key
	// Watched disables the check of the token during the wait: the caller cancels the wait itself when the token
	// changes. Without it, a change of any token wakes the request.
	Watched bool
	operation.Read
}

// Authorize returns an error unless caller may have the leaf: for a service it needs service:write, for mesh gateways
// mesh:write. caller:write suffices only for the client's own key, since an agent shares the others among tokens.
func (q *LeafRead) Authorize(caller acl.Caller) error {
	if q.CSR != "" && callsAs(caller, q.Scope, q.Service) {
		return nil
	}
	return requireLeaf(caller, q.Scope, q.Service)
}

// callerLeafTTL limits the leaf of a token with caller:write. Revoking a person does not revoke it.
const callerLeafTTL = time.Hour

func callsAs(caller acl.Caller, s tenancy.Scope, service string) bool {
	return service != "" && caller.Token != nil && caller.Allowed(s, acl.CallerWrite, service)
}

func requireLeaf(caller acl.Caller, s tenancy.Scope, service string) error {
	if service == "" {
		return caller.Require(s, acl.MeshWrite, "")
	}
	return caller.Require(s, acl.ServiceWrite, service)
}

// Sign signs a leaf certificate for the service in the request, or in the CSR's only URI. The service has to be in this
// cluster and datacenter. Sign needs service:write or caller:write on the service, or mesh:write for mesh gateways. The leaf has only
// verified names. Sign returns errs.Throttled above the configured rate, and errs.Unavailable before the mesh CA has a root or if this
// server cannot catch up with the leader: a leaf outlives the token, so the server has to know of deleted tokens before it signs.
func (e *Leafs) Sign(ctx context.Context, caller acl.Caller, req LeafRequest) (*LeafAnswer, error) {
	csr, err := req.Read()
	if err != nil {
		return nil, err
	}
	p, err := e.permit(ctx, caller, csr)
	if err != nil {
		return nil, err
	}
	done, err := e.limit.enter(ctx, p.config, csr.ID)
	if err != nil {
		return nil, err
	}
	defer done()
	if p.config.CSRMaxConcurrent > 0 { // the permission may have ended while this caller waited
		if p, err = e.permit(ctx, caller, csr); err != nil {
			return nil, err
		}
	}
	csr.Mark = p.mark
	leaf, err := p.signer.SignService(ctx, csr, e.Time(), p.hosts...)
	if err != nil {
		return nil, err
	}
	return &LeafAnswer{
		CertPEM: leaf.Chain, SerialNumber: leaf.Serial,
		Service: csr.ID.Service, ServiceURI: csr.ID.URI().String(),
		ValidAfter: leaf.NotBefore, ValidBefore: leaf.NotAfter,
		RootID: p.signer.Root.ID, Index: p.index,
	}, nil
}

// leafPermit has the signer, configuration and host names for a leaf after the caller's permission was checked.
type leafPermit struct {
	signer ca.Signer
	config *ca.Config
	index  uint64 // of the roots
	hosts  []string
	mark   ca.Mark
}

func (e *Leafs) permit(ctx context.Context, caller acl.Caller, csr ca.ServiceCSR) (p leafPermit, err error) {
	if e.WaitConsistent != nil {
		if err := e.WaitConsistent(ctx, operation.Read{}); err != nil {
			return p, err
		}
	}
	tx := e.Store.Read()
	if caller, err = e.Resolver.Refresh(tx, nil, caller); err != nil {
		return p, err
	}
	onlyCalls := callsAs(caller, csr.ID.Scope, csr.ID.Service)
	if !onlyCalls {
		if err := requireLeaf(caller, csr.ID.Scope, csr.ID.Service); err != nil {
			return p, err
		}
	}
	if err := denySidecarName(tx, caller, csr.ID); err != nil {
		return p, err
	}
	if e.Off {
		return p, ca.ErrNoMesh
	}
	if p.signer, p.config, err = e.Signers.Signer(tx); err != nil {
		return p, err
	}
	if onlyCalls {
		p.signer.TTL = min(cmp.Or(p.signer.TTL, callerLeafTTL), callerLeafTTL)
	}
	p.index = tx.LastIndex(state.TableCARoots)
	p.mark.Task = ca.TaskKey(caller.Token.Task())
	if p.mark.Generation, err = tx.LeafGeneration(); err != nil {
		return p, err
	}
	door, _, err := tx.ConfigEntry(nil, configentry.KindIngressGateway, csr.ID.Scope, csr.ID.Service)
	if err != nil {
		return p, err
	}
	if door != nil && (!onlyCalls || caller.Allowed(csr.ID.Scope, acl.ServiceWrite, csr.ID.Service)) {
		p.hosts = door.IngressGateway.CertificateHosts(csr.ID.Scope, csr.ID.Datacenter)
	}
	return p, e.checkID(tx, csr.ID, p.signer.Root)
}

// checkID returns errs.Invalid unless the service is in this cluster and datacenter.
func (e *Leafs) checkID(tx *state.Tx, id ca.ServiceID, root *ca.Root) error {
	if id.TrustDomain != root.TrustDomain {
		return errs.Errorf(errs.Invalid, "Invalid CSR: trust domain %q does not match this cluster's trust domain %q", id.TrustDomain,
			root.TrustDomain)
	}
	if id.Datacenter != e.Datacenter {
		return errs.Errorf(errs.Invalid, "Invalid CSR: this server is in datacenter %q, not in %q", e.Datacenter, id.Datacenter)
	}
	return tx.CheckScope(id.Scope)
}

// maxSignWait is how long a request may wait for a free slot. An agent's timeout is twice as long.
const maxSignWait = 5 * time.Second

// csrLimit applies the CSR limits of the CA's current configuration to this server. Clients and services get equal
// shares.
type csrLimit struct {
	mu    sync.Mutex // guards the fields below
	rate  *limit.Rate
	slots *limit.Queue
}

const csrRefused = "Rate limit reached, try again later: certificate requests exceed CSRMaxPerSecond of the mesh CA"

// enter waits for a slot and returns a function for its release, or errs.Throttled.
func (l *csrLimit) enter(ctx context.Context, c *ca.Config, id ca.ServiceID) (done func(), err error) {
	source, service := limit.Source(ctx), tenancy.Fold(id.URI().Path)
	rate, turns := l.of(c)
	if c.CSRMaxConcurrent == 0 {
		return func() {}, rate.AllowFair("", source, service, csrRefused)
	}
	turns.SetResult(source, true) // the client is authenticated and has the permission
	return turns.Enter(ctx, source, service)
}

func (l *csrLimit) of(c *ca.Config) (*limit.Rate, *limit.Queue) {
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.rate == nil || l.rate.PerSecond != c.CSRMaxPerSecond {
		l.rate = &limit.Rate{PerSecond: c.CSRMaxPerSecond}
	}
	if l.slots == nil || l.slots.Slots != c.CSRMaxConcurrent {
		l.slots = &limit.Queue{What: "concurrent certificate requests (CSRMaxConcurrent of the mesh CA)", Slots: c.CSRMaxConcurrent,
			MaxWait: maxSignWait}
	}
	return l.rate, l.slots
}
