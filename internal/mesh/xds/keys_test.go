package xds

import (
	"crypto"
	"crypto/ecdsa"
	"crypto/ed25519"
	"crypto/elliptic"
	"crypto/rand"
	"crypto/rsa"
	"encoding/base64"
	"encoding/json"
	"errors"
	"fmt"
	"net/http"
	"strings"
	"testing"
	"time"

	listener "github.com/envoyproxy/go-control-plane/envoy/config/listener/v3"
	route "github.com/envoyproxy/go-control-plane/envoy/config/route/v3"
	jwt "github.com/envoyproxy/go-control-plane/envoy/extensions/filters/http/jwt_authn/v3"
	"github.com/go-jose/go-jose/v4"

	"github.com/lictor/lictor/internal/lib/logging"
	"github.com/lictor/lictor/internal/mesh/envoyvalidate"
	"github.com/lictor/lictor/internal/mesh/proxycfg"
	"github.com/lictor/lictor/internal/model/configentry"
	"github.com/lictor/lictor/internal/model/tenancy"
	"github.com/lictor/lictor/test/support/realenvoy"
	"github.com/lictor/lictor/test/support/tier"
)

// published returns a key as published by a provider, with changed fields.
func published(t *testing.T, key any, kid string, more map[string]any) map[string]any {
	t.Helper()
	text, err := json.Marshal(jose.JSONWebKey{Key: key, KeyID: kid})
	if err != nil {
		t.Fatal(err)
	}
	out := map[string]any{}
	if err := json.Unmarshal(text, &out); err != nil {
		t.Fatal(err)
	}
	for name, value := range more {
		out[name] = value
	}
	return out
}

func keySet(t *testing.T, keys ...map[string]any) string {
	t.Helper()
	text, err := json.Marshal(map[string]any{"keys": keys})
	if err != nil {
		t.Fatal(err)
	}
	return string(text)
}

func token(t *testing.T, by jose.SignatureAlgorithm, key any, kid string) string {
	t.Helper()
	options := (&jose.SignerOptions{}).WithType("JWT")
	if kid != "" {
		options.WithHeader("kid", kid)
	}
	signer, err := jose.NewSigner(jose.SigningKey{Algorithm: by, Key: key}, options)
	if err != nil {
		t.Fatal(err)
	}
	signed, err := signer.Sign(fmt.Appendf(nil, `{"exp":%d}`, time.Now().Add(time.Hour).Unix()))
	if err != nil {
		t.Fatal(err)
	}
	text, err := signed.CompactSerialize()
	if err != nil {
		t.Fatal(err)
	}
	return text
}

// Providers publish keys in many forms. Envoy must verify tokens with all key sets accepted by the servers.
func TestEnvoyJWTProvider_AllAcceptedKeySets(t *testing.T) {
	tier.In(t, "ci:envoy")
	realenvoy.Path(t)
	rsaKey, _ := rsa.GenerateKey(rand.Reader, 2048)
	otherRSA, _ := rsa.GenerateKey(rand.Reader, 2048)
	ec := map[elliptic.Curve]*ecdsa.PrivateKey{}
	for _, curve := range []elliptic.Curve{elliptic.P256(), elliptic.P384(), elliptic.P521()} {
		ec[curve], _ = ecdsa.GenerateKey(curve, rand.Reader)
	}
	_, ed, _ := ed25519.GenerateKey(rand.Reader)
	secret := make([]byte, 64)
	_, _ = rand.Read(secret)
	cert, _ := json.Marshal(signed(t, rsaKey, time.Now().Add(time.Hour)))
	padded := func(key map[string]any) map[string]any {
		out := map[string]any{}
		for name, value := range key {
			if name == "n" || name == "k" {
				plain, _ := base64.RawURLEncoding.DecodeString(value.(string))
				value = base64.StdEncoding.EncodeToString(plain)
			}
			out[name] = value
		}
		return out
	}
	public := func(key crypto.Signer, kid string, more map[string]any) map[string]any {
		return published(t, key.Public(), kid, more)
	}
	own := public(rsaKey, "a", nil)
	type set struct {
		name, keys, token string
		taken             bool
	}
	all := []set{
		{"RSA", keySet(t, own), token(t, jose.RS256, rsaKey, "a"), true},
		{"RSA-PSS", keySet(t, public(rsaKey, "a", map[string]any{"alg": "PS256"})), token(t, jose.PS256, rsaKey, "a"), true},
		{"RSA-PSS without alg", keySet(t, own), token(t, jose.PS256, rsaKey, "a"), true},
		{"P-256", keySet(t, public(ec[elliptic.P256()], "a", nil)), token(t, jose.ES256, ec[elliptic.P256()], "a"), true},
		{"P-384", keySet(t, public(ec[elliptic.P384()], "a", nil)), token(t, jose.ES384, ec[elliptic.P384()], "a"), true},
		{"P-521", keySet(t, public(ec[elliptic.P521()], "a", nil)), token(t, jose.ES512, ec[elliptic.P521()], "a"), true},
		{"EdDSA", keySet(t, public(ed, "a", nil)), token(t, jose.EdDSA, ed, "a"), true},
		{"HS256", keySet(t, published(t, secret, "a", nil)), token(t, jose.HS256, secret, "a"), true},
		{"HS512", keySet(t, published(t, secret, "a", map[string]any{"alg": "HS512"})), token(t, jose.HS512, secret, "a"), true},
		{"a certificate and more", keySet(t, public(rsaKey, "a", map[string]any{"x5c": []string{"AAAA"}, "x5t": "AAAA", "x5t#S256": "BBBB", "use": "sig", "key_ops": []string{"verify"}, "ours": map[string]any{"a": 1}})), token(t, jose.RS256, rsaKey, "a"), true},
		{"for encryption", keySet(t, public(rsaKey, "a", map[string]any{"use": "enc"})), token(t, jose.RS256, rsaKey, "a"), true},
		{"one for encryption beside", keySet(t, public(otherRSA, "b", map[string]any{"use": "enc", "alg": "RSA-OAEP"}), own), token(t, jose.RS256, rsaKey, "a"), true},
		{"RSA for encryption alone", keySet(t, public(rsaKey, "a", map[string]any{"alg": "RSA-OAEP"})), token(t, jose.RS256, rsaKey, "a"), false},
		{"EC for encryption alone", keySet(t, public(ec[elliptic.P256()], "a", map[string]any{"alg": "ECDH-ES"})), token(t, jose.ES256, ec[elliptic.P256()], "a"), false},
		{"EC for another curve", keySet(t, public(ec[elliptic.P256()], "a", map[string]any{"alg": "ES384"})), token(t, jose.ES256, ec[elliptic.P256()], "a"), false},
		{"a secret for encryption alone", keySet(t, published(t, secret, "a", map[string]any{"alg": "A256GCM"})), token(t, jose.HS256, secret, "a"), false},
		{"EdDSA by its newer name", keySet(t, public(ed, "a", map[string]any{"alg": "Ed25519"})), token(t, jose.EdDSA, ed, "a"), false},
		{"two with one name", keySet(t, public(otherRSA, "a", nil), own), token(t, jose.RS256, rsaKey, "a"), true},
		{"without a name", keySet(t, public(rsaKey, "", nil)), token(t, jose.RS256, rsaKey, "a"), true},
		{"a token without one", keySet(t, public(otherRSA, "b", nil), own), token(t, jose.RS256, rsaKey, ""), true},
		{"one of an unknown kind beside", keySet(t, map[string]any{"kty": "AKP", "kid": "x", "pub": "AAAA"}, own), token(t, jose.RS256, rsaKey, "a"), true},
		{"one of an unknown curve beside", keySet(t, map[string]any{"kty": "EC", "crv": "secp256k1", "x": "AAAA", "y": "AAAA"}, own), token(t, jose.RS256, rsaKey, "a"), true},
		{"padded numbers", keySet(t, padded(own)), token(t, jose.RS256, rsaKey, "a"), false},
		{"a padded secret", keySet(t, padded(published(t, secret, "a", nil))), token(t, jose.HS256, secret, "a"), false},
		{"a kind in lower case", keySet(t, public(rsaKey, "a", map[string]any{"kty": "rsa"})), token(t, jose.RS256, rsaKey, "a"), false},
		{"certificates by name", `{"a":` + string(cert) + `}`, token(t, jose.RS256, rsaKey, "a"), true},
		{"an empty secret", keySet(t, map[string]any{"kty": "oct", "k": ""}), token(t, jose.RS256, rsaKey, "a"), false},
		{"EC without a curve's name", keySet(t, public(ec[elliptic.P256()], "a", map[string]any{"crv": "P-384"})), token(t, jose.ES256, ec[elliptic.P256()], "a"), false},
		{"no key", keySet(t), token(t, jose.RS256, rsaKey, "a"), false},
		{"null beside", `{"keys":[null,` + keySet(t, own)[9:], token(t, jose.RS256, rsaKey, "a"), true},
		{"a name that is a number", keySet(t, public(rsaKey, "a", map[string]any{"kid": 1})), token(t, jose.RS256, rsaKey, "a"), true},
		{"the private key too", keySet(t, published(t, rsaKey, "a", nil)), token(t, jose.RS256, rsaKey, "a"), true},
	}
	s := shop()
	s.JWTProviders = map[string]*configentry.JWTProvider{}
	for i, c := range all {
		lines := strings.Join(strings.SplitAfter(base64.StdEncoding.EncodeToString([]byte(c.keys)), "A"), "\r\n") // line breaks as in MIME base64
		p := &configentry.JWTProvider{JSONWebKeySet: &configentry.JSONWebKeySet{Local: &configentry.LocalJWKS{JWKS: logging.Secret(lines)}}}
		e := &configentry.Entry{Kind: configentry.KindJWTProvider, Name: "p", Scope: tenancy.Default, JWTProvider: p}
		err := errors.Join(e.Normalize(), envoyvalidate.Entry(e))
		if (err == nil) != c.taken {
			t.Errorf("%s: servers say %v", c.name, err)
		}
		if err == nil {
			s.JWTProviders[fmt.Sprint("p", i)] = p
		}
	}
	verify := verifying(t, s)
	for i, c := range all {
		if s.JWTProviders[fmt.Sprint("p", i)] == nil {
			continue
		}
		if got := verify(fmt.Sprint("p", i), c.token); got != http.StatusOK {
			t.Errorf("%s: Envoy says %d", c.name, got)
		}
	}
}

// verifying runs an Envoy and returns a function to send a provider's token.
func verifying(t *testing.T, s *proxycfg.Snapshot) func(provider, token string) int {
	t.Helper()
	b := &Part{Snapshot: s, out: Resources{}}
	tokens := b.jwtAuthentication()
	for name := range s.JWTProviders {
		tokens.Rules = append(tokens.Rules, &jwt.RequirementRule{Match: &route.RouteMatch{PathSpecifier: &route.RouteMatch_Prefix{Prefix: "/" + name + "/"}},
			RequirementType: &jwt.RequirementRule_Requires{Requires: &jwt.JwtRequirement{RequiresType: &jwt.JwtRequirement_ProviderName{ProviderName: name}}}})
	}
	c := &HTTPFilters{}
	c.Add(filterJWT, tokens)
	url := running(t, &listener.Listener{Name: "tokens", FilterChains: []*listener.FilterChain{{Filters: []*listener.Filter{responder(t, b, c)}}}})
	return func(provider, token string) int {
		r, err := http.NewRequestWithContext(t.Context(), http.MethodGet, "http://"+url+"/"+provider+"/", nil)
		if err != nil {
			t.Fatal(err)
		}
		r.Header.Set("Authorization", "Bearer "+token)
		answer, err := http.DefaultClient.Do(r)
		if err != nil {
			t.Fatal(err)
		}
		_ = answer.Body.Close()
		return answer.StatusCode
	}
}
