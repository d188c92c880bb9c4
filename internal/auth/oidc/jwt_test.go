package oidc_test

import (
	"context"
	"crypto"
	"crypto/ecdsa"
	"crypto/elliptic"
	"crypto/rand"
	"crypto/x509"
	"encoding/pem"
	"fmt"
	"maps"
	"reflect"
	"strings"
	"testing"
	"time"

	"github.com/lictor/lictor/internal/auth/jwt/jwttest"
	"github.com/lictor/lictor/internal/auth/oidc"
	"github.com/lictor/lictor/internal/lib/errs"
	"github.com/lictor/lictor/internal/lib/logging"
	"github.com/lictor/lictor/internal/model/authmethod"
)

func publicKey(t *testing.T) string {
	t.Helper()
	key, err := ecdsa.GenerateKey(elliptic.P256(), rand.Reader)
	if err != nil {
		t.Fatal(err)
	}
	der, err := x509.MarshalPKIXPublicKey(crypto.Signer(key).Public())
	if err != nil {
		t.Fatal(err)
	}
	return string(pem.EncodeToMemory(&pem.Block{Type: "PUBLIC KEY", Bytes: der}))
}

func TestJWT_Identity(t *testing.T) {
	issuer := jwttest.New(t)
	v, err := (&oidc.JWT{}).Open(map[string]any{
		"OIDCDiscoveryURL": issuer.URL, "OIDCDiscoveryCACert": issuer.CACert, "JWTSupportedAlgs": []any{"ES256"}, "BoundAudiences": "lictor",
		"ClaimMappings": map[string]any{
			"http://example.com/first_name": "first_name", "/org/team": "team", "level": "level", "big": "big", "half": "half", "admin": "admin", "missing": "missing",
		},
		"ListClaimMappings": map[string]any{"groups": "groups", "level": "levels", "missing": "none"},
	})
	if err != nil {
		t.Fatal(err)
	}
	claims := map[string]any{
		"sub": "ann", "aud": "lictor", "iat": time.Now().Unix(), "http://example.com/first_name": "Ann", "org": map[string]any{"team": "shop"},
		"level": 3, "big": 12345678901234567, "half": 1.5, "admin": true, "groups": []any{"eng", 7},
	}
	login := func() (authmethod.Identity, error) {
		return v.Verify(context.Background(), logging.Secret(issuer.Sign(t, claims)))
	}
	id, err := login()
	if err != nil {
		t.Fatal(err)
	}
	values := map[string]string{
		"first_name": "Ann", "team": "shop", "level": "3", "big": "12345678901234567", "half": "1", "admin": "true", "missing": "",
	}
	lists := map[string][]string{"groups": {"eng", "7"}, "levels": {"3"}, "none": nil}
	if want := map[string]any{"value": values, "list": lists}; !reflect.DeepEqual(id.Attributes, want) {
		t.Errorf("got  %v\nwant %v", id.Attributes, want)
	}
	if id.Variables["value.team"] != "shop" || id.Principal != "ann" || id.Account != issuer.URL || id.Proof == "" {
		t.Errorf("got %+v", id)
	}
	for selector, want := range map[string]bool{
		`value.team == "shop" and "eng" in list.groups`: true, `"ops" in list.groups`: false, `list.none is empty`: true, `value.missing != ""`: false,
	} {
		s, err := authmethod.ParseSelector(selector, v.Example())
		if err != nil {
			t.Fatal(err)
		}
		if got := s.Match(id); got != want {
			t.Errorf("%s: %v", selector, got)
		}
	}
	if _, err := authmethod.IdentityOf(v.Example(), map[string]string{"groups": "eng"}); err == nil || !strings.Contains(err.Error(), "it has list.groups, list.levels") {
		t.Errorf("a name that is none: %v", err)
	}
	claims["level"] = map[string]any{"a": 1}
	if _, err := login(); errs.KindOf(err) != errs.Invalid || !strings.Contains(err.Error(), "level") {
		t.Errorf("a claim that is an object: %v", err)
	}
}

func TestOpen(t *testing.T) {
	key := publicKey(t)
	with := func(pairs ...any) map[string]any {
		config := map[string]any{}
		for i := 0; i < len(pairs); i += 2 {
			config[pairs[i].(string)] = pairs[i+1]
		}
		return config
	}
	person := func(pairs ...any) map[string]any {
		config := with("OIDCDiscoveryURL", "https://a.test", "OIDCClientID", "id", "OIDCClientSecret", "hush", "AllowedRedirectURIs", "http://localhost:8550/oidc/callback")
		maps.Copy(config, with(pairs...))
		return config
	}
	for _, test := range []struct {
		typ    authmethod.Type
		config map[string]any
		want   string // part of the error; empty without an error
	}{
		{&oidc.JWT{}, with("JWTValidationPubKeys", []any{key}), ""},
		{&oidc.JWT{}, with("JWTValidationPubKeys", []any{key}, "OIDCClientID", "", "OIDCClientAssertion", nil, "VerboseOIDCLogging", false), ""},
		{&oidc.JWT{}, with("JWTValidationPubKeys", []any{key}, "ClockSkewLeeway", "-1", "ExpirationLeeway", 1e9), ""},
		{&oidc.JWT{}, with(), "exactly one of 'JWTValidationPubKeys', 'JWKSURL', or 'OIDCDiscoveryURL' must be set for type \"jwt\""},
		{&oidc.JWT{}, with("JWTValidationPubKeys", []any{key}, "JWKSURL", "https://a.test"), "exactly one of"},
		{&oidc.JWT{}, with("JWTValidationPubKeys", []any{"x"}), "error parsing public key JWTValidationPubKeys[0]: data does not contain any valid RSA, ECDSA, or ED25519 public keys"},
		{&oidc.JWT{}, with("JWTValidationPubKeys", []any{key}, "JWKSCACert", "x"), "'JWKSCACert' should not be set unless 'JWKSURL' is set"},
		{&oidc.JWT{}, with("JWTValidationPubKeys", []any{key}, "JWTSupportedAlgs", "foo"), "Invalid supported algorithm: foo"},
		{&oidc.JWT{}, with("JWTValidationPubKeys", []any{key}, "ClaimMappings", map[string]any{"a": "x", "b": "x"}), `ClaimMappings contains multiple mappings for key "x"`},
		{&oidc.JWT{}, with("JWTValidationPubKeys", []any{key}, "OIDCClientID", "x"), "has invalid keys: OIDCClientID"},
		{&oidc.JWT{}, with("JWTValidationPubKeys", []any{key}, "Bogus", "x"), "has invalid keys: Bogus"},
		{&oidc.JWT{}, with("JWTValidationPubKeys", []any{key}, "ClockSkewLeeway", "30s"), "cannot parse"},
		{&oidc.OIDC{}, person(), ""},
		{&oidc.OIDC{}, person("OIDCClientSecret", []any{"hush", "hush"}), "'Config.OIDCClientSecret' a secret must be a string"},
		{&oidc.OIDC{}, person("OIDCClientSecret", with("hush", "hush")), "'Config.OIDCClientSecret' a secret must be a string"},
		{&oidc.OIDC{}, person("BoundIssuer", "x"), "has invalid keys: BoundIssuer"},
		{&oidc.OIDC{}, person("OIDCDiscoveryURL", ""), "'OIDCDiscoveryURL' must be set"},
		{&oidc.OIDC{}, person("OIDCClientID", ""), "'OIDCClientID' must be set"},
		{&oidc.OIDC{}, person("OIDCClientSecret", ""), "exactly one of 'OIDCClientSecret' and 'OIDCClientAssertion'"},
		{&oidc.OIDC{}, person("AllowedRedirectURIs", nil), "'AllowedRedirectURIs' must be set"},
		{&oidc.OIDC{}, person("OIDCClientSecret", "", "OIDCClientAssertion", with("PrivateKey", with("PemKey", "hush"))),
			"must be a PEM-encoded RSA private key"},
	} {
		v, err := test.typ.Open(test.config)
		if test.want == "" && err == nil {
			if shown := fmt.Sprintf("%+v %#v", v, v); strings.Contains(shown, "hush") {
				t.Errorf("the secret is printed: %s", shown)
			}
			continue
		}
		if err == nil || test.want == "" || !strings.Contains(err.Error(), test.want) || errs.KindOf(err) != errs.Invalid || strings.Contains(err.Error(), "hush") {
			t.Errorf("got %v, want %q", err, test.want)
		}
	}
}
