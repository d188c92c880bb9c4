package loginapi

import (
	"context"

	"github.com/lictor/lictor/internal/cluster/state"
	"github.com/lictor/lictor/internal/model/acl"
	"github.com/lictor/lictor/internal/model/authmethod"
	"github.com/lictor/lictor/internal/model/reason"
)

// Audience returns the server ID and the audience of a web identity token for the login in req. Like for a login, no permission
// is needed. The request counts against the rate limit of the source, separately from logins. The error for an unknown
// auth method is errs.Denied.
func (e *Logins) Audience(ctx context.Context, req LoginRequest) (authmethod.RequiredAudience, error) {
	if !e.Resolver.Enabled {
		return authmethod.RequiredAudience{}, acl.ErrDisabled
	}
	if err := e.SourceRate.Allow("audience for "+req.Source, errManyFromSource); err != nil {
		return authmethod.RequiredAudience{}, err
	}
	tx := e.Store.Read()
	m, err := authMethodOf(tx, req)
	if err != nil {
		return authmethod.RequiredAudience{}, err
	}
	verifier, err := e.Verifiers.Of(m)
	if err != nil {
		return authmethod.RequiredAudience{}, err
	}
	wanted, err := e.webIdentityAudience(ctx, tx, m, verifier)
	if bound, ok := verifier.(authmethod.ServerIDVerifier); ok {
		wanted.ServerID = bound.ServerID()
	}
	return wanted, err
}

func (e *Logins) webIdentityAudience(
	ctx context.Context, tx *state.Tx, m *authmethod.Method, verifier authmethod.Verifier,
) (authmethod.RequiredAudience, error) {
	taker, ok := verifier.(authmethod.WebIdentityVerifier)
	if !ok {
		return authmethod.RequiredAudience{}, nil
	}
	audience, proves, err := taker.Audience(ctx)
	switch { // unauthenticated callers can read these reasons
	case err != nil:
		return authmethod.RequiredAudience{
			Reason: "the servers cannot verify web identity tokens at the moment", ReasonCode: reason.Unavailable,
		}, ctx.Err()
	case audience == "":
		return authmethod.RequiredAudience{}, nil
	}
	if err := e.checkProvable(tx, m, proves); err != nil {
		return authmethod.RequiredAudience{
			Reason:     "the auth method's rules use entity_id or session_name, which web identity tokens do not contain",
			ReasonCode: reason.IAMRequestRequired,
		}, nil
	}
	return authmethod.RequiredAudience{Audience: audience}, nil
}

// checkProvable returns errs.Denied if a rule of m needs attributes missing in proves.
func (e *Logins) checkProvable(tx *state.Tx, m *authmethod.Method, proves authmethod.Identity) error {
	rules, err := e.rules.of(tx, m, proves)
	if err != nil {
		return err
	}
	return rules.CheckProvable(proves)
}
