// Package oidc implements the auth methods jwt and oidc. With jwt, the client already has a token of an issuer. With
// oidc, a user logs in with a browser.
package oidc

import (
	"context"
	"log/slog"
	"time"

	"github.com/lictor/lictor/internal/auth/jwt"
	"github.com/lictor/lictor/internal/lib/errs"
	"github.com/lictor/lictor/internal/lib/logging"
	"github.com/lictor/lictor/internal/model/authmethod"
)

// Types of auth methods.
const (
	TypeJWT  = "jwt"
	TypeOIDC = authmethod.TypeOIDC
)

// JWT opens auth methods of type jwt. Its zero value works.
type JWT struct {
	Now         func() time.Time
	AcquireSlot authmethod.AcquireSlot
	Issuers     *jwt.Issuers // may be nil
}

// Name returns "jwt".
func (t *JWT) Name() string { return TypeJWT }

// Open validates config and returns the method's verifier. It returns errs.Invalid with Consul's error messages.
func (t *JWT) Open(config map[string]any) (authmethod.Verifier, error) {
	v, err := open(config, TypeJWT, t.AcquireSlot, jwt.Config{Now: t.Now, Issuers: t.Issuers})
	if err != nil {
		return nil, err
	}
	return v, nil
}

// OIDC opens auth methods of type oidc. Its zero value works.
type OIDC struct {
	Now         func() time.Time
	AcquireSlot authmethod.AcquireSlot
	Issuers     *jwt.Issuers // may be nil
	Log         *slog.Logger // for methods with VerboseOIDCLogging; may be nil
}

// Name returns "oidc".
func (t *OIDC) Name() string { return TypeOIDC }

// Open validates config and returns the method's verifier, an authmethod.Browser. It returns errs.Invalid.
func (t *OIDC) Open(config map[string]any) (authmethod.Verifier, error) {
	v, err := open(config, TypeOIDC, t.AcquireSlot, jwt.Config{Now: t.Now, Issuers: t.Issuers})
	if err != nil {
		return nil, err
	}
	b, err := newBrowser(v, t)
	if err != nil {
		return nil, errs.Errorf(errs.Invalid, "%w", err)
	}
	return b, nil
}

// verifier verifies the tokens of one auth method.
type verifier struct {
	settings    settings
	tokens      *jwt.Verifier
	acquireSlot authmethod.AcquireSlot
}

func open(config map[string]any, kind string, admit authmethod.AcquireSlot, shared jwt.Config) (*verifier, error) {
	v := &verifier{acquireSlot: admit}
	err := v.settings.read(config, kind)
	if err == nil {
		err = v.settings.validate(kind)
	}
	if err != nil {
		return nil, errs.Errorf(errs.Invalid, "%w", err)
	}
	v.tokens, err = v.settings.verifier(shared)
	return v, err
}

// Check fetches the issuer's keys.
func (v *verifier) Check(ctx context.Context) error { return v.tokens.Check(ctx) }

// Ready implements authmethod.Keeper.
func (v *verifier) Ready(ctx context.Context) error { return v.tokens.Ready(ctx) }

// Ahead implements authmethod.Clock.
func (v *verifier) ClockOffset() time.Duration { return v.tokens.ClockOffset() }

// Verify verifies a signed token and returns its identity. It returns the errors of jwt.Verifier, and errs.Invalid for
// claims that cannot be mapped.
func (v *verifier) Verify(ctx context.Context, bearer logging.Secret) (authmethod.Identity, error) {
	return v.acquireSlot.Verify(ctx, "", func() (authmethod.Identity, error) {
		claims, err := v.tokens.Verify(ctx, bearer)
		if err != nil {
			return authmethod.Identity{}, err
		}
		return v.settings.identity(claims)
	})
}
