package oidc

import (
	"cmp"
	"crypto"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"
	"time"

	"github.com/lictor/lictor/internal/auth/jwt"
	"github.com/lictor/lictor/internal/lib/errs"
	"github.com/lictor/lictor/internal/lib/logging"
	"github.com/lictor/lictor/internal/model/authmethod"
)

// settings is the Config of an auth method. The published client sends the keys of both types, with empty values for
// the other type.
type settings struct {
	JWTSupportedAlgs    []string
	BoundAudiences      []string
	ClaimMappings       map[string]string
	ListClaimMappings   map[string]string
	OIDCDiscoveryURL    string
	OIDCDiscoveryCACert string

	// For type jwt.
	JWKSURL              string
	JWKSCACert           string
	JWTValidationPubKeys []string
	BoundIssuer          string
	ExpirationLeeway     time.Duration
	NotBeforeLeeway      time.Duration
	ClockSkewLeeway      time.Duration

	// For type oidc.
	OIDCClientID        string
	OIDCClientSecret    logging.Secret
	OIDCClientAssertion *assertion
	OIDCClientUsePKCE   *bool
	OIDCScopes          []string
	OIDCACRValues       []string
	AllowedRedirectURIs []string
	VerboseOIDCLogging  bool
}

// read decodes and validates the configuration for a type.
func (s *settings) read(config map[string]any, kind string) error {
	if err := authmethod.DecodeConfig(config, s); err != nil {
		return err
	}
	foreign := map[string]bool{
		"OIDCClientID": s.OIDCClientID != "", "OIDCClientSecret": s.OIDCClientSecret != "", "OIDCClientAssertion": s.OIDCClientAssertion != nil,
		"OIDCClientUsePKCE": s.OIDCClientUsePKCE != nil, "OIDCScopes": len(s.OIDCScopes) > 0, "OIDCACRValues": len(s.OIDCACRValues) > 0,
		"AllowedRedirectURIs": len(s.AllowedRedirectURIs) > 0, "VerboseOIDCLogging": s.VerboseOIDCLogging,
	}
	if kind == TypeOIDC {
		foreign = map[string]bool{
			"JWKSURL": s.JWKSURL != "", "JWKSCACert": s.JWKSCACert != "", "JWTValidationPubKeys": len(s.JWTValidationPubKeys) > 0,
			"BoundIssuer": s.BoundIssuer != "", "ExpirationLeeway": s.ExpirationLeeway != 0, "NotBeforeLeeway": s.NotBeforeLeeway != 0,
			"ClockSkewLeeway": s.ClockSkewLeeway != 0,
		}
	}
	maps.DeleteFunc(foreign, func(_ string, set bool) bool { return !set })
	if len(foreign) > 0 {
		return fmt.Errorf("error decoding config: type %q has invalid keys: %s", kind, strings.Join(slices.Sorted(maps.Keys(foreign)), ", "))
	}
	return nil
}

// validate validates the settings of both types.
func (s *settings) validate(kind string) error {
	sources := 0
	for _, set := range []bool{s.OIDCDiscoveryURL != "", s.JWKSURL != "", len(s.JWTValidationPubKeys) > 0} {
		if set {
			sources++
		}
	}
	switch {
	case kind == TypeJWT && sources != 1:
		return errors.New(`exactly one of 'JWTValidationPubKeys', 'JWKSURL', or 'OIDCDiscoveryURL' must be set for type "jwt"`)
	case kind == TypeOIDC && s.OIDCDiscoveryURL == "":
		return errors.New(`'OIDCDiscoveryURL' must be set for type "oidc"`)
	case s.JWKSCACert != "" && s.JWKSURL == "":
		return errors.New("'JWKSCACert' should not be set unless 'JWKSURL' is set")
	case s.OIDCDiscoveryCACert != "" && s.OIDCDiscoveryURL == "":
		return errors.New("'OIDCDiscoveryCACert' should not be set unless 'OIDCDiscoveryURL' is set")
	}
	for name, mappings := range map[string]map[string]string{"ClaimMappings": s.ClaimMappings, "ListClaimMappings": s.ListClaimMappings} {
		seen := map[string]bool{}
		for _, to := range mappings {
			if seen[to] {
				return fmt.Errorf("%s contains multiple mappings for key %q", name, to)
			}
			seen[to] = true
		}
	}
	return nil
}

// verifier returns the token verifier for these settings, with the clock and the cached issuers of shared.
func (s *settings) verifier(shared jwt.Config) (*jwt.Verifier, error) {
	c := jwt.Config{
		DiscoveryURL: s.OIDCDiscoveryURL, JWKSURL: s.JWKSURL, CACert: cmp.Or(s.OIDCDiscoveryCACert, s.JWKSCACert),
		Algorithms: s.JWTSupportedAlgs, Audiences: s.BoundAudiences, Issuer: s.BoundIssuer,
		ExpirationLeeway: s.ExpirationLeeway, NotBeforeLeeway: s.NotBeforeLeeway, ClockSkewLeeway: s.ClockSkewLeeway, Now: shared.Now, Issuers: shared.Issuers,
	}
	if len(c.Audiences) == 0 && s.OIDCClientID != "" {
		c.Audiences = []string{s.OIDCClientID}
	}
	for i, text := range s.JWTValidationPubKeys {
		key, err := jwt.ParsePublicKey(text)
		if err != nil {
			return nil, errs.Errorf(errs.Invalid, "error parsing public key JWTValidationPubKeys[%d]: %w", i, err)
		}
		c.PublicKeys = append(c.PublicKeys, crypto.PublicKey(key))
	}
	return jwt.New(c)
}
