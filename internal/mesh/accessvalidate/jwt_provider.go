package accessvalidate

import (
	"crypto/x509"
	"encoding/base64"
	"encoding/json"
	"encoding/pem"
	"slices"

	"github.com/go-jose/go-jose/v4"

	"github.com/lictor/lictor/internal/lib/errs"
	"github.com/lictor/lictor/internal/model/configentry"
)

// checkKeySet returns errs.Invalid for a base64 key set without a usable key: proxies reject listeners with such a
// provider.
func checkKeySet(p *configentry.JWTProvider) error {
	if p.JSONWebKeySet == nil || p.JSONWebKeySet.Local == nil || p.JSONWebKeySet.Local.JWKS == "" {
		return nil
	}
	const wanted = `expected the provider's {"keys": [...]} document`
	const usable = ` with a signing key of type RSA, EC (P-256, P-384, P-521), Ed25519 or oct. Key parameters must be unpadded base64url`
	var set map[string]json.RawMessage
	text, err := base64.StdEncoding.DecodeString(p.JSONWebKeySet.Local.JWKS.Reveal())
	if err == nil {
		err = json.Unmarshal(text, &set)
	}
	var keys []json.RawMessage
	if err == nil && set["keys"] != nil {
		err = json.Unmarshal(set["keys"], &keys)
	} else if isCertificateSet(set) {
		return nil
	}
	if err != nil {
		return errs.Errorf(errs.Invalid, "JSONWebKeySet.Local.JWKS is not a valid key set (%w); %s, in base64 (UTF-8, no byte order mark)",
			err, wanted)
	}
	for _, text := range keys {
		if isUsableKey(text) {
			return nil
		}
	}
	return errs.New(errs.Invalid, "JSONWebKeySet.Local.JWKS has no key that could verify a token: "+wanted+usable)
}

// algorithms lists the signature algorithms for each key type and curve. Proxies reject a key with another value in
// alg.
var algorithms = map[string][]string{
	"RSA": {"RS256", "RS384", "RS512", "PS256", "PS384", "PS512"}, "oct": {"HS256", "HS384", "HS512"},
	"ECP-256": {"ES256"}, "ECP-384": {"ES384"}, "ECP-521": {"ES512"}, "OKPEd25519": {"EdDSA"},
}

// isUsableKey reports whether a proxy can verify tokens with a key. Proxies ignore fields such as certificates.
func isUsableKey(text json.RawMessage) bool {
	var key struct {
		Kind  string `json:"kty"`
		Curve string `json:"crv,omitempty"`
		X     string `json:"x,omitempty"`
		Y     string `json:"y,omitempty"`
		N     string `json:"n,omitempty"`
		E     string `json:"e,omitempty"`
		K     string `json:"k,omitempty"`
		By    any    `json:"alg,omitempty"`
	}
	if json.Unmarshal(text, &key) != nil {
		return false
	}
	if by, _ := key.By.(string); by != "" && !slices.Contains(algorithms[key.Kind+key.Curve], by) {
		return false
	}
	key.By = nil
	if key.Kind == "oct" {
		secret, err := base64.RawURLEncoding.DecodeString(key.K)
		return err == nil && len(secret) > 0
	}
	plain, err := json.Marshal(key)
	var public jose.JSONWebKey
	return err == nil && public.UnmarshalJSON(plain) == nil && public.Valid()
}

// isCertificateSet reports whether a set maps key IDs to certificates. Some providers publish this format.
func isCertificateSet(set map[string]json.RawMessage) bool {
	for _, text := range set {
		var certificate string
		if json.Unmarshal(text, &certificate) != nil {
			return false
		}
		block, _ := pem.Decode([]byte(certificate))
		if block == nil {
			return false
		}
		if _, err := x509.ParseCertificate(block.Bytes); err != nil {
			return false
		}
	}
	return len(set) > 0
}
