package operation

import (
	"context"
	"fmt"

	"github.com/lictor/lictor/internal/lib/logging"
	"github.com/lictor/lictor/internal/model/acl"
	"github.com/lictor/lictor/internal/model/people"
	"github.com/lictor/lictor/internal/model/tenancy"
)

// Describe resolves a secret for a client agent. It returns the errors of Resolve. While the anonymous token does not
// exist, it has no grants.
//
// Describe always catches up with the leader first: the agent may have received a change from a more recent server, and
// caches the response until the next change.
func (r *Resolver) Describe(ctx context.Context, req ResolveRequest) (*ResolveResponse, error) {
	if !r.Enabled {
		return nil, acl.ErrDisabled
	}
	secret := req.Secret
	if secret == "" {
		secret = acl.AnonymousSecret
	}
	if r.CatchUp != nil {
		if err := r.CatchUp(ctx); err != nil {
			return nil, err
		}
	}
	answer, err := r.describe(secret)
	if err != nil || answer != nil {
		return answer, err
	}
	applied := r.applied()
	caller, err := r.unknownSecret(r.Store.Read(), secret)
	if err != nil {
		return nil, err
	}
	return &ResolveResponse{AccessorID: caller.AccessorID, Scope: tenancy.Default, Key: caller.Authorizer.Key, Index: applied}, nil
}

// describe resolves a secret from the current content of Store; nil if there is no such token.
func (r *Resolver) describe(secret logging.Secret) (*ResolveResponse, error) {
	applied := r.applied() // a lower bound for the state read next
	tx := r.Store.Read()
	t, err := r.Token(tx, nil, secret)
	if err != nil || t == nil || t.Expired(r.now()) {
		return nil, err
	}
	if deleted, err := namespaceDeleted(tx, t); err != nil || deleted {
		return nil, err
	}
	r.NoteUse(t)
	all, err := r.collectRights(tx, t, true)
	if err != nil {
		return nil, err
	}
	answer := &ResolveResponse{
		AccessorID: t.AccessorID, Description: t.Description, CreateTime: &t.CreateTime, Scope: t.Scope, ExpirationTime: t.ExpirationTime,
		AuthMethod: t.AuthMethod, Key: r.authorizerKey(all.key()), Index: max(applied, tx.LastWrite()),
		GatewayNeedsMeshWrite: gatewayNeedsMeshWrite(tx, t),
	}
	if answer.Grants, err = resolvedGrants(all.own); err != nil {
		return nil, err
	}
	answer.DefaultGrants, err = resolvedGrants(all.defaults)
	return answer, err
}

func (r *Resolver) applied() uint64 {
	if r.Applied == nil {
		return 0
	}
	return r.Applied()
}

func resolvedGrants(sources []source) ([]ResolvedGrant, error) {
	grants := make([]ResolvedGrant, 0, len(sources))
	for _, s := range sources {
		p, err := s.policy()
		if err != nil {
			return nil, fmt.Errorf("%s: %v", s.name, err)
		}
		if _, isName := people.CallNameOf(p.Name); isName && p.Rules == people.Rules(p.Name) {
			continue // only servers relay, and a client agent of 0.7.0 would reject the whole token for this rule
		}
		grants = append(grants, ResolvedGrant{PolicyID: p.ID, Rules: p.Rules, Scope: s.scope})
	}
	return grants, nil
}
