//go:build ci || release

package integration

import (
	"net/url"
	"path"
	"regexp"
	"strings"
	"testing"

	"github.com/hashicorp/consul/api"

	"github.com/lictor/lictor/test/support/testkit"
	"github.com/lictor/lictor/test/support/tier"
)

var pathParameter = regexp.MustCompile(`;[^/]*`)

// resolveLeniently returns the resource that an application serves if it unescapes a path, and removes parameters like a servlet
// container, before it resolves dot segments.
func resolveLeniently(received string) string {
	if unescaped, err := url.PathUnescape(received); err == nil {
		received = unescaped
	}
	received = strings.ReplaceAll(received, `\`, "/")
	return path.Clean(pathParameter.ReplaceAllString(received, ""))
}

// checkStaysPublic sends every spelling of /public/../admin to a port at which only /public/ is allowed.
func checkStaysPublic(t *testing.T, port int, service string) {
	t.Helper()
	get := func(path string) string { return literalGet(port, nil, "shop.example", path) }
	served := "200 " + service + " "
	testkit.Eventually(t, "the allowed path", func() bool { return get("/public/a") == served+"/public/a" })
	for _, start := range []string{"/public/", "/public/%2F", `/public/\`, "/public/;a/"} {
		for _, dots := range []string{"..", "%2e%2e", ".%2E", "%2e."} {
			for _, parameter := range []string{"", ";", ";a=1", "%3B"} {
				for _, end := range []string{"", "/admin", `\admin`, "%2fadmin", "%5Cadmin", "/admin?a"} {
					sent := start + dots + parameter + end
					received, arrived := strings.CutPrefix(get(sent), served)
					if arrived && !strings.HasPrefix(resolveLeniently(received), "/public") {
						t.Errorf("SAFETY: GET %s reached the application as %s", sent, received)
					}
				}
			}
		}
	}
	for _, rest := range []string{"a;jsessionid=1", "a..;b", "...;", "..a", ".well-known/a", "a%2Fb", ".%2Fa", "v1..v2", "a?to=/..;/..%2f"} {
		if got := get("/public/" + rest); !strings.HasPrefix(got, served+"/public/") {
			t.Errorf("GET /public/%s = %q, want it served", rest, got)
		}
	}
}

func TestEnvoy_HiddenDotSegments(t *testing.T) {
	tier.In(t, "ci:envoy")
	t.Parallel()
	m, staff := startJWTMesh(t)
	toFiles, toWeb, door := freePort(t), freePort(t), freePort(t)
	m.setProtocol("files", "http")
	m.setIntention("shop", "files", "",
		&api.IntentionPermission{Action: api.IntentionActionAllow, HTTP: &api.IntentionHTTPPermission{PathPrefix: "/public/"}},
		&api.IntentionPermission{Action: api.IntentionActionDeny, HTTP: &api.IntentionHTTPPermission{PathPrefix: "/"}})
	m.sidecar("files", namedHTTPServer(t, "files"))
	m.sidecar("shop", freePort(t),
		api.Upstream{DestinationName: "files", LocalBindPort: toFiles}, api.Upstream{DestinationName: "web", LocalBindPort: toWeb})

	web := []api.HTTPService{{Name: "web"}}
	m.write(&api.APIGatewayConfigEntry{Kind: api.APIGateway, Name: "door", Listeners: []api.APIGatewayListener{
		{Name: "all", Port: door, Protocol: "http"},
	}})
	m.write(&api.HTTPRouteConfigEntry{
		Kind: api.HTTPRoute, Name: "web", Parents: []api.ResourceReference{{Name: "door"}}, Rules: []api.HTTPRouteRule{
			{Filters: api.HTTPFilters{JWT: &api.JWTFilter{Providers: staff}}, Services: web},
			{Matches: []api.HTTPMatch{{Path: api.HTTPPathMatch{Match: api.HTTPPathMatchPrefix, Value: "/public/"}}}, Services: web},
		},
	})
	m.gateway(api.ServiceKindAPIGateway, "door")

	t.Run("intention", func(t *testing.T) { checkStaysPublic(t, toFiles, "files") })
	t.Run("JWT of a gateway", func(t *testing.T) { checkStaysPublic(t, door, "web") })

	arrives := func(port int, path string) bool {
		return strings.HasPrefix(literalGet(port, nil, "shop.example", path), "200 ")
	}
	testkit.Eventually(t, "the path at a service without rules", func() bool { return arrives(toWeb, "/public/%2e%2e;/admin") })
	m.write(&api.MeshConfigEntry{HTTP: &api.MeshHTTPConfig{Incoming: &api.MeshDirectionalHTTPConfig{
		RequestNormalization: &api.RequestNormalizationMeshConfig{PathWithEscapedSlashesAction: "KEEP_UNCHANGED"},
	}}})
	for _, port := range []int{toFiles, door} {
		testkit.Eventually(t, "escaped slashes as data", func() bool { return arrives(port, "/public/..%2Fa") })
		if arrives(port, "/public/%2e%2e;/admin") {
			t.Error("SAFETY: KEEP_UNCHANGED lets a dot segment with a parameter pass")
		}
	}
}
