package caapi

import (
	"strings"

	"github.com/lictor/lictor/internal/cluster/state"
	"github.com/lictor/lictor/internal/lib/errs"
	"github.com/lictor/lictor/internal/model/acl"
	"github.com/lictor/lictor/internal/model/ca"
	"github.com/lictor/lictor/internal/model/configentry"
	"github.com/lictor/lictor/internal/model/tenancy"
)

const sidecarSuffix = "-sidecar-proxy"

// HasSidecarName reports whether the service is named like a sidecar. Authorize does not suffice for such a leaf: Sign decides.
func (q *LeafRead) HasSidecarName() bool {
	return strings.HasSuffix(tenancy.Fold(q.Service), sidecarSuffix)
}

// denySidecarName returns errs.Denied if caller may write the name in id only to register the sidecar of another service. Such a
// leaf would escape the intentions and revocations of that service. The catalog cannot decide this, since the caller writes it.
func denySidecarName(tx *state.Tx, caller acl.Caller, id ca.ServiceID) error {
	writes := func(s tenancy.Scope, name string) bool { return caller.Authorizer.Allowed(s, acl.ServiceWrite, name) }
	service, found := strings.CutSuffix(tenancy.Fold(id.Service), sidecarSuffix)
	if !found || !writes(id.Scope, service) || writes(id.Scope, id.Service+sidecarSuffix) {
		return nil
	}
	partition := tenancy.Scope{Partition: id.Partition, Namespace: tenancy.Wildcard}
	gateways, err := tx.ConfigEntries(nil, configentry.KindTerminatingGateway, partition)
	if err != nil {
		return err
	}
	for _, g := range gateways {
		if !writes(g.Scope, g.Name) {
			continue
		}
		for _, link := range g.TerminatingGateway.Services {
			if to := link.Service(g.Scope); to.Scope == id.Scope && (to.Name == tenancy.Wildcard || tenancy.SameName(to.Name, id.Service)) {
				return nil
			}
		}
	}
	return errs.Errorf(errs.Denied, "Permission denied: a sidecar uses the certificate of its service %q. "+
		"If %q is a service of its own, add that service identity to the token", service, id.Service)
}
