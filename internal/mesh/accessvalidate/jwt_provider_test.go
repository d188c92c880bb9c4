package accessvalidate

import (
	"encoding/base64"
	"strings"
	"testing"

	"github.com/lictor/lictor/internal/lib/logging"
	"github.com/lictor/lictor/internal/model/configentry"
)

func TestKeySet(t *testing.T) {
	const key = `{"kty":"EC","crv":"P-256","x":"MKBCTNIcKUSDii11ySs3526iDZ8AiTo7Tu6KPAqv7D4","y":"4Etl6SRW2YiLUrN5vfvVHuhp7x8PxltmWWlbbM4IFyM"}`
	for _, c := range []struct{ name, text, says string }{
		{"a set", `{"keys":[` + key + `]}`, ""},
		{"one key by itself", key, `has no key that could verify a token: expected the provider's {"keys": [...]}`},
		{"a list", `[` + key + `]`, "expected the provider's"},
		{"a byte order mark", "\uFEFF" + `{"keys":[` + key + `]}`, "UTF-8, no byte order mark"},
		{"a secret", `{"keys":[{"kty":"oct","k":"AyM1"}]}`, ""},
		{"a secret that is padded", `{"keys":[{"kty":"oct","k":"AyM="}]}`, "unpadded base64url"},
	} {
		set := &configentry.JSONWebKeySet{Local: &configentry.LocalJWKS{JWKS: logging.Secret(base64.StdEncoding.EncodeToString([]byte(c.text)))}}
		err := checkKeySet(&configentry.JWTProvider{JSONWebKeySet: set})
		if (err == nil) != (c.says == "") || err != nil && !strings.Contains(err.Error(), c.says) {
			t.Errorf("%s: %v", c.name, err)
		}
	}
}
