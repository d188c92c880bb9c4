package xds

import (
	"fmt"
	"maps"
	"math"
	"regexp"
	"slices"
	"strings"
	"time"

	core "github.com/envoyproxy/go-control-plane/envoy/config/core/v3"
	route "github.com/envoyproxy/go-control-plane/envoy/config/route/v3"
	matcher "github.com/envoyproxy/go-control-plane/envoy/type/matcher/v3"
	"google.golang.org/protobuf/types/known/anypb"
	"google.golang.org/protobuf/types/known/durationpb"
	"google.golang.org/protobuf/types/known/wrapperspb"

	"github.com/lictor/lictor/internal/mesh/discoverychain"
	"github.com/lictor/lictor/internal/mesh/proxycfg"
	"github.com/lictor/lictor/internal/model/catalog"
	"github.com/lictor/lictor/internal/model/configentry"
	"github.com/lictor/lictor/internal/model/envoyconfig"
)

// upstreamRoutes adds the routes of an upstream, or the TCP proxy configuration. Both are separate resources, so that
// the listener and open connections stay when clusters are replaced.
func (b *Part) upstreamRoutes(u *proxycfg.Upstream) error {
	if u.Protocol == proxycfg.TCP {
		return b.AddTCPProxy(ListenerName(u), b.upstreamTCP(u))
	}
	host := &route.VirtualHost{
		Name: upstreamStatName(b.Snapshot, u), Domains: []string{"*"}, Routes: b.ServiceRoutes(u), RetryPolicy: ConnectRetries(),
	}
	b.setRetryBuffers(host, u.Protocol)
	b.LimitRetryBuffers(host, u.Protocol)
	if b.Consumers != nil {
		host.TypedPerFilterConfig = map[string]*anypb.Any{FilterHTTPRBAC: b.Consumers}
	}
	if err := RetryFallbacks(host, *u); err != nil {
		return err
	}
	name := ListenerName(u)
	routes := &route.RouteConfiguration{Name: name, VirtualHosts: []*route.VirtualHost{host}}
	if b.Consumers != nil && u.Protocol == proxycfg.HTTP {
		routes.RequestHeadersToAdd = exportHeader(u) // applied after the headers of routes
	}
	b.RetryUnreached(routes, u)
	if err := b.HideGRPCStatus(routes, *u); err != nil {
		return err
	}
	return b.Add(Route, name, routes)
}

// chainRoutes returns the routes of a discovery chain.
func (b *Part) chainRoutes(u *proxycfg.Upstream) (out []*route.Route) {
	start := u.Chain.Nodes[u.Chain.StartNode]
	routes := start.Routes
	if start.Type != discoverychain.Router {
		routes = []discoverychain.Route{{Definition: &configentry.ServiceRoute{}, NextNode: u.Chain.StartNode}}
	}
	for i, r := range routes {
		one := b.route(u.Chain, r)
		if err := one.ValidateAll(); err != nil {
			b.errs = append(b.errs, fmt.Errorf("upstream %q: route %d is invalid and returns status 500: %w", u.DestinationName, i, err))
			one = ErrorRoute(one.Match)
		}
		out = append(out, GuardRewrite(one, r.Definition.Destination)...)
	}
	return out
}

// ErrorRoute returns status 500 in place of an invalid route, so that no other route receives the requests. Invalid
// parts of the match are removed.
func ErrorRoute(m *route.RouteMatch) *route.Route {
	return &route.Route{Match: ValidMatch(m), Action: ErrorResponse()}
}

// ValidMatch removes the conditions that Envoy would reject from m, which then matches more requests, and returns it.
func ValidMatch(m *route.RouteMatch) *route.RouteMatch {
	m.Headers = slices.DeleteFunc(m.Headers, func(h *route.HeaderMatcher) bool { return h.ValidateAll() != nil })
	m.QueryParameters = slices.DeleteFunc(m.QueryParameters, func(q *route.QueryParameterMatcher) bool { return q.ValidateAll() != nil })
	if m.ValidateAll() != nil {
		m.PathSpecifier = &route.RouteMatch_Prefix{Prefix: "/"}
	}
	return m
}

// ErrorResponse returns the action of a route that responds with status 500.
func ErrorResponse() *route.Route_DirectResponse {
	return &route.Route_DirectResponse{DirectResponse: &route.DirectResponseAction{Status: 500}}
}

func (b *Part) route(c *discoverychain.Chain, r discoverychain.Route) *route.Route {
	out := &route.Route{Match: &route.RouteMatch{PathSpecifier: &route.RouteMatch_Prefix{Prefix: "/"}}}
	if m := r.Definition.Match; m != nil && m.HTTP != nil {
		out.Match = RouteMatch(m.HTTP)
	}
	b.SetAction(out, b.NodeAction(c, c.Nodes[r.NextNode]), r.Definition.Destination)
	return out
}

// SetAction sets the action of a route, modified by the optional destination settings d.
func (b *Part) SetAction(out *route.Route, action *route.RouteAction, d *configentry.RouteDestination) {
	out.Action = &route.Route_Route{Route: action}
	if d == nil {
		return
	}
	rewritePrefix(action, out.Match, d.PrefixRewrite)
	if d.RequestTimeout > 0 {
		action.Timeout = durationpb.New(time.Duration(d.RequestTimeout))
	}
	if d.IdleTimeout > 0 {
		action.IdleTimeout = durationpb.New(time.Duration(d.IdleTimeout))
	}
	action.RetryPolicy = retryPolicy(d)
	out.RequestHeadersToAdd, out.RequestHeadersToRemove = b.HeaderOptions(d.RequestHeaders)
	out.ResponseHeadersToAdd, out.ResponseHeadersToRemove = b.HeaderOptions(d.ResponseHeaders)
}

// NodeAction returns the action for requests at a node of a discovery chain.
func (b *Part) NodeAction(c *discoverychain.Chain, n *discoverychain.Node) *route.RouteAction {
	if n.Resolver != nil {
		out := RouteTo(resolverCluster(c, n.Resolver))
		out.Timeout = durationpb.New(time.Duration(n.Resolver.RequestTimeout))
		out.HashPolicy = hashPolicies(n.LoadBalancer)
		return out
	}
	shares := &route.WeightedCluster{}
	out := &route.RouteAction{ClusterSpecifier: &route.RouteAction_WeightedClusters{WeightedClusters: shares}}
	total, longest := uint32(0), time.Duration(0)
	for _, s := range n.Splits {
		end := c.Nodes[s.NextNode].Resolver
		w := &route.WeightedCluster_ClusterWeight{Name: resolverCluster(c, end), Weight: wrapperspb.UInt32(uint32(math.Round(float64(s.Weight) * weightScale)))}
		w.RequestHeadersToAdd, w.RequestHeadersToRemove = b.HeaderOptions(s.Definition.RequestHeaders)
		w.ResponseHeadersToAdd, w.ResponseHeadersToRemove = b.HeaderOptions(s.Definition.ResponseHeaders)
		shares.Clusters, total = append(shares.Clusters, w), total+w.Weight.Value
		if len(out.HashPolicy) == 0 { // hash policies apply to the whole route
			out.HashPolicy = hashPolicies(c.Nodes[s.NextNode].LoadBalancer)
		}
		longest = MaxTimeout(longest, time.Duration(end.RequestTimeout), len(shares.Clusters) == 1)
	}
	if b.Version.Before(NewRouteFields) {
		//nolint:staticcheck // see NewRouteFields
		shares.TotalWeight = wrapperspb.UInt32(total)
	}
	out.Timeout = durationpb.New(longest)
	return out
}

// weightScale is the number of weight units in a percent. Shares of shares can be small.
const weightScale = 10000

// MaxTimeout returns the longer timeout, where 0 means none. For the first value, last is ignored.
func MaxTimeout(last, next time.Duration, first bool) time.Duration {
	if !first && (last == 0 || next == 0) {
		return 0
	}
	return max(last, next)
}

// RouteMatch matches requests with all attributes of m.
func RouteMatch(m *configentry.RouteHTTPMatch) *route.RouteMatch {
	out := &route.RouteMatch{PathSpecifier: &route.RouteMatch_Prefix{Prefix: "/"}}
	switch {
	case m.PathExact != "":
		out.PathSpecifier = &route.RouteMatch_Path{Path: m.PathExact}
	case m.PathPrefix != "":
		out.PathSpecifier = &route.RouteMatch_Prefix{Prefix: m.PathPrefix}
	case m.PathRegex != "":
		out.PathSpecifier = &route.RouteMatch_SafeRegex{SafeRegex: userRegex(discoverychain.CasePattern(m.PathRegex, m.CaseInsensitive))}
	}
	if m.CaseInsensitive && m.PathRegex == "" {
		out.CaseSensitive = wrapperspb.Bool(false)
	}
	for i := range m.Header {
		out.Headers = append(out.Headers, routeHeader(&m.Header[i]))
	}
	if len(m.Methods) > 0 {
		var names []string
		for _, name := range m.Methods {
			names = append(names, regexp.QuoteMeta(name))
		}
		out.Headers = append(out.Headers, &route.HeaderMatcher{Name: ":method", HeaderMatchSpecifier: &route.HeaderMatcher_StringMatch{
			StringMatch: RegexMatcher(strings.Join(names, "|")),
		}})
	}
	for i := range m.QueryParam {
		out.QueryParameters = append(out.QueryParameters, routeQuery(&m.QueryParam[i]))
	}
	return out
}

// routeHeader matches a header. With Invert, requests without the header match too.
func routeHeader(h *configentry.RouteHeader) *route.HeaderMatcher {
	text := &matcher.StringMatcher{}
	switch {
	case h.Exact != "":
		text.MatchPattern = &matcher.StringMatcher_Exact{Exact: h.Exact}
	case h.Prefix != "":
		text.MatchPattern = &matcher.StringMatcher_Prefix{Prefix: h.Prefix}
	case h.Suffix != "":
		text.MatchPattern = &matcher.StringMatcher_Suffix{Suffix: h.Suffix}
	case h.Regex != "":
		text.MatchPattern = &matcher.StringMatcher_SafeRegex{SafeRegex: userRegex(h.Regex)}
	default:
		return &route.HeaderMatcher{Name: h.Name, InvertMatch: h.Invert, HeaderMatchSpecifier: &route.HeaderMatcher_PresentMatch{PresentMatch: true}}
	}
	return &route.HeaderMatcher{
		Name: h.Name, InvertMatch: h.Invert, TreatMissingHeaderAsEmpty: h.Invert, HeaderMatchSpecifier: &route.HeaderMatcher_StringMatch{StringMatch: text},
	}
}

func routeQuery(q *configentry.RouteQueryParam) *route.QueryParameterMatcher {
	text := &matcher.StringMatcher{}
	switch {
	case q.Exact != "":
		text.MatchPattern = &matcher.StringMatcher_Exact{Exact: q.Exact}
	case q.Regex != "":
		text.MatchPattern = &matcher.StringMatcher_SafeRegex{SafeRegex: userRegex(q.Regex)}
	default:
		return &route.QueryParameterMatcher{Name: q.Name, QueryParameterMatchSpecifier: &route.QueryParameterMatcher_PresentMatch{PresentMatch: true}}
	}
	return &route.QueryParameterMatcher{Name: q.Name, QueryParameterMatchSpecifier: &route.QueryParameterMatcher_StringMatch{StringMatch: text}}
}

// retryPolicy returns the retry settings of a destination. It returns nil if retries are not configured: then the
// virtual host's policy applies.
func retryPolicy(d *configentry.RouteDestination) *route.RetryPolicy {
	on := slices.Clone(d.RetryOn)
	if len(d.RetryOnStatusCodes) > 0 {
		on = append(on, "retriable-status-codes")
	}
	if len(on) == 0 && !d.RetryOnConnectFailure {
		return nil
	}
	out := ConnectRetries()
	if d.NumRetries > 0 || len(on) > 0 {
		out.NumRetries = wrapperspb.UInt32(uint32(max(d.NumRetries, 1)))
	}
	out.RetryOn = strings.Join(append(on, out.RetryOn), ",")
	for _, code := range d.RetryOnStatusCodes {
		out.RetriableStatusCodes = append(out.RetriableStatusCodes, uint32(code))
	}
	return out
}

// HeaderOptions returns the header modifications in a fixed order.
func (b *Part) HeaderOptions(h *configentry.HeaderModifier) (add []*core.HeaderValueOption, remove []string) {
	if h == nil {
		return nil, nil
	}
	if b.common != nil && b.common.Kind == catalog.KindMeshGateway {
		h = withoutClientCert(h)
	}
	for _, appends := range []bool{false, true} {
		values, action := h.Set, core.HeaderValueOption_OVERWRITE_IF_EXISTS_OR_ADD
		if appends {
			values, action = h.Add, core.HeaderValueOption_APPEND_IF_EXISTS_OR_ADD
		}
		for _, name := range slices.Sorted(maps.Keys(values)) {
			one := &core.HeaderValueOption{
				Header:         &core.HeaderValue{Key: name, Value: envoyconfig.HeaderValue(values[name])},
				KeepEmptyValue: values[name] == "",
			}
			if b.Version.Before(NewRouteFields) {
				//nolint:staticcheck // see NewRouteFields
				one.Append = wrapperspb.Bool(appends)
			} else {
				one.AppendAction = action
			}
			add = append(add, one)
		}
	}
	return add, h.Remove
}

// withoutClientCert returns h without x-forwarded-client-cert: with this header, the routes of one service could change the
// callers of another.
func withoutClientCert(h *configentry.HeaderModifier) *configentry.HeaderModifier {
	is := func(name string) bool { return strings.EqualFold(name, headerClientCert) }
	out := &configentry.HeaderModifier{Add: maps.Clone(h.Add), Set: maps.Clone(h.Set), Remove: slices.DeleteFunc(slices.Clone(h.Remove), is)}
	for _, values := range []map[string]string{out.Add, out.Set} {
		maps.DeleteFunc(values, func(name, _ string) bool { return is(name) })
	}
	return out
}

// ServiceRoutes returns the routes of a virtual host for a single service.
func (b *Part) ServiceRoutes(u *proxycfg.Upstream) []*route.Route {
	if u.Chain != nil && u.Protocol != proxycfg.TCP {
		return b.chainRoutes(u)
	}
	return []*route.Route{{Match: RouteMatch(&configentry.RouteHTTPMatch{}), Action: &route.Route_Route{Route: RouteTo(b.DefaultCluster(u))}}}
}
