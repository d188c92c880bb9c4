package jwttest

import (
	"crypto"
	"crypto/rand"
	"crypto/sha256"
	"encoding/base64"
	"encoding/json"
	"maps"
	"net/http"
	"net/url"
	"slices"
	"testing"
	"time"

	"github.com/go-jose/go-jose/v4"
)

// Credentials of the only client.
const (
	ClientID     = "lictor"
	ClientSecret = "canary-client-secret"
)

const accessToken = "canary-access-token"

// users is the state of browser logins.
type users struct {
	t      testing.TB
	claims map[string]any
	client crypto.PublicKey      // nil if the client authenticates with its secret
	more   map[string]any        // additional claims of the userinfo endpoint
	silent bool                  // no userinfo endpoint
	codes  map[string]url.Values // query of the login request, by code
}

// SetUser sets the user of every browser login. There is no password.
func (i *Issuer) SetUser(t testing.TB, claims map[string]any) {
	i.mu.Lock()
	defer i.mu.Unlock()
	i.users = users{t: t, claims: claims, codes: map[string]url.Values{}}
}

// authorize redirects the browser with a code, or with an error if no user is set.
func (i *Issuer) authorize(w http.ResponseWriter, r *http.Request) {
	i.mu.Lock()
	defer i.mu.Unlock()
	asked := r.URL.Query()
	back := url.Values{"state": asked["state"]}
	if i.users.codes == nil || asked.Get("client_id") != ClientID || asked.Get("response_type") != "code" {
		back.Set("error", "access_denied")
		back.Set("error_description", "<nobody> is there")
	} else {
		code := rand.Text()
		i.users.codes[code] = asked
		back.Set("code", code)
	}
	http.Redirect(w, r, asked.Get("redirect_uri")+"?"+back.Encode(), http.StatusFound)
}

// SetClientKey makes the client authenticate with a key.
func (i *Issuer) SetClientKey(key crypto.PublicKey) {
	i.mu.Lock()
	defer i.mu.Unlock()
	i.users.client = key
}

func (p *users) isClient(r *http.Request) bool {
	if p.client == nil {
		id, secret, _ := r.BasicAuth()
		return id == ClientID && secret == ClientSecret
	}
	signed, err := jose.ParseSignedCompact(r.PostFormValue("client_assertion"), []jose.SignatureAlgorithm{jose.RS256})
	if err != nil || r.PostFormValue("client_assertion_type") != "urn:ietf:params:oauth:client-assertion-type:jwt-bearer" {
		return false
	}
	payload, err := signed.Verify(p.client)
	var claims struct {
		Sub string
		Aud []string
	}
	return err == nil && json.Unmarshal(payload, &claims) == nil && claims.Sub == ClientID && slices.Equal(claims.Aud, []string{"https://" + r.Host + "/token"})
}

// token returns an ID token for a code, once.
func (i *Issuer) token(w http.ResponseWriter, r *http.Request) {
	i.mu.Lock()
	defer i.mu.Unlock()
	asked, known := i.users.codes[r.PostFormValue("code")]
	delete(i.users.codes, r.PostFormValue("code"))
	sum := sha256.Sum256([]byte(r.PostFormValue("code_verifier")))
	w.Header().Set("Content-Type", "application/json")
	switch {
	case !i.users.isClient(r):
		w.WriteHeader(http.StatusUnauthorized)
		_ = json.NewEncoder(w).Encode(map[string]any{"error": "invalid_client"})
		return
	case !known || r.PostFormValue("redirect_uri") != asked.Get("redirect_uri") || base64.RawURLEncoding.EncodeToString(sum[:]) != asked.Get("code_challenge"):
		w.WriteHeader(http.StatusBadRequest)
		_ = json.NewEncoder(w).Encode(map[string]any{"error": "invalid_grant"})
		return
	}
	claims := map[string]any{"iss": i.URL, "aud": ClientID, "nonce": asked.Get("nonce"), "iat": time.Now().Unix(), "exp": time.Now().Add(time.Minute).Unix()}
	maps.Copy(claims, i.users.claims)
	signed := Sign(i.users.t, jose.SigningKey{Algorithm: jose.ES256, Key: i.keys[len(i.keys)-1]}, claims)
	_ = json.NewEncoder(w).Encode(map[string]any{"access_token": accessToken, "token_type": "Bearer", "id_token": signed})
}

// SetClaim changes a claim in the user's tokens; nil removes the claim.
func (i *Issuer) SetClaim(name string, value any) {
	i.mu.Lock()
	defer i.mu.Unlock()
	if value == nil {
		delete(i.users.claims, name)
		return
	}
	i.users.claims[name] = value
}

// ClearUser makes the issuer deny all logins.
func (i *Issuer) ClearUser() {
	i.mu.Lock()
	defer i.mu.Unlock()
	i.users = users{}
}

// SetUserInfo sets the claims of the userinfo endpoint.
func (i *Issuer) SetUserInfo(claims map[string]any) {
	i.mu.Lock()
	defer i.mu.Unlock()
	i.users.more = claims
}

func (i *Issuer) userInfo(w http.ResponseWriter, r *http.Request) {
	i.mu.Lock()
	defer i.mu.Unlock()
	if r.Header.Get("Authorization") != "Bearer "+accessToken || i.users.more == nil {
		w.WriteHeader(http.StatusForbidden)
		return
	}
	_ = json.NewEncoder(w).Encode(i.users.more)
}

// SetSilent removes the userinfo endpoint.
func (i *Issuer) SetSilent() {
	i.mu.Lock()
	defer i.mu.Unlock()
	i.users.silent = true
}
