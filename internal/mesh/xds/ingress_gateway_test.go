package xds

import (
	"cmp"
	"regexp"
	"slices"
	"strings"
	"testing"
	"time"

	listener "github.com/envoyproxy/go-control-plane/envoy/config/listener/v3"
	route "github.com/envoyproxy/go-control-plane/envoy/config/route/v3"
	manager "github.com/envoyproxy/go-control-plane/envoy/extensions/filters/network/http_connection_manager/v3"

	ports "github.com/lictor/lictor/internal/mesh/gateway"
	"github.com/lictor/lictor/internal/mesh/proxycfg"
	"github.com/lictor/lictor/internal/model/catalog"
	"github.com/lictor/lictor/internal/model/configentry"
	"github.com/lictor/lictor/internal/model/tenancy"
)

// apiGateway returns an api-gateway with an HTTP listener.
func apiGateway(hosts ...ports.VirtualHost) *proxycfg.Snapshot {
	s := shop()
	s.Proxy.Kind, s.Upstreams = catalog.KindAPIGateway, nil
	s.Ports = []ports.Port{{Port: 8080, Protocol: "http", FilterChains: []ports.FilterChain{{Name: "shop", Hosts: hosts}}}}
	return s
}

// ingressManager returns the HTTP connection manager of a gateway.
func ingressManager(t *testing.T, s *proxycfg.Snapshot) *manager.HttpConnectionManager {
	t.Helper()
	all, err := build(s, Version{})
	if err != nil || len(all[Listener]) != 1 {
		t.Fatal(all[Listener], err)
	}
	l, m := &listener.Listener{}, &manager.HttpConnectionManager{}
	for _, r := range all[Listener] {
		if err := r.Body.UnmarshalTo(l); err != nil {
			t.Fatal(err)
		}
	}
	if err := l.FilterChains[0].Filters[0].GetTypedConfig().UnmarshalTo(m); err != nil {
		t.Fatal(err)
	}
	return m
}

// A route that requires a JWT for /admin must also apply to //admin, since the service's proxy merges slashes.
func TestGateway_PathNormalization(t *testing.T) {
	s := apiGateway()
	s.Mesh = &configentry.Mesh{HTTP: &configentry.MeshHTTP{Incoming: &configentry.DirectionalHTTP{RequestNormalization: &configentry.RequestNormalization{
		MergeSlashes: true, PathWithEscapedSlashesAction: "UNESCAPE_AND_FORWARD",
	}}}}
	if m := ingressManager(t, s); !m.MergeSlashes || m.PathWithEscapedSlashesAction != manager.HttpConnectionManager_UNESCAPE_AND_FORWARD || !m.NormalizePath.GetValue() {
		t.Errorf("the gateway sees another path: %v", m)
	}
}

// hostRoutes returns the routes of a gateway's virtual host without the one for dot segments, and the error of Build.
func hostRoutes(t *testing.T, s *proxycfg.Snapshot) ([]*route.Route, error) {
	t.Helper()
	all, err := build(s, Version{})
	out := &route.RouteConfiguration{}
	if err := all[Route]["8080/shop"].Body.UnmarshalTo(out); err != nil {
		t.Fatal(err)
	}
	rejectsDots := func(r *route.Route) bool {
		return strings.Contains(r.GetMatch().GetSafeRegex().GetRegex(), configentry.RequestNormalization{}.HiddenDotSegment())
	}
	return slices.DeleteFunc(out.VirtualHosts[0].Routes, rejectsDots), err
}

// toStock returns a route from a path to the service stock.
func toStock(path string, d *configentry.RouteDestination) ports.Route {
	return ports.Route{
		ServiceRoute: configentry.ServiceRoute{Match: &configentry.RouteMatch{HTTP: &configentry.RouteHTTPMatch{PathPrefix: path}}, Destination: d},
		Services:     []ports.WeightedService{{Service: configentry.Service{Name: "stock", Scope: tenancy.Default}, Weight: 1}},
	}
}

func TestGateway_InvalidRoute(t *testing.T) {
	long := strings.Repeat("a", 20000)
	odd := toStock("/admin", nil)
	odd.Match.HTTP.Header = []configentry.RouteHeader{{Name: "x-team", Exact: "a"}}
	odd.Match.HTTP.QueryParam = []configentry.RouteQueryParam{{Name: long, Present: true}}
	pattern := toStock("", nil)
	pattern.Match.HTTP.PathRegex = `/\pL{1000}` // accepted by older releases
	for name, r := range map[string]ports.Route{
		"its pattern":     pattern,
		"its match":       odd,
		"its destination": toStock("/admin", &configentry.RouteDestination{RequestHeaders: &configentry.HeaderModifier{Set: map[string]string{"x-a": long}}}),
	} {
		r.JWT = &configentry.JWTRequirement{Providers: []configentry.RequiredJWT{{Name: "okta"}}}
		s := apiGateway(ports.VirtualHost{Domains: []string{"*"}, Routes: []ports.Route{r, toStock("/", nil)}})
		calls(stock(func(u *proxycfg.Upstream) { u.Protocol = proxycfg.HTTP }))(s)
		got, err := hostRoutes(t, s)
		if err == nil {
			t.Errorf("%s: no error", name)
		}
		// The route in the middle rejects other spellings of the path.
		if len(got) != 3 || got[0].Match.GetPrefix() != cmp.Or(r.Match.HTTP.PathPrefix, "/") ||
			len(got[0].Match.Headers) != len(r.Match.HTTP.Header) || got[0].GetDirectResponse().GetStatus() != 500 {
			t.Errorf("%s is odd, and its requests reach another route: %.500v", name, got)
		}
	}
}

func TestGateway_PrefixRewriteWithSlash(t *testing.T) {
	for _, c := range []struct{ prefix, by, path, want string }{
		{"/api", "/", "/api/x", "/x"},
		{"/api", "/", "/api", "/"},
		{"/a.b", "/v2/", "/a.b/x", "/v2/x"},
		{"/api/", "/", "/api/x", "/x"},
		{"/api", `/\1/`, "/api/x", `/\\1/x`}, // Envoy uses backslashes for groups
		{"/api", "/v2", "/api/x", "/v2/x"},
		{"/", "/", "/x", "/x"},
	} {
		s := apiGateway(ports.VirtualHost{Domains: []string{"*"}, Routes: []ports.Route{toStock(c.prefix, &configentry.RouteDestination{PrefixRewrite: c.by})}})
		calls(stock(func(u *proxycfg.Upstream) { u.Protocol = proxycfg.HTTP }))(s)
		all, err := hostRoutes(t, s)
		if err != nil {
			t.Fatal(err)
		}
		to := all[len(all)-1].GetRoute()
		got := to.PrefixRewrite + strings.TrimPrefix(c.path, c.prefix)
		if r := to.RegexRewrite; r != nil {
			got = regexp.MustCompile(r.Pattern.Regex).ReplaceAllString(c.path, r.Substitution)
		}
		if got != c.want {
			t.Errorf("%s for %s: %s becomes %s", c.by, c.prefix, c.path, got)
		}
	}
}

func TestGateway_TimeoutWithMissingService(t *testing.T) {
	r := toStock("/", nil)
	r.Services = append([]ports.WeightedService{{Service: configentry.Service{Name: "gone", Scope: tenancy.Default}, Weight: 1}}, r.Services...)
	s := apiGateway(ports.VirtualHost{Domains: []string{"*"}, Routes: []ports.Route{r}})
	calls(chained(stock(func(u *proxycfg.Upstream) { u.Protocol = proxycfg.HTTP }), `{"Kind":"service-resolver","Name":"stock","RequestTimeout":"9s"}`))(s)
	got, err := hostRoutes(t, s)
	if err != nil || got[0].GetRoute().Timeout.AsDuration() != 9*time.Second {
		t.Errorf("%v %v", got, err)
	}
}

func TestGateway_HeaderLimitPerListener(t *testing.T) {
	for _, c := range []struct {
		way  ports.FilterChain
		all  int // from the gateway's own settings
		want uint32
	}{
		{ports.FilterChain{}, 0, 0}, {ports.FilterChain{}, 20, 20}, {ports.FilterChain{MaxHeadersKB: 10}, 20, 10},
		{ports.FilterChain{MaxHeadersKB: 10, AtLeastDefaultKB: true}, 0, 60}, {ports.FilterChain{MaxHeadersKB: 10, AtLeastDefaultKB: true}, 20, 20}, {ports.FilterChain{MaxHeadersKB: 96, AtLeastDefaultKB: true}, 0, 96},
	} {
		s := apiGateway(ports.VirtualHost{Domains: []string{"*"}})
		c.way.Name, c.way.Hosts = "shop", s.Ports[0].FilterChains[0].Hosts
		s.Ports[0].FilterChains[0] = c.way
		configured("max_request_headers_kb", c.all)(s)
		if got := ingressManager(t, s).MaxRequestHeadersKb.GetValue(); got != c.want {
			t.Errorf("%+v with %d: %d", c.way, c.all, got)
		}
	}
}
