package caapi

import (
	"context"
	"net"
	"net/netip"
	"slices"
	"strings"

	"github.com/lictor/lictor/internal/api/operation"
	"github.com/lictor/lictor/internal/cluster/meshca"
	"github.com/lictor/lictor/internal/lib/errs"
	"github.com/lictor/lictor/internal/model/acl"
	"github.com/lictor/lictor/internal/model/ca"
	"github.com/lictor/lictor/internal/model/tenancy"
)

// AutoEncrypts issues TLS certificates to client agents for connections to servers. Any server can sign.
type AutoEncrypts struct {
	*operation.Backend
	Allowed    bool // auto_encrypt.allow_tls
	Datacenter string
	Domain     string // DNS domain, without leading or trailing dots
	Signers    *meshca.Signers

	// TLS returns the parts of the configured TLS for agents: the CA certificates, each as PEM text, and whether agents
	// verify a server's name.
	TLS func() (roots []string, verifyServerHostname bool)
}

// SignRequest requests a certificate for the client agent on NodeName, in the scope's partition.
type SignRequest struct {
	CSR        string // PEM
	NodeName   string
	Datacenter string
	DNSSAN     []string `json:",omitempty"` // beside localhost
	IPSAN      []net.IP `json:",omitempty"` // beside 127.0.0.1 and ::1
	tenancy.Scope
	From netip.Addr `json:"-"` // remote address of the connection with the request
}

// ChainHeader marks the request of an agent that verifies its certificate with the intermediates in the chain. 0.7.0
// requires it: without it, its servers list the intermediates among the roots.
const ChainHeader = "X-Lictor-Verifies-Chain"

// SignAnswer has the certificate of a client agent, and the CA certificates for verifying servers.
type SignAnswer struct {
	Certificate          string     // PEM: the certificate, then the intermediates up to older roots
	Mesh                 CARootList // the mesh CA
	ManualCARoots        []string   // PEM, of the configured CA
	VerifyServerHostname bool
}

var errNoAutoEncrypt = errs.New(errs.Denied, "auto_encrypt.allow_tls is not enabled on this server")

// Sign signs a certificate with the verified names of the request; names in the CSR are ignored. It needs node:write on
// the node. It returns errs.Unavailable before the mesh CA has a root, and if this server cannot catch up with the
// leader: a certificate outlives the token, so the server has to know of deleted tokens before it signs.
func (e *AutoEncrypts) Sign(ctx context.Context, caller acl.Caller, req SignRequest) (*SignAnswer, error) {
	if e.WaitConsistent != nil {
		if err := e.WaitConsistent(ctx, operation.Read{}); err != nil {
			return nil, err
		}
	}
	tx := e.Store.Read()
	caller, err := e.Resolver.Refresh(tx, nil, caller)
	if err != nil {
		return nil, err
	}
	if err := caller.Require(req.Scope.PartitionRoot(), acl.NodeWrite, req.NodeName); err != nil {
		return nil, err
	}
	if !e.Allowed {
		return nil, errNoAutoEncrypt
	}
	if req.Datacenter != e.Datacenter {
		return nil, errs.Errorf(errs.Invalid, "this server is in datacenter %q, not in %q: check the client agent's datacenter setting",
			e.Datacenter, req.Datacenter)
	}
	if err := tx.CheckScope(req.Scope.PartitionRoot()); err != nil {
		return nil, err
	}
	signer, _, err := e.Signers.Signer(tx)
	if err != nil {
		return nil, err
	}
	names := ca.AgentNames{
		ID:  ca.AgentID{TrustDomain: signer.Root.TrustDomain, Partition: req.Partition, Datacenter: e.Datacenter, Node: req.NodeName},
		DNS: req.DNSSAN,
		IPs: req.IPSAN,
	}
	if err := names.Check(e.Domain); err != nil {
		return nil, err
	}
	if !caller.Allowed(tenancy.Default, acl.NodeWritePrefix, "") {
		e.removeUnverified(&names, req)
	}
	cert, err := signer.SignAgent(ctx, []byte(req.CSR), names, e.Time())
	if err != nil {
		return nil, err
	}
	a := &SignAnswer{Certificate: cert.Chain}
	if a.Mesh, err = ListCARoots(tx); err != nil {
		return nil, err
	}
	if e.TLS != nil {
		a.ManualCARoots, a.VerifyServerHostname = e.TLS()
	}
	return a, nil
}

// removeUnverified removes names that may belong to another node. An address is verified by the connection, a DNS name by
// node:write on the node of this name. Neither includes a partition, so additional names need node:write on every node
// of the default partition.
func (e *AutoEncrypts) removeUnverified(names *ca.AgentNames, req SignRequest) {
	var own []string
	if req.PartitionRoot().IsDefault() {
		own = []string{req.NodeName, req.NodeName + ".node." + e.Domain, req.NodeName + ".node." + e.Datacenter + "." + e.Domain}
	}
	names.DNS = slices.DeleteFunc(slices.Clone(names.DNS), func(name string) bool {
		return !slices.ContainsFunc(own, func(o string) bool { return strings.EqualFold(o, name) })
	})
	names.IPs = slices.DeleteFunc(slices.Clone(names.IPs), func(ip net.IP) bool {
		addr, _ := netip.AddrFromSlice(ip)
		return !req.From.IsValid() || addr.Unmap() != req.From.Unmap().WithZone("")
	})
}
