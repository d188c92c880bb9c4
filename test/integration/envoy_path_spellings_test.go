//go:build ci || release

package integration

import (
	"fmt"
	"net"
	"net/http"
	"net/http/httptest"
	"net/url"
	"strings"
	"testing"
	"testing/fstest"

	"github.com/hashicorp/consul/api"

	"github.com/lictor/lictor/test/support/testkit"
	"github.com/lictor/lictor/test/support/tier"
)

// restrictedFiles are those that the rules of TestEnvoy_PathSpellings restrict: by a prefix, an exact path and a regex.
var restrictedFiles = []string{"admin/keys", "users/@me", "v1/7/vault:open"}

// servesRestricted is the oracle: whether Go's file server responds to a path with a restricted file, directly or after the path
// was resolved as a URL reference.
func servesRestricted(received string) bool {
	files := fstest.MapFS{}
	for _, name := range restrictedFiles {
		files[name] = &fstest.MapFile{Data: []byte("restricted")}
	}
	serves := func(u *url.URL, err error) bool {
		if err != nil {
			return false
		}
		response := httptest.NewRecorder()
		http.FileServerFS(files).ServeHTTP(response, &http.Request{Method: http.MethodGet, URL: u})
		return response.Body.String() == "restricted"
	}
	return serves(url.ParseRequestURI(received)) || serves(url.Parse(received))
}

func spellingsOf(file string) (all []string) {
	escaped := strings.NewReplacer("@", "%40", ":", "%3a", "a", "%61").Replace(file)
	for _, name := range []string{file, escaped} {
		for _, start := range []string{"/", "//", "///", "/%2f", "/%5C", `/\`, "/./", "/x/../", "/.%2F", "/%2e%2f", "/x/..%2f", "//host/"} {
			for _, slash := range []string{"/", "//", "%2f", "%2F.%2f", "/%2F", `\`, "%5c"} {
				all = append(all, start+strings.ReplaceAll(name, "/", slash))
			}
		}
	}
	return all
}

func checkSpellings(t *testing.T, port int) {
	t.Helper()
	get := func(path string) string { return literalGet(port, nil, "shop.example", path) }
	const served = "200 "
	testkit.Eventually(t, "the rules", func() bool {
		plain := get("/admin/keys")
		return get("/a") == served+"/a" && (plain == "401" || plain == "403")
	})
	for _, file := range restrictedFiles {
		for _, sent := range spellingsOf(file) {
			if received, arrived := strings.CutPrefix(get(sent), served); arrived && servesRestricted(received) {
				t.Errorf("SAFETY: GET %s reached the application as %s", sent, received)
			}
		}
	}
	harmless := []string{"//a", "/files/a//b", "/files/a%2Fb", "/files//admin/keys", "/users/%40you", "/v1/a%2Fb/list", "/a?//admin/"}
	for _, path := range harmless {
		if got := get(path); got != served+path {
			t.Errorf("SAFETY: GET %s = %q, want it served unchanged", path, got)
		}
	}
}

func TestEnvoy_PathSpellings(t *testing.T) {
	tier.In(t, "ci:envoy")
	t.Parallel()
	m, staff := startJWTMesh(t)
	var denials, withJWT []*api.IntentionPermission
	token := &api.IntentionJWTRequirement{Providers: []*api.IntentionJWTProvider{{Name: staff[0].Name}}}
	for _, match := range []*api.IntentionHTTPPermission{
		{PathPrefix: "/admin/"}, {PathExact: "/users/@me"}, {PathRegex: "^/v1/[^/]+/[a-z]+:open$"},
	} {
		denials = append(denials, &api.IntentionPermission{Action: api.IntentionActionDeny, HTTP: match})
		withJWT = append(withJWT, &api.IntentionPermission{Action: api.IntentionActionAllow, HTTP: match, JWT: token})
	}
	everything := &api.IntentionPermission{Action: api.IntentionActionAllow, HTTP: &api.IntentionHTTPPermission{PathPrefix: "/"}}
	m.setProtocol("files", "http")
	m.write(&api.ServiceIntentionsConfigEntry{Kind: api.ServiceIntentions, Name: "files", Sources: []*api.SourceIntention{
		{Name: "shop", Permissions: append(denials, everything)},
		{Name: "portal", Permissions: append(withJWT, everything)},
		{Name: "backup", Action: api.IntentionActionAllow},
		{Name: "door", Action: api.IntentionActionAllow},
		{Name: "*", Permissions: denials},
	}})
	app := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) { fmt.Fprint(w, r.RequestURI) }))
	t.Cleanup(app.Close)
	m.sidecar("files", app.Listener.Addr().(*net.TCPAddr).Port)
	ports := map[string]int{}
	for _, caller := range []string{"shop", "portal", "backup", "other"} {
		ports[caller] = freePort(t)
		m.sidecar(caller, freePort(t), api.Upstream{DestinationName: "files", LocalBindPort: ports[caller]})
	}

	door, files := freePort(t), []api.HTTPService{{Name: "files"}}
	m.write(&api.APIGatewayConfigEntry{Kind: api.APIGateway, Name: "door", Listeners: []api.APIGatewayListener{
		{Name: "all", Port: door, Protocol: "http"},
	}})
	m.write(&api.HTTPRouteConfigEntry{
		Kind: api.HTTPRoute, Name: "files", Parents: []api.ResourceReference{{Name: "door"}}, Rules: []api.HTTPRouteRule{
			{Services: files},
			{Services: files, Filters: api.HTTPFilters{JWT: &api.JWTFilter{Providers: staff}}, Matches: []api.HTTPMatch{
				{Path: api.HTTPPathMatch{Match: api.HTTPPathMatchPrefix, Value: "/admin/"}},
				{Path: api.HTTPPathMatch{Match: api.HTTPPathMatchExact, Value: "/users/@me"}},
				{Path: api.HTTPPathMatch{Match: api.HTTPPathMatchRegularExpression, Value: "^/v1/[^/]+/[a-z]+:open$"}},
			}},
		},
	})
	m.gateway(api.ServiceKindAPIGateway, "door")

	t.Run("wider allow", func(t *testing.T) { checkSpellings(t, ports["shop"]) })
	t.Run("JWT before a wider allow", func(t *testing.T) { checkSpellings(t, ports["portal"]) })
	t.Run("wildcard and default policy", func(t *testing.T) { checkSpellings(t, ports["other"]) })
	t.Run("JWT of a gateway", func(t *testing.T) { checkSpellings(t, door) })
	testkit.Eventually(t, "the path of a caller without restrictions", func() bool {
		return literalGet(ports["backup"], nil, "files", "//admin/keys") == "200 //admin/keys"
	})
}
