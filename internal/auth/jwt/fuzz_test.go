package jwt

import (
	"context"
	"crypto"
	"encoding/json"
	"testing"

	"github.com/lictor/lictor/internal/lib/errs"
	"github.com/lictor/lictor/internal/lib/logging"
)

// FuzzClaims checks that every signed payload is accepted or rejected, with an expiration time that can be stored.
func FuzzClaims(f *testing.F) {
	for _, payload := range []string{`{"iat":1,"aud":["a",1]}`, `{"exp":1e999}`, `{"exp":99999999999999}`, `{"iat":1,"exp":99999999999999}`, `{"nbf":-1e18}`, `{"a":1,"a":2}`, `null`, `[]`, `{`} {
		f.Add(payload)
	}
	v, err := New(Config{JWKSURL: "https://issuer.test"})
	if err != nil {
		f.Fatal(err)
	}
	f.Fuzz(func(t *testing.T, payload string) {
		c, err := parseClaims([]byte(payload))
		if err != nil || v.checkClaims(c) != nil {
			return
		}
		if _, err := json.Marshal(c.Ends); err != nil {
			t.Errorf("%q: %v", payload, err)
		}
	})
}

func FuzzToken(f *testing.F) {
	for _, token := range []string{"", "..", "e30.e30.", "eyJhbGciOiJSUzI1NiJ9.e30.AAAA", `eyJhbGciOiJSUzI1NiIsImNyaXQiOlsiYjY0Il0sImI2NCI6ZmFsc2V9.e30.AAAA`} {
		f.Add(token)
	}
	key, err := ParsePublicKey(PublicPEM)
	if err != nil {
		f.Fatal(err)
	}
	v, err := New(Config{PublicKeys: []crypto.PublicKey{key}})
	if err != nil {
		f.Fatal(err)
	}
	f.Fuzz(func(t *testing.T, token string) {
		if _, err := v.Verify(context.Background(), logging.Secret(token)); errs.KindOf(err) != errs.Invalid && errs.KindOf(err) != errs.Denied {
			t.Errorf("%q: %v", token, err)
		}
	})
}

// PublicPEM is an RSA key.
const PublicPEM = `-----BEGIN PUBLIC KEY-----
MIIBIjANBgkqhkiG9w0BAQEFAAOCAQ8AMIIBCgKCAQEAvPbxrr8j5PruOzXzDUy1
QdpSTC1fXV/9BuLGtPHEuw6S2+Ss/nc1hrAh/l85LIdpPfSDTeSHz6QEE2lrmaCz
Gw3EwHKbzHafkctIUu0gI6ZX0qE9rYBuXYPqvjV+JVrzeylh3wQ9PjTor/L05ji1
5PwNhNK9TN+YqOBeWes96s8UJzGnlwgQTxSefT296/dvklvvgNsZeMqd99CdAj9c
ndVka5l2M8/lEz8O+/9Uc4MUnFysDXVFP8rwd0ZYMdl47k9QL2aewY0E0w3NUIPj
jjSS1ij0x/PIr+8a5Wipo6WiBM8Jjx4/AJ7ycVboEuJuJUD0eN1iymFgeeWNeWQs
AQIDAQAB
-----END PUBLIC KEY-----
`
