package xdsgateway

import (
	"slices"
	"strings"

	route "github.com/envoyproxy/go-control-plane/envoy/config/route/v3"

	ports "github.com/lictor/lictor/internal/mesh/gateway"
	"github.com/lictor/lictor/internal/mesh/xds"
	"github.com/lictor/lictor/internal/model/configentry"
)

// misdirectedRoute responds with 421, after which a browser repeats the request on a new connection.
func misdirectedRoute() *route.Route {
	return &route.Route{
		Match:  xds.RouteMatch(&configentry.RouteHTTPMatch{}),
		Action: &route.Route_DirectResponse{DirectResponse: &route.DirectResponseAction{Status: 421}},
	}
}

// withTrailingDots adds "shop.example." to "shop.example" if w has a virtual host for all names, which would otherwise get
// these requests. Applications read both as the same host.
func withTrailingDots(w *ports.FilterChain, domains []string) []string {
	if !w.HasHost("*") {
		return domains
	}
	out := slices.Clone(domains)
	for _, d := range domains {
		if !strings.HasSuffix(d, "*") {
			out = append(out, d+".")
		}
	}
	return out
}
