package xds

import (
	"strings"

	route "github.com/envoyproxy/go-control-plane/envoy/config/route/v3"
	matcher "github.com/envoyproxy/go-control-plane/envoy/type/matcher/v3"

	"github.com/lictor/lictor/internal/mesh/discoverychain"
	"github.com/lictor/lictor/internal/model/configentry"
)

// rewriteOf returns the rewrite of a route that matches m.
func rewriteOf(m *route.RouteMatch, by string) discoverychain.Rewrite {
	return discoverychain.Rewrite{Prefix: m.GetPrefix(), IgnoreCase: m.CaseSensitive != nil, By: by}
}

// rewritePrefix replaces the matched prefix of a path.
func rewritePrefix(action *route.RouteAction, m *route.RouteMatch, by string) {
	pattern := rewriteOf(m, by).Pattern()
	if pattern == "" {
		action.PrefixRewrite = by
		return
	}
	action.RegexRewrite = &matcher.RegexMatchAndSubstitute{Pattern: userRegex(pattern), Substitution: strings.ReplaceAll(by, `\`, `\\`)}
}

// GuardRewrite returns r, after a route that rejects the paths in which the rewrite of d would form a dot segment. The
// next proxy would resolve that segment to a path that r does not lead to.
func GuardRewrite(r *route.Route, d *configentry.RouteDestination) []*route.Route {
	if d != nil && r.GetRoute() != nil {
		if rest := rewriteOf(r.Match, d.PrefixRewrite).DotSegmentPattern(); rest != "" {
			return []*route.Route{RejectAfterPrefix(r.Match, rest, "the rewritten path would have a dot segment"), r}
		}
	}
	return []*route.Route{r}
}

// RejectAfterPrefix returns a route that responds with 400 to the requests of m whose path continues with the pattern rest.
func RejectAfterPrefix(m *route.RouteMatch, rest, reason string) *route.Route {
	start := rewriteOf(m, "").AfterPrefix(rest)
	return Reject(&route.RouteMatch{
		PathSpecifier: &route.RouteMatch_SafeRegex{SafeRegex: regex(start + `\C*`)}, // "." does not match invalid UTF-8
		Headers:       m.Headers, QueryParameters: m.QueryParameters,
	}, reason)
}

// Reject returns a route that responds with 400 to the requests of m.
func Reject(m *route.RouteMatch, reason string) *route.Route {
	return &route.Route{
		Match:  m,
		Action: &route.Route_DirectResponse{DirectResponse: &route.DirectResponseAction{Status: 400, Body: inlineString(reason + "\n")}},
	}
}
