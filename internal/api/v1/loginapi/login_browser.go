package loginapi

import (
	"context"

	"github.com/lictor/lictor/internal/lib/errs"
	"github.com/lictor/lictor/internal/lib/logging"
	"github.com/lictor/lictor/internal/model/acl"
	"github.com/lictor/lictor/internal/model/authmethod"
	"github.com/lictor/lictor/internal/model/tenancy"
)

// AuthURLRequest is the body of the request that starts a browser login. Scope is the scope of the auth method.
type AuthURLRequest struct {
	tenancy.Scope
	AuthMethod  string
	RedirectURI string
	ClientNonce string            // to be repeated in the CallbackRequest; may be empty
	Meta        map[string]string // part of the token's description
	Source      string            `json:"-"` // see LoginRequest
}

// CallbackRequest is the body of the request that completes a browser login. State and Code come from the provider,
// through the browser.
type CallbackRequest struct {
	tenancy.Scope
	AuthMethod  string
	State       string
	Code        logging.Secret
	ClientNonce string
	Meta        map[string]string // nil for the Meta of the AuthURLRequest

	Verified func(principal, session string) `json:"-"` // see LoginRequest
	Source   string                          `json:"-"`
}

// AuthURL returns the URL of the provider's login page, without storing anything. It returns errs.Denied for an unknown
// method, errs.Invalid if the method is not of type oidc or does not allow the redirect URI, and errs.Unavailable if
// the provider is unavailable.
func (e *Logins) AuthURL(ctx context.Context, req AuthURLRequest) (string, error) {
	if !e.Resolver.Enabled {
		return "", acl.ErrDisabled
	}
	if err := e.SourceRate.Allow(req.Source, errManyFromSource); err != nil {
		return "", err
	}
	login := LoginRequest{Scope: req.Scope, AuthMethod: req.AuthMethod, Meta: req.Meta}
	if err := login.check(); err != nil {
		return "", err
	}
	m, err := authMethodOf(e.Store.Read(), login)
	if err != nil {
		return "", err
	}
	v, err := e.Verifiers.Of(m)
	if err != nil {
		return "", err
	}
	b, err := browserOf(m, v)
	if err != nil {
		return "", err
	}
	return b.AuthURL(ctx, req.RedirectURI, authmethod.BrowserLogin{ClientNonce: req.ClientNonce, Meta: req.Meta})
}

// Callback completes a browser login and returns a new token, as Login does.
func (e *Logins) Callback(ctx context.Context, req CallbackRequest) (*acl.Token, error) {
	return e.Login(ctx, LoginRequest{Scope: req.Scope, AuthMethod: req.AuthMethod, Meta: req.Meta, Verified: req.Verified, Source: req.Source, browser: &req})
}

func browserOf(m *authmethod.Method, v authmethod.Verifier) (authmethod.BrowserVerifier, error) {
	b, ok := v.(authmethod.BrowserVerifier)
	if !ok {
		return nil, errs.Errorf(errs.Invalid, "auth method %q has type %s, expected %s", m.Name, m.Type, authmethod.TypeOIDC)
	}
	return b, nil
}

// verify returns the verified identity. For a browser login it also completes req.
func (req *LoginRequest) verify(ctx context.Context, m *authmethod.Method, v authmethod.Verifier) (authmethod.Identity, error) {
	if req.browser == nil {
		return v.Verify(ctx, req.BearerToken)
	}
	b, err := browserOf(m, v)
	if err != nil {
		return authmethod.Identity{}, err
	}
	id, meta, err := b.Exchange(ctx, req.browser.State, req.browser.Code, req.browser.ClientNonce)
	if req.Meta == nil {
		req.Meta = meta
	}
	return id, err
}
