//go:build ci || release

package integration

import (
	"bufio"
	"crypto/tls"
	"crypto/x509"
	"encoding/base64"
	"fmt"
	"io"
	"net"
	"net/http"
	"strings"
	"testing"
	"time"

	"github.com/hashicorp/consul/api"

	"github.com/lictor/lictor/internal/agent/config"
	"github.com/lictor/lictor/test/support/realenvoy"
	"github.com/lictor/lictor/test/support/testkit"
	"github.com/lictor/lictor/test/support/tier"
)

// literalGet sends a host and a path without escaping them, over TLS unless secure is nil. It returns the status, and
// for 200 the body.
func literalGet(port int, secure *tls.Config, host, path string) string {
	conn, err := net.DialTimeout("tcp", onLoopback(port), soon)
	if err != nil {
		return err.Error()
	}
	defer conn.Close()
	_ = conn.SetDeadline(time.Now().Add(soon))
	if secure != nil {
		conn = tls.Client(conn, secure)
	}
	_, _ = fmt.Fprintf(conn, "GET %s HTTP/1.1\r\nHost: %s\r\n\r\n", path, host)
	r, err := http.ReadResponse(bufio.NewReader(conn), nil)
	if err != nil {
		return err.Error()
	}
	defer r.Body.Close()
	if r.StatusCode != http.StatusOK {
		return fmt.Sprint(r.StatusCode)
	}
	body, _ := io.ReadAll(r.Body)
	return "200 " + strings.TrimSpace(string(body))
}

// startJWTMesh starts a mesh with the HTTP service web, and returns a requirement for its jwt-provider.
func startJWTMesh(t *testing.T) (*meshAgent, []*api.APIGatewayJWTProvider) {
	t.Helper()
	realenvoy.Path(t)
	m := startMesh(t, func(c *config.Config) { c.DefaultIntentionPolicy = "allow" })
	m.setProtocol("web", "http")
	m.sidecar("web", namedHTTPServer(t, "web"))
	keys := `{"keys":[{"kty":"oct","alg":"HS256","k":"` + strings.Repeat("A", 43) + `"}]}`
	m.write(&api.JWTProviderConfigEntry{Kind: api.JWTProvider, Name: "staff", Issuer: "staff", JSONWebKeySet: &api.JSONWebKeySet{
		Local: &api.LocalJWKS{JWKS: base64.StdEncoding.EncodeToString([]byte(keys))},
	}})
	return m, []*api.APIGatewayJWTProvider{{Name: "staff"}}
}

func TestEnvoy_RewriteStaysBelowTarget(t *testing.T) {
	tier.In(t, "ci:envoy")
	t.Parallel()
	m, staff := startJWTMesh(t)
	door, front, web := freePort(t), freePort(t), []api.HTTPService{{Name: "web"}}
	below := func(prefix string) []api.HTTPMatch {
		return []api.HTTPMatch{{Path: api.HTTPPathMatch{Match: api.HTTPPathMatchPrefix, Value: prefix}}}
	}
	private := api.HTTPFilters{JWT: &api.JWTFilter{Providers: staff}}
	rules := []api.HTTPRouteRule{{Filters: private, Services: web}, {Matches: below("/api/admin"), Filters: private, Services: web}}
	edit := api.HTTPMatch{
		Path:  api.HTTPPathMatch{Match: api.HTTPPathMatchExact, Value: "/api/page"},
		Query: []api.HTTPQueryMatch{{Match: api.HTTPQueryMatchPresent, Name: "edit"}},
	}
	rules[1].Matches = append(rules[1].Matches, edit)
	var routes []api.ServiceRoute
	rewrites := map[string]string{
		"/pub": "/static/", "/api": "/static/", "/b/": "/static/", "/c": "/static/.", "/d/.": "/static/", "/e": "/static/%2E", "/f": "/static/f",
	}
	for prefix, by := range rewrites {
		filters := api.HTTPFilters{URLRewrite: &api.URLRewrite{Path: by}}
		rules = append(rules, api.HTTPRouteRule{Matches: below(prefix), Filters: filters, Services: web})
		routes = append(routes, api.ServiceRoute{
			Match:       &api.ServiceRouteMatch{HTTP: &api.ServiceRouteHTTPMatch{PathPrefix: prefix, CaseInsensitive: true}},
			Destination: &api.ServiceRouteDestination{PrefixRewrite: by},
		})
	}
	routes = append(routes, api.ServiceRoute{
		Match:       &api.ServiceRouteMatch{HTTP: &api.ServiceRouteHTTPMatch{PathPrefix: "/"}},
		Destination: &api.ServiceRouteDestination{PrefixRewrite: "/static/"},
	})
	m.write(&api.APIGatewayConfigEntry{Kind: api.APIGateway, Name: "door", Listeners: []api.APIGatewayListener{
		{Name: "all", Port: door, Protocol: "http"},
	}})
	m.write(&api.HTTPRouteConfigEntry{Kind: api.HTTPRoute, Name: "web", Parents: []api.ResourceReference{{Name: "door"}}, Rules: rules})
	m.write(&api.ServiceRouterConfigEntry{Kind: api.ServiceRouter, Name: "web", Routes: routes})
	m.write(&api.IngressGatewayConfigEntry{Kind: api.IngressGateway, Name: "front", Listeners: []api.IngressListener{
		{Port: front, Protocol: "http", Services: []api.IngressService{{Name: "web", Hosts: []string{"shop.example"}}}},
	}})
	m.gateway(api.ServiceKindAPIGateway, "door")
	m.gateway(api.ServiceKindIngressGateway, "front")
	expect := func(port int, path, want string) {
		t.Helper()
		if got := literalGet(port, nil, "shop.example", path); got != want {
			t.Errorf("GET %q = %q, want %q", path, got, want)
		}
	}
	for kind, port := range map[string]int{"http-route": door, "service-router": front} {
		testkit.Eventually(t, "the "+kind, func() bool { return literalGet(port, nil, "shop.example", "/pub/x") == "200 web /static/x" })
		for prefix := range rewrites {
			for _, dots := range []string{".", "..", "%2e%2E", "/..", "%%32%65%%32%65", "/%%32%65%%32%65", "/%2%65%2%65"} {
				for _, end := range []string{"", "/admin", `\admin`, "?a", "/admin?\xff", "/\xff"} {
					got := literalGet(port, nil, "shop.example", prefix+dots+end)
					if got != "400" && got != "401" && !strings.HasPrefix(got, "200 web /static/") {
						t.Errorf("%s: GET %q = %q, want 400, 401 or a path below /static/", kind, prefix+dots+end, got)
					}
				}
			}
		}
		for _, rest := range []string{"..;a/admin", "..%2Fadmin", "..%5cadmin", "./x"} {
			expect(port, "/pub"+rest, "400")
		}
		for _, rest := range []string{"", "x", ".css", "..x", ".../x"} {
			expect(port, "/pub"+rest+"?to=/pub../", "200 web /static/"+rest)
		}
	}
	expect(front, "/PUB../admin", "400")
	expect(door, "/api/admin", "401")
	expect(door, "/apiadmin", "400")
	expect(door, "/api%61dmin/x?y", "400")
	expect(door, "/apipage?edit=1", "400")
	expect(door, "/apipages?edit=1", "200 web /static/pages")
	for _, rest := range []string{"page", "-docs", ".json", "v2/admin"} {
		expect(door, "/api"+rest, "200 web /static/"+rest)
	}
	expect(door, "/api/x", "200 web /static/x")
	expect(door, "/api?x", "200 web /static/")
}

func TestEnvoy_ListenerIsolation(t *testing.T) {
	tier.In(t, "ci:envoy")
	t.Parallel()
	m, staff := startJWTMesh(t)
	plain, secure, roots := freePort(t), freePort(t), x509.NewCertPool()
	var listeners []api.APIGatewayListener
	var parents []api.ResourceReference
	hosts := map[string]string{"admin": "admin.shop.example", "idle": "idle.shop.example", "shop": "*.shop.example", "all": ""}
	for name, host := range hosts {
		l := api.APIGatewayListener{Name: name, Hostname: host, Port: plain, Protocol: "http"}
		certified := "*.shop.example"
		switch name {
		case "admin":
			l.Override = &api.APIGatewayPolicy{JWT: &api.APIGatewayJWTRequirement{Providers: staff}}
		case "all":
			certified = "blog.example"
		}
		leaf, entry := inlineCertificate(t, name, certified)
		roots.AddCert(leaf)
		m.write(entry)
		withTLS := l
		withTLS.Name, withTLS.Port = name+"-tls", secure
		withTLS.TLS.Certificates = []api.ResourceReference{{Kind: api.InlineCertificate, Name: name}}
		listeners = append(listeners, l, withTLS)
		if name != "idle" {
			parents = append(parents, []api.ResourceReference{{Name: "door", SectionName: name}, {Name: "door", SectionName: withTLS.Name}}...)
		}
	}
	m.write(&api.APIGatewayConfigEntry{Kind: api.APIGateway, Name: "door", Listeners: listeners})
	m.write(&api.HTTPRouteConfigEntry{Kind: api.HTTPRoute, Name: "web", Parents: parents, Rules: []api.HTTPRouteRule{
		{Services: []api.HTTPService{{Name: "web"}}},
	}})
	m.gateway(api.ServiceKindAPIGateway, "door")
	get := func(sni, host string) string {
		if sni == "" {
			return literalGet(plain, nil, host, "/")
		}
		return literalGet(secure, &tls.Config{RootCAs: roots, ServerName: sni}, host, "/")
	}
	const admin, served = "admin.shop.example", "200 web /"
	testkit.Eventually(t, "both ports", func() bool { return get("", "a") == served && get("blog.example", "a") == served })
	for _, sni := range []string{"", admin, "idle.shop.example", "www.shop.example", "blog.example"} {
		for host, want := range map[string]string{admin: "401", "idle.shop.example": "404", "www.shop.example": served, "blog.example": served} {
			if sni != "" && sni != host {
				want = "421"
			}
			for _, spelled := range []string{host, strings.ToUpper(host), host + ":443", host + ":", host + ".", host + ".:1"} {
				if got := get(sni, spelled); got != want {
					t.Errorf("SNI %q, Host %q: got %q, want %q", sni, spelled, got, want)
				}
			}
		}
	}
	_, err := m.client.ConfigEntries().Delete(api.InlineCertificate, "admin", nil)
	m.must(err)
	testkit.Eventually(t, "421 for the host of a closed listener", func() bool { return get(admin, admin) == "421" })
}
