package loginapi

import (
	"cmp"
	"context"
	"fmt"
	"slices"

	"github.com/lictor/lictor/internal/api/operation"
	"github.com/lictor/lictor/internal/auth/awsiam"
	"github.com/lictor/lictor/internal/cluster/fsm"
	"github.com/lictor/lictor/internal/cluster/state"
	"github.com/lictor/lictor/internal/lib/errs"
	"github.com/lictor/lictor/internal/model/acl"
	"github.com/lictor/lictor/internal/model/authmethod"
	"github.com/lictor/lictor/internal/model/people"
	"github.com/lictor/lictor/internal/model/tenancy"
)

// namePrincipal records in the plan's token whom AWS or an identity provider has identified.
func (p *loginPlan) namePrincipal() {
	if p.method.Type != awsiam.TypeName {
		p.nameSubject()
		return
	}
	caller, err := people.ParseARN(p.id.Principal)
	if err != nil { // a dry run
		return
	}
	caller.Session = p.id.Variables["session_name"]
	p.token.Principal = caller.Principal()
	if roles, ok := p.id.Attributes[people.Attribute].([]string); ok {
		p.token.Description = people.Describe(caller, roles)
	}
}

// nameSubject names a login with a browser or with a built-in role, so that the person can be revoked. Other logins are of workloads.
func (p *loginPlan) nameSubject() {
	isPerson := p.method.Type == "oidc" || slices.ContainsFunc(p.token.Roles, func(role acl.Link) bool { return people.IsBuiltin(role.Name) })
	name := cmp.Or(p.id.Variables["value.email"], p.id.Principal)
	if isPerson && name != "" {
		p.token.Principal = name + " (" + p.method.Name + ")"
	}
}

// Prove shows that this cluster has issued a person's token. It needs no permission: the secrets of logins are random, so
// the proof does not help to guess one. The proof is empty for all other tokens.
func (e *Logins) Prove(accessor, nonce string) (people.TokenProof, error) {
	if !e.Resolver.Enabled {
		return people.TokenProof{}, acl.ErrDisabled
	}
	t, err := e.Store.Read().TokenByAccessor(nil, accessor)
	if err != nil || t == nil || t.AuthMethod != people.Method || t.Expired(e.Time()) {
		return people.TokenProof{}, err
	}
	return people.Prove(t.SecretID.Reveal(), nonce), nil
}

// checkMapping fails a person's login that was stored after a change of the auth method, which endUnmapped may have missed.
func (e *Logins) checkMapping(p *loginPlan) error {
	if !p.method.HasConfigKey(people.ConfigKey) {
		return nil
	}
	now, err := e.Store.Read().AuthMethod(nil, p.method.Scope, p.method.Name)
	if err == nil && now != p.method {
		err = errs.Errorf(errs.Unavailable, "auth method %q was changed during the login: log in again", p.method.Name)
	}
	return err
}

// propose stores an auth method in place of old, which may be nil, and deletes the tokens of people who lose a role by it.
// They are deleted before the write, since no client repeats a write that has succeeded, and after it for logins in between.
func (e *AuthMethods) propose(ctx context.Context, old *authmethod.Method, cmd fsm.AuthMethodSet, cas *uint64) error {
	forPeople := old != nil && old.HasConfigKey(people.ConfigKey)
	if forPeople {
		if err := e.endUnmapped(ctx, &cmd.Method); err != nil {
			return err
		}
	}
	stored := func(tx *state.Tx) (*authmethod.Method, error) {
		return tx.AuthMethod(nil, cmd.Method.Scope, cmd.Method.Name)
	}
	if err := operation.ProposeIf(ctx, e.Raft, cmd, cas, stored); err != nil || !forPeople {
		return err
	}
	return e.endUnmapped(ctx, &cmd.Method)
}

// endUnmapped deletes the tokens of m with a built-in role that its mapping does not cover.
func (e *AuthMethods) endUnmapped(ctx context.Context, m *authmethod.Method) error {
	mapping, err := people.MappingOf(m.Config)
	if err != nil {
		return err
	}
	tx := e.Store.Read()
	tokens, err := tx.Tokens(nil, tenancy.Scope{Partition: m.Partition, Namespace: tenancy.Wildcard},
		state.TokenFilter{AuthMethod: m.Name, AuthMethodNamespace: m.Namespace})
	if err != nil {
		return err
	}
	for _, t := range tokens {
		_, caller, _ := people.ParseDescription(t.Description) // without a caller there are no roles
		roles := mapping.Roles(caller)
		lost := func(link acl.Link) bool {
			role, _ := tx.Role(nil, t.Scope, link.ID) // nil after an error
			return role == nil || people.IsBuiltin(role.Name) && !people.Covers(roles, role.Name)
		}
		if len(roles) > 0 && !slices.ContainsFunc(t.Roles, lost) {
			continue
		}
		if _, err := e.Raft.Propose(ctx, fsm.TokenDelete{Scope: t.Scope, AccessorID: t.AccessorID}); err != nil {
			return fmt.Errorf("delete token %s: %w", t.AccessorID, err)
		}
	}
	return nil
}
