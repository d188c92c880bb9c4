package ui_test

import (
	"context"
	"net/url"
	"strings"
	"testing"

	"github.com/lictor/lictor/internal/agent/routes/routestest"
	"github.com/lictor/lictor/internal/lib/errs"
	"github.com/lictor/lictor/internal/lib/logging"
	"github.com/lictor/lictor/internal/model/authmethod"
)

// provider is an auth method whose OpenID provider accepts every code as the name of a user.
type provider struct{}

func (provider) Name() string                                     { return authmethod.TypeOIDC }
func (provider) Open(map[string]any) (authmethod.Verifier, error) { return provider{}, nil }
func (provider) Example() authmethod.Identity {
	return authmethod.Identity{Attributes: map[string]any{"name": "x"}}
}

func (provider) Verify(context.Context, logging.Secret) (authmethod.Identity, error) {
	return authmethod.Identity{}, errs.New(errs.Denied, "log in with the browser")
}

func (provider) AuthURL(_ context.Context, redirect string, login authmethod.BrowserLogin) (string, error) {
	return "https://id.example/?" + url.Values{"redirect_uri": {redirect}, "state": {login.ClientNonce}}.Encode(), nil
}

func (provider) Exchange(_ context.Context, state string, code logging.Secret, nonce string) (authmethod.Identity, map[string]string, error) {
	if state != nonce || code != "right" {
		return authmethod.Identity{}, nil, errs.New(errs.Denied, "Permission denied: the provider does not know this code")
	}
	return authmethod.Identity{Attributes: map[string]any{"name": "Ada"}, Principal: "ada", UniqueID: "ada"}, nil, nil
}

func TestLogin_OpenIDProvider(t *testing.T) {
	s := newSite(t, func(a *routestest.Served) {
		a.Logins.Logins.Verifiers.Types = append(a.Logins.Logins.Verifiers.Types, provider{})
	})
	s.Must("PUT", "/v1/acl/auth-method", `{"Name":"people","Type":"oidc","MaxTokenTTL":"1h","Config":{}}`, nil)
	s.Must("PUT", "/v1/acl/binding-rule", `{"AuthMethod":"people","BindName":"web","BindType":"service"}`, nil)
	leave := s.post("/ui/login", url.Values{"method": {"people"}, "next": {"/ui/nodes"}}, "Origin: https://agent.example", "Host: agent.example")
	expectPage(t, leave, 200, "https://id.example/")
	_, address, _ := strings.Cut(leave.Header().Get("Refresh"), "url=")
	to, err := url.Parse(address)
	if err != nil || to.Query().Get("redirect_uri") != "https://agent.example/ui/oidc/callback" {
		t.Fatalf("%v %v", to, err)
	}
	begun := leave.Result().Cookies()[0]
	if !begun.HttpOnly || !begun.Secure || begun.Path != "/ui/oidc/callback" {
		t.Errorf("%v", begun)
	}
	state := to.Query().Get("state")
	expectPage(t, s.get("/ui/oidc/callback?code=right&state="+state), 403, "started in another browser")
	s.cookie = begun.Name + "=" + begun.Value
	expectPage(t, s.get("/ui/oidc/callback?code=wrong&state="+state), 403, "does not know this code")
	expectPage(t, s.get("/ui/oidc/callback?error=access_denied&error_description=%3Cb%3E"), 403, "access_denied &lt;b&gt;")
	back := s.get("/ui/oidc/callback?code=right&state="+state, "Sec-Fetch-Site: cross-site")
	if expectPage(t, back, 200); back.Header().Get("Refresh") != "0; url=/ui/nodes" {
		t.Fatalf("%v", back.Header())
	}
	c := back.Result().Cookies()[0]
	if !c.Secure {
		t.Errorf("TLS ends before the agent, and yet plain HTTP gets %v", c)
	}
	s.cookie = c.Name + "=" + c.Value
	expectPage(t, s.get("/ui/nodes"), 200, "Log out")
}
