package configapi

import (
	"cmp"
	"context"
	"net/url"
	"sync/atomic"

	"github.com/lictor/lictor/internal/api/operation"
	"github.com/lictor/lictor/internal/cluster/state"
	"github.com/lictor/lictor/internal/lib/errs"
	"github.com/lictor/lictor/internal/mesh/proxycfg"
	"github.com/lictor/lictor/internal/model/acl"
	"github.com/lictor/lictor/internal/model/ca"
	"github.com/lictor/lictor/internal/model/configentry"
	"github.com/lictor/lictor/internal/model/peering"
	"github.com/lictor/lictor/internal/model/tenancy"
)

// ConnectAuthorizes authorizes connections between two services. Intentions is required.
type ConnectAuthorizes struct {
	Intentions *Intentions
	Off        bool // the service mesh is
	PeeringOff bool // stored peerings have no effect

	revoked atomic.Pointer[knownRevocations]
}

// ConnectAuthorize is a connection to the service Target of a scope, with the client's certificate.
type ConnectAuthorize struct {
	Target           string
	ClientCertURI    string
	ClientCertSerial string
	tenancy.Scope
}

// ConnectDecision is the answer, and why.
type ConnectDecision struct {
	Authorized bool
	Reason     string
}

// Check returns the client's service, or errs.Invalid for an invalid request.
func (c *ConnectAuthorize) Check() (source ca.ServiceID, err error) {
	if c.Target == "" {
		return source, errs.New(errs.Invalid, "Target service must be specified")
	}
	uri, err := url.Parse(c.ClientCertURI)
	if err != nil {
		return source, errNoIdentifier
	}
	if source, err = ca.ParseServiceID(uri); err != nil {
		return source, errNoIdentifier
	}
	return source, nil
}

var errNoIdentifier = errs.New(errs.Invalid, "ClientCertURI not a valid Connect identifier: expected the SPIFFE ID of a service")

// Authorize applies the intentions, or the default policy if none matches. Clients of another trust domain are denied,
// unless the target is exported to that cluster, and so are revoked certificates.
// It needs service:write on the target.
func (e *ConnectAuthorizes) Authorize(ctx context.Context, caller acl.Caller, c ConnectAuthorize) (*ConnectDecision, error) {
	source, err := c.Check()
	if err != nil {
		return nil, err
	}
	b := e.Intentions.Backend
	if b.WaitConsistent != nil {
		if err := b.WaitConsistent(ctx, operation.Read{}); err != nil {
			return nil, err
		}
	}
	tx := b.Store.Read()
	if caller, err = b.Resolver.Refresh(tx, nil, caller); err != nil {
		return nil, err
	}
	if err := caller.Require(c.Scope, acl.ServiceWrite, c.Target); err != nil {
		return nil, err
	}
	if e.Off {
		return nil, ca.ErrNoMesh
	}
	root, err := tx.ActiveCARoot(nil)
	if err != nil {
		return nil, err
	}
	if root == nil {
		return nil, ca.ErrNoRoot
	}
	if source.TrustDomain != root.TrustDomain {
		from, err := callerInPeer(tx, source, c.Scope, c.Target)
		if err != nil {
			return nil, err
		}
		if from != nil && !e.PeeringOff {
			return e.evaluateIntentions(tx, *from, configentry.Service{Name: c.Target, Scope: c.Scope})
		}
		return &ConnectDecision{Reason: "The client's certificate belongs to trust domain " + source.TrustDomain + ", not to this cluster's"}, nil
	}
	revoked, err := e.revocations(tx, source)
	if err != nil {
		return nil, err
	}
	if revoked.Covers(source, ca.ParseMark(c.ClientCertSerial)) {
		return &ConnectDecision{Reason: "The client's certificate is revoked, or its service is and ClientCertSerial is missing"}, nil
	}
	return e.evaluateIntentions(tx, configentry.Service{Name: source.Service, Scope: source.Scope}, configentry.Service{Name: c.Target, Scope: c.Scope})
}

// knownRevocations are the revocations in a datacenter of a trust domain, at an index of a state.
type knownRevocations struct {
	key  revocationsKey
	list *ca.Revocations
}

type revocationsKey struct {
	state                   <-chan struct{}
	index                   uint64
	trustDomain, datacenter string
}

// revocations returns the revoked leaves, which it converts only after a change.
func (e *ConnectAuthorizes) revocations(tx *state.Tx, source ca.ServiceID) (*ca.Revocations, error) {
	key := revocationsKey{tx.RestoredCh(), tx.LastIndex(state.TableRevocations), source.TrustDomain, source.Datacenter}
	if last := e.revoked.Load(); last != nil && last.key == key {
		return last.list, nil
	}
	list, err := tx.RevokedLeaves(nil, source.TrustDomain, source.Datacenter)
	if err == nil {
		e.revoked.Store(&knownRevocations{key, list})
	}
	return list, err
}

// callerInPeer returns a service of a peered cluster as the source of intentions, nil if the target is not exported there.
func callerInPeer(tx *state.Tx, source ca.ServiceID, to tenancy.Scope, target string) (*configentry.Service, error) {
	rows, err := tx.Peerings(nil, to.Partition)
	if err != nil {
		return nil, err
	}
	for _, row := range rows {
		p := PeerOf(row)
		if p == nil || p.TrustDomain != source.TrustDomain || p.Partition != source.Partition {
			continue
		}
		exports, _, err := tx.ExportRules(nil, to.Partition)
		if err != nil || exports == nil || !exports.ExportsToPeer(to, target, true, p.Name) {
			return nil, err
		}
		return &configentry.Service{Name: source.Service, Scope: tenancy.Scope{Namespace: source.Namespace}, Peer: p.Name}, nil
	}
	return nil, nil
}

func (e *ConnectAuthorizes) evaluateIntentions(tx *state.Tx, from, to configentry.Service) (*ConnectDecision, error) {
	d, _, err := e.Intentions.decide(tx, nil, from, to)
	if err != nil {
		return nil, err
	}
	return &ConnectDecision{Authorized: d.Allowed, Reason: d.Reason()}, nil
}

// PeerOf returns a peering in the form for proxies, nil if the other cluster is not known yet or has no access any more.
func PeerOf(p *peering.Peering) *proxycfg.Peer {
	if p == nil || p.State == peering.Deleting || p.State == peering.Terminated || p.Remote.TrustDomain == "" || len(p.Remote.Roots) == 0 {
		return nil
	}
	return &proxycfg.Peer{
		Name: tenancy.Fold(p.Name), RemoteName: tenancy.Fold(p.Remote.PeerName), TrustDomain: p.Remote.TrustDomain, Datacenter: p.Remote.Datacenter,
		Partition: cmp.Or(p.Remote.Partition, tenancy.DefaultName), Roots: p.Remote.Roots,
	}
}
