//go:build ci || release

package integration

import (
	"encoding/base64"
	"io"
	"net/http"
	"strings"
	"testing"
	"time"

	"github.com/hashicorp/consul/api"

	"github.com/lictor/lictor/internal/auth/jwt"
	"github.com/lictor/lictor/internal/auth/jwt/jwttest"
	"github.com/lictor/lictor/test/support/realenvoy"
	"github.com/lictor/lictor/test/support/testkit"
	"github.com/lictor/lictor/test/support/tier"
)

// keysOf returns the public keys of an issuer.
func keysOf(t *testing.T, i *jwttest.Issuer) string {
	c, err := jwt.Client(i.CACert)
	if err != nil {
		t.Fatal(err)
	}
	r, err := c.Get(i.URL + "/keys")
	if err != nil {
		t.Fatal(err)
	}
	defer r.Body.Close()
	text, err := io.ReadAll(r.Body)
	if err != nil || r.StatusCode != http.StatusOK {
		t.Fatal(r.Status, err)
	}
	return string(text)
}

// status calls a URL with headers, names and values by turns, and returns the status; 0 is none.
func (m *meshAgent) status(url string, header ...string) int {
	r, err := http.NewRequestWithContext(m.ctx, http.MethodGet, url, nil)
	m.must(err)
	for i := 0; i < len(header); i += 2 {
		r.Header.Set(header[i], header[i+1])
	}
	c := http.Client{Transport: &http.Transport{DisableKeepAlives: true}, Timeout: soon}
	answer, err := c.Do(r)
	if err != nil {
		return 0
	}
	_ = answer.Body.Close()
	return answer.StatusCode
}

func bearer(token string) []string { return []string{"Authorization", "Bearer " + token} }

func TestEnvoy_JWTs(t *testing.T) {
	tier.In(t, "ci:envoy")
	t.Parallel()
	realenvoy.Path(t)
	m := startMesh(t)
	m.setProtocol("api", "http")
	url := "http://" + m.calls("api", namedHTTPServer(t, "api"))
	okta, ours := jwttest.New(t), jwttest.New(t)
	m.write(&api.JWTProviderConfigEntry{Kind: api.JWTProvider, Name: "okta", Issuer: okta.URL, Audiences: []string{"api"}, JSONWebKeySet: &api.JSONWebKeySet{Remote: &api.RemoteJWKS{
		URI: okta.URL + "/keys", JWKSCluster: &api.JWKSCluster{TLSCertificates: &api.JWKSTLSCertificate{TrustedCA: &api.JWKSTLSCertTrustedCA{InlineString: okta.CACert}}},
	}}})
	m.write(&api.JWTProviderConfigEntry{Kind: api.JWTProvider, Name: "ours", Issuer: ours.URL,
		JSONWebKeySet: &api.JSONWebKeySet{Local: &api.LocalJWKS{JWKS: base64.StdEncoding.EncodeToString([]byte(keysOf(t, ours)))}},
		Locations:     []*api.JWTLocation{{Header: &api.JWTLocationHeader{Name: "x-ours"}}}, Forwarding: &api.JWTForwardingConfig{HeaderName: "x-way"}})

	later := time.Now().Add(time.Hour).Unix()
	admin := okta.Sign(t, map[string]any{"aud": "api", "exp": later, "role": "admin", "groups": []string{"a", "b"}})
	guest := okta.Sign(t, map[string]any{"aud": "api", "exp": later, "role": "guest"})
	ask := func(path string, header ...string) int { return m.status(url+path, header...) }

	m.write(&api.ServiceIntentionsConfigEntry{Kind: api.ServiceIntentions, Name: "api", Sources: []*api.SourceIntention{{Name: "web", Action: api.IntentionActionAllow}},
		JWT: &api.IntentionJWTRequirement{Providers: []*api.IntentionJWTProvider{{Name: "okta"}}}})
	testkit.Eventually(t, "a valid token is accepted", func() bool { return ask("/", bearer(guest)...) == http.StatusOK })
	for _, c := range []struct {
		name, token string
		status      int
	}{
		{"none", "", http.StatusUnauthorized},
		{"no token", "x", http.StatusUnauthorized},
		{"that of somebody else", ours.Sign(t, map[string]any{"iss": okta.URL, "aud": "api", "exp": later}), http.StatusUnauthorized},
		{"one that has ended", okta.Sign(t, map[string]any{"aud": "api", "exp": time.Now().Add(-time.Hour).Unix()}), http.StatusUnauthorized},
		{"one for another service", okta.Sign(t, map[string]any{"aud": "db", "exp": later}), http.StatusForbidden},
	} {
		if got := ask("/", bearer(c.token)...); got != c.status {
			t.Errorf("SAFETY: a token that is %s: %d, want %d", c.name, got, c.status)
		}
	}

	claims := func(provider, claim, value string) *api.IntentionJWTRequirement {
		return &api.IntentionJWTRequirement{Providers: []*api.IntentionJWTProvider{{Name: provider, VerifyClaims: []*api.IntentionJWTClaimVerification{{Path: []string{claim}, Value: value}}}}}
	}
	path := func(prefix string) *api.IntentionHTTPPermission {
		return &api.IntentionHTTPPermission{PathPrefix: prefix}
	}
	m.setIntention("web", "api", "",
		&api.IntentionPermission{Action: api.IntentionActionAllow, HTTP: path("/admin"), JWT: claims("okta", "role", "admin")},
		&api.IntentionPermission{Action: api.IntentionActionAllow, HTTP: path("/group"), JWT: claims("okta", "groups", "b")},
		&api.IntentionPermission{Action: api.IntentionActionAllow, HTTP: path("/ours"), JWT: claims("ours", "team", "shop")},
		&api.IntentionPermission{Action: api.IntentionActionAllow, HTTP: path("/both")})
	both := append(bearer(admin), "x-ours", ours.Sign(t, map[string]any{"team": "shop", "exp": later}))
	testkit.Eventually(t, "the permissions apply", func() bool { return ask("/", both...) == http.StatusForbidden })
	testkit.Eventually(t, "accepted tokens of the second provider", func() bool { return ask("/ours", both...) == http.StatusOK })
	for _, c := range []struct {
		path   string
		header []string
		status int
	}{
		{"/admin", bearer(admin), http.StatusOK},
		{"/admin", bearer(guest), http.StatusForbidden},
		{"/group", bearer(admin), http.StatusOK},
		{"/group", bearer(guest), http.StatusForbidden},
		{"/both", bearer(guest), http.StatusOK},
		{"/both", both[2:], http.StatusForbidden}, // the entry still asks for a token of okta
		{"/ours", both[2:], http.StatusForbidden},
		{"/", both, http.StatusForbidden},
	} {
		if got := ask(c.path, c.header...); got != c.status {
			t.Errorf("SAFETY: %s with %d headers: %d, want %d", c.path, len(c.header)/2, got, c.status)
		}
	}
}

func TestEnvoy_APIGatewayJWTs(t *testing.T) {
	tier.In(t, "ci:envoy")
	t.Parallel()
	realenvoy.Path(t)
	m := startMesh(t)
	m.setProtocol("api", "http")
	m.sidecar("api", namedHTTPServer(t, "api"))
	m.setIntention("door", "api", api.IntentionActionAllow)
	okta := jwttest.New(t)
	m.write(&api.JWTProviderConfigEntry{Kind: api.JWTProvider, Name: "okta", Issuer: okta.URL,
		JSONWebKeySet: &api.JSONWebKeySet{Local: &api.LocalJWKS{JWKS: base64.StdEncoding.EncodeToString([]byte(keysOf(t, okta)))}}})
	needs := func(role string) []*api.APIGatewayJWTProvider {
		return []*api.APIGatewayJWTProvider{{Name: "okta", VerifyClaims: []*api.APIGatewayJWTClaimVerification{{Path: []string{"role"}, Value: role}}}}
	}
	door := &api.APIGatewayConfigEntry{Kind: api.APIGateway, Name: "door", Listeners: []api.APIGatewayListener{{Name: "http", Port: freePort(t), Protocol: "http",
		Default: &api.APIGatewayPolicy{JWT: &api.APIGatewayJWTRequirement{Providers: []*api.APIGatewayJWTProvider{{Name: "okta"}}}}}}}
	m.write(door)
	rule := func(path string, jwt *api.JWTFilter) api.HTTPRouteRule {
		return api.HTTPRouteRule{Matches: []api.HTTPMatch{{Path: api.HTTPPathMatch{Match: api.HTTPPathMatchPrefix, Value: path}}}, Filters: api.HTTPFilters{JWT: jwt}, Services: []api.HTTPService{{Name: "api"}}}
	}
	m.write(&api.HTTPRouteConfigEntry{Kind: api.HTTPRoute, Name: "api", Parents: []api.ResourceReference{{Kind: api.APIGateway, Name: "door"}},
		Rules: []api.HTTPRouteRule{rule("/", nil), rule("/admin", &api.JWTFilter{Providers: needs("admin")})}})
	m.gateway(api.ServiceKindAPIGateway, "door")

	url, later := "http://"+onLoopback(door.Listeners[0].Port), time.Now().Add(time.Hour).Unix()
	admin, guest := okta.Sign(t, map[string]any{"exp": later, "role": "admin"}), okta.Sign(t, map[string]any{"exp": later, "role": "guest"})
	testkit.Eventually(t, "a valid token is accepted", func() bool { return m.status(url, bearer(guest)...) == http.StatusOK })
	for _, c := range []struct {
		path, token string
		status      int
	}{{"/", "", http.StatusUnauthorized}, {"/", "x", http.StatusUnauthorized}, {"/admin", "", http.StatusUnauthorized}, {"/admin", guest, http.StatusForbidden}, {"/admin", admin, http.StatusOK}} {
		if got := m.status(url+c.path, bearer(c.token)...); got != c.status {
			t.Errorf("SAFETY: %s with the token %q: %d, want %d", c.path, c.token, got, c.status)
		}
	}
	door.Listeners[0].Override = &api.APIGatewayPolicy{JWT: &api.APIGatewayJWTRequirement{Providers: needs("guest")}}
	m.write(door)
	testkit.Eventually(t, "the listener's override applies", func() bool { return m.status(url+"/admin", bearer(admin)...) == http.StatusForbidden })
	if got := m.status(url+"/admin", bearer(guest)...); got != http.StatusOK {
		t.Errorf("the token that it asks for: %d", got)
	}
	if _, err := m.client.ConfigEntries().Delete(api.JWTProvider, "okta", nil); err == nil {
		t.Error("a provider goes that a gateway names")
	}
}

// The claims of a token reach the service with any number of providers, and cannot be forged by clients.
func TestEnvoy_JWTClaimsInHeaders(t *testing.T) {
	tier.In(t, "ci:envoy")
	t.Parallel()
	realenvoy.Path(t)
	m := startMesh(t)
	m.setProtocol("api", "http")
	url := "http://" + m.calls("api", namedHTTPServer(t, "api"))
	issuers := map[string]*jwttest.Issuer{"okta": jwttest.New(t), "ours": jwttest.New(t), "partner": jwttest.New(t)}
	var of []*api.IntentionJWTProvider
	for name, header := range map[string]string{"okta": "x-way", "ours": "X-Way", "partner": "x-partner"} {
		m.write(&api.JWTProviderConfigEntry{Kind: api.JWTProvider, Name: name, Issuer: issuers[name].URL, Forwarding: &api.JWTForwardingConfig{HeaderName: header},
			JSONWebKeySet: &api.JSONWebKeySet{Local: &api.LocalJWKS{JWKS: base64.StdEncoding.EncodeToString([]byte(keysOf(t, issuers[name])))}}})
		of = append(of, &api.IntentionJWTProvider{Name: name})
	}
	ask := func(token string) string {
		r, err := http.NewRequestWithContext(m.ctx, http.MethodGet, url, nil)
		m.must(err)
		r.Header = http.Header{"Authorization": {"Bearer " + token}, "X-Way": {"forged"}}
		answer, err := http.DefaultClient.Do(r)
		if err != nil {
			return "" // not listening yet
		}
		defer answer.Body.Close()
		text, err := io.ReadAll(answer.Body)
		m.must(err)
		return string(text)
	}
	m.write(&api.ServiceIntentionsConfigEntry{Kind: api.ServiceIntentions, Name: "api", Sources: []*api.SourceIntention{{Name: "web", Action: api.IntentionActionAllow}},
		JWT: &api.IntentionJWTRequirement{Providers: of}})
	for name, issuer := range issuers {
		token := issuer.Sign(t, map[string]any{"exp": time.Now().Add(time.Hour).Unix()})
		want := "api / " + strings.Split(token, ".")[1]
		if name == "partner" {
			want = "api / " // the request has its own header
		}
		testkit.Eventually(t, "the claims in the service's request with a token of "+name, func() bool { return ask(token) == want })
	}
}
