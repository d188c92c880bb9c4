package loginapi

import (
	"context"

	"github.com/lictor/lictor/internal/lib/errs"
	"github.com/lictor/lictor/internal/model/acl"
	"github.com/lictor/lictor/internal/model/authmethod"
)

// LoginExplain is the body of a dry run: a login, or instead of the bearer token an identity with attributes by name
// (entity_name, entity_tags.team).
type LoginExplain struct {
	LoginRequest
	Identity map[string]string // attributes by name, instead of BearerToken
}

// Explain returns the steps of a login without storing anything. A bearer token is verified as in a login, but not
// marked as used. It needs acl:write in the scope of the auth method. Errors of the login itself are in the Reason of
// the result; invalid requests return errs.Invalid.
func (e *Logins) Explain(ctx context.Context, caller acl.Caller, req LoginExplain) (*LoginSteps, error) {
	if err := e.Allow(caller, req.Scope, acl.ACLWrite); err != nil {
		return nil, err
	}
	if (req.BearerToken == "") == (req.Identity == nil) {
		return nil, errs.New(errs.Invalid, "either BearerToken or Identity is required")
	}
	if err := req.check(); err != nil {
		return nil, err
	}
	var givenIdentity func(authmethod.Verifier) (authmethod.Identity, error)
	if req.Identity != nil {
		givenIdentity = func(v authmethod.Verifier) (authmethod.Identity, error) {
			return authmethod.IdentityOf(v.Example(), req.Identity)
		}
	}
	p, err := e.plan(ctx, req.LoginRequest, givenIdentity)
	if p.verifier != nil {
		p.steps.checkIssuer(ctx, p.verifier)
	}
	if err == nil && (p.singleUse() || p.steps.proofFinal) && p.steps.Identity.ProofUsedBy != "" {
		err = p.proofUsedError()
	}
	switch {
	case err == nil:
		p.steps.setAllowed(p.token)
	case errs.KindOf(err) == errs.Internal || ctx.Err() != nil:
		return nil, err
	default:
		p.steps.setDenied(err)
	}
	steps := p.steps.complete()
	return &steps, nil
}
