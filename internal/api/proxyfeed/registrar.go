package proxyfeed

import (
	"github.com/hashicorp/go-memdb"

	"github.com/lictor/lictor/internal/cluster/state"
	"github.com/lictor/lictor/internal/lib/errs"
	"github.com/lictor/lictor/internal/mesh/proxycfg"
	"github.com/lictor/lictor/internal/model/acl"
)

// A registrar is the caller for the token of a proxy's registration at an agent. Consul reads upstreams with that token alone. Here
// it reads those that the proxy's own token cannot. It grants nothing else: no stream, no intentions and no certificate. A nil
// *acl.Caller stands for a proxy without a registrar, or with one that adds nothing.

// findRegistrar returns the registrar of the feed in tx.
func (f *Feed) findRegistrar(tx *state.Tx, ws memdb.WatchSet) (*acl.Caller, error) {
	if f.registrationToken == "" || !f.Resolver.Enabled {
		return nil, nil
	}
	registrar, err := f.Resolver.ResolveIn(tx, ws, f.registrationToken)
	switch {
	case errs.KindOf(err) == errs.Denied: // the token is deleted or has expired, and the proxy continues with its own
		return nil, nil
	case err != nil || registrar.Authorizer.ID() == f.caller.Authorizer.ID():
		return nil, err
	}
	return &registrar, nil
}

// refreshRegistrar updates f.registrar. Its permission checks count as uses of its token while it is the feed's.
func (f *Feed) refreshRegistrar(tx *state.Tx) error {
	registrar, err := f.findRegistrar(tx, f.ws)
	f.closeRegistrar()
	if registrar != nil {
		registrar.Uses, f.endRegistrarUses = registrar.Uses.Open()
	}
	f.registrar = registrar
	return err
}

func (f *Feed) closeRegistrar() {
	if f.registrar != nil {
		f.endRegistrarUses()
	}
	f.registrar = nil
}

// permissionsOf returns the zero value for a nil registrar.
func permissionsOf(registrar *acl.Caller) acl.AuthorizerID {
	if registrar == nil {
		return acl.AuthorizerID{}
	}
	return registrar.Authorizer.ID()
}

// withOwnUses returns a copy of a registrar, which may be nil, whose permission checks are not recorded for its token.
func withOwnUses(registrar *acl.Caller) *acl.Caller {
	if registrar == nil {
		return nil
	}
	detached := *registrar
	detached.Uses = &acl.Uses{}
	return &detached
}

// eitherMay reports whether a check passes for the proxy's token or for its registrar.
func (v *View) eitherMay(check func(acl.Caller) bool) bool {
	return check(v.caller) || v.registrar != nil && check(*v.registrar)
}

// readEndpoints returns the endpoints that the proxy's token reads. If some are hidden from it, those of the registrar replace them
// if they are complete, or if the proxy would have none to call. A list is always that of one token: service:read of one and
// node:read of the other reveal nothing.
func (v *View) readEndpoints(read func(acl.Caller) (*proxycfg.Endpoints, error)) (*proxycfg.Endpoints, error) {
	own, err := read(v.caller)
	if err != nil || !own.Hidden || v.registrar == nil {
		return own, err
	}
	other, err := read(*v.registrar)
	switch {
	case err != nil || !other.Hidden:
		return other, err
	case !AcceptsCalls(own.List) && len(other.List) > 0:
		return other, nil
	}
	return own, nil
}
