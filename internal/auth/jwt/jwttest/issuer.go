// Package jwttest has an OpenID issuer for tests, on a loopback address.
package jwttest

import (
	"crypto/ecdsa"
	"crypto/elliptic"
	"crypto/rand"
	"encoding/json"
	"encoding/pem"
	"net/http"
	"net/http/httptest"
	"strconv"
	"sync"
	"testing"
	"time"

	"github.com/go-jose/go-jose/v4"
)

// Issuer signs tokens with ES256 and publishes its keys.
type Issuer struct {
	URL, CACert string

	mu          sync.Mutex
	keys        []jose.JSONWebKey // the last key signs
	down        bool
	keyRequests int // requests for the keys
	clockOffset time.Duration

	users users
}

// New starts an issuer until the end of the test.
func New(t testing.TB) *Issuer {
	t.Helper()
	i := &Issuer{}
	i.Rotate(t)
	server := httptest.NewTLSServer(i)
	t.Cleanup(server.Close)
	i.URL = server.URL
	i.CACert = string(pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: server.Certificate().Raw}))
	return i
}

// Rotate adds a new signing key and keeps the previous one.
func (i *Issuer) Rotate(t testing.TB) {
	t.Helper()
	key, err := ecdsa.GenerateKey(elliptic.P256(), rand.Reader)
	if err != nil {
		t.Fatal(err)
	}
	i.mu.Lock()
	defer i.mu.Unlock()
	i.keys = append(i.keys[max(0, len(i.keys)-1):], jose.JSONWebKey{Key: key, KeyID: strconv.Itoa(len(i.keys)) + key.X.String()[:8], Algorithm: "ES256", Use: "sig"})
}

// SetDown makes the issuer respond with errors only.
func (i *Issuer) SetDown(down bool) {
	i.mu.Lock()
	defer i.mu.Unlock()
	i.down = down
}

// SetClockOffset sets the offset of the issuer's clock.
func (i *Issuer) SetClockOffset(by time.Duration) {
	i.mu.Lock()
	defer i.mu.Unlock()
	i.clockOffset = by
}

// KeyRequests returns the number of requests for the keys.
func (i *Issuer) KeyRequests() int {
	i.mu.Lock()
	defer i.mu.Unlock()
	return i.keyRequests
}

// Sign returns a token with claims. The default iss is the issuer's URL.
func (i *Issuer) Sign(t testing.TB, claims map[string]any) string {
	t.Helper()
	if _, ok := claims["iss"]; !ok {
		with := map[string]any{"iss": i.URL}
		for name, value := range claims {
			with[name] = value
		}
		claims = with
	}
	i.mu.Lock()
	key := i.keys[len(i.keys)-1]
	i.mu.Unlock()
	return Sign(t, jose.SigningKey{Algorithm: jose.ES256, Key: key}, claims)
}

// Sign returns a token signed with key.
func Sign(t testing.TB, key jose.SigningKey, claims any) string {
	t.Helper()
	payload, err := json.Marshal(claims)
	if err != nil {
		t.Fatal(err)
	}
	signer, err := jose.NewSigner(key, nil)
	if err != nil {
		t.Fatal(err)
	}
	signed, err := signer.Sign(payload)
	if err != nil {
		t.Fatal(err)
	}
	token, err := signed.CompactSerialize()
	if err != nil {
		t.Fatal(err)
	}
	return token
}

// ServeHTTP serves discovery, keys and browser logins.
func (i *Issuer) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	switch r.URL.Path {
	case "/authorize":
		i.authorize(w, r)
		return
	case "/token":
		i.token(w, r)
		return
	case "/userinfo":
		i.userInfo(w, r)
		return
	}
	i.mu.Lock()
	defer i.mu.Unlock()
	var answer any
	switch r.URL.Path {
	case "/.well-known/openid-configuration":
		known := map[string]any{
			"issuer": i.URL, "jwks_uri": i.URL + "/keys", "authorization_endpoint": i.URL + "/authorize", "token_endpoint": i.URL + "/token",
			"userinfo_endpoint": i.URL + "/userinfo",
		}
		if i.users.silent {
			delete(known, "userinfo_endpoint")
		}
		answer = known
	case "/keys":
		i.keyRequests++
		set := jose.JSONWebKeySet{}
		for _, key := range i.keys {
			set.Keys = append(set.Keys, key.Public())
		}
		answer = set
	}
	w.Header().Set("Date", time.Now().Add(i.clockOffset).UTC().Format(http.TimeFormat))
	if i.down || answer == nil {
		w.WriteHeader(http.StatusServiceUnavailable)
		return
	}
	_ = json.NewEncoder(w).Encode(answer)
}
