//go:build ci || release

package compat

import (
	"bufio"
	"context"
	"crypto/tls"
	"crypto/x509"
	"io"
	"net"
	"net/http"
	"os"
	"path/filepath"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/hashicorp/consul/api"

	"github.com/lictor/lictor/internal/auth/jwt/jwttest"
	"github.com/lictor/lictor/internal/cli/consul"
	"github.com/lictor/lictor/internal/lib/command"
	"github.com/lictor/lictor/test/support/tier"
)

// loginResult is the result of a login in the browser.
type loginResult struct {
	code         int
	said         string
	status       int // of the last page
	page, secret string
}

// logIn runs consul login -type=oidc and opens the printed URL like a browser that trusts the issuer.
func (w *world) logIn(issuer *jwttest.Issuer, method, listen string) loginResult {
	w.t.Helper()
	sink := filepath.Join(w.t.TempDir(), "token")
	env := &command.Env{In: strings.NewReader(""), Out: io.Discard, Getenv: func(name string) string {
		return map[string]string{"CONSUL_HTTP_ADDR": w.addr, "BROWSER": "/nonexistent/browser"}[name]
	}}
	read, write := io.Pipe()
	env.Err = write
	var s loginResult
	ended := make(chan struct{})
	go func() {
		defer close(ended)
		s.code = command.Run(context.Background(), env, consul.Root(), []string{
			"login", "-type=oidc", "-method", method, "-oidc-callback-listen-addr", listen, "-token-sink-file", sink, "-meta", "from=laptop",
		})
		write.Close()
	}()
	for lines := bufio.NewScanner(read); lines.Scan(); {
		s.said += lines.Text() + "\n"
		if address := strings.TrimSpace(lines.Text()); strings.HasPrefix(address, "https://") {
			s.status, s.page = getPage(w.t, issuer, address)
		}
	}
	<-ended
	secret, err := os.ReadFile(sink)
	if err != nil && s.code == 0 {
		w.t.Error(err)
	}
	s.secret = string(secret)
	return s
}

// getPage returns the page at address after all redirects.
func getPage(t *testing.T, issuer *jwttest.Issuer, address string) (status int, page string) {
	t.Helper()
	roots := x509.NewCertPool()
	roots.AppendCertsFromPEM([]byte(issuer.CACert))
	browser := &http.Client{Transport: &http.Transport{TLSClientConfig: &tls.Config{RootCAs: roots}}}
	defer browser.CloseIdleConnections()
	answer, err := browser.Get(address)
	if err != nil {
		t.Error(err)
		return 0, ""
	}
	defer answer.Body.Close()
	text, err := io.ReadAll(answer.Body)
	if err != nil {
		t.Error(err)
	}
	return answer.StatusCode, string(text)
}

func TestBrowserLogin(t *testing.T) {
	tier.In(t, "ci:race")
	w := newWorld(t, management)
	c := w.client(management, "", "").ACL()
	issuer := jwttest.New(t)
	listen := net.JoinHostPort("127.0.0.1", strconv.Itoa(freePort(t)))
	must(c.AuthMethodCreate(&api.ACLAuthMethod{Name: "sso", Type: "oidc", MaxTokenTTL: time.Hour, Config: map[string]any{
		"OIDCDiscoveryURL": issuer.URL, "OIDCDiscoveryCACert": issuer.CACert, "JWTSupportedAlgs": []string{"ES256"},
		"OIDCClientID": jwttest.ClientID, "OIDCClientSecret": jwttest.ClientSecret,
		"AllowedRedirectURIs": []string{"http://" + listen + "/oidc/callback"}, "ListClaimMappings": map[string]string{"groups": "groups"},
	}}, nil))(t)
	policy := must(c.PolicyCreate(&api.ACLPolicy{Name: "operator", Rules: `operator = "write"`}, nil))(t)
	must(c.BindingRuleCreate(&api.ACLBindingRule{AuthMethod: "sso", Selector: `"ops" in list.groups`, BindType: "policy", BindName: "operator"}, nil))(t)

	issuer.SetUser(t, map[string]any{"sub": "ann", "groups": []string{"ops"}})
	s := w.logIn(issuer, "sso", listen)
	if s.code != 0 || s.status != http.StatusOK || !strings.Contains(s.page, "You are logged in") {
		t.Fatalf("got %+v", s)
	}
	token := must(w.client(s.secret, "", "").ACL().TokenReadSelf(nil))(t)
	equal(t, "policies", token.Policies, []*api.ACLLink{{ID: policy.ID, Name: "operator"}})
	if want := `token created via OIDC login: {"from":"laptop"}`; token.Description != want {
		t.Errorf("described as %q, want %q", token.Description, want)
	}

	issuer.SetClaim("groups", []string{"guests"})
	s = w.logIn(issuer, "sso", listen)
	if s.code != 1 || s.status != http.StatusForbidden || !strings.Contains(s.page, "You are not logged in") || !strings.Contains(s.said, "Permission denied") ||
		!strings.Contains(s.said, "explain -login-id") || s.secret != "" {
		t.Errorf("a person whom no rule gives anything: %+v", s)
	}
	issuer.ClearUser()
	s = w.logIn(issuer, "sso", listen)
	if s.code != 1 || !strings.Contains(s.said, "the identity provider returned an error: access_denied") ||
		!strings.Contains(s.page, "&lt;nobody&gt;") {
		t.Errorf("a refusal by the provider: %+v", s)
	}

	_, _, err := c.OIDCAuthURL(&api.ACLOIDCAuthURLParams{AuthMethod: "sso", RedirectURI: "https://elsewhere.test/"}, nil)
	wantError(t, err, 400, "unauthorized redirect_uri: https://elsewhere.test/ is not in the auth method's AllowedRedirectURIs")
	_, _, err = c.OIDCCallback(&api.ACLOIDCCallbackParams{AuthMethod: "sso", State: "x", Code: "y"}, nil)
	wantError(t, err, 403, "the state parameter is not valid for this auth method, or the method changed during the login: log in again")
}
