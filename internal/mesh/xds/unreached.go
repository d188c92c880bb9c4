package xds

import (
	"cmp"
	"slices"
	"strings"

	accesslog "github.com/envoyproxy/go-control-plane/envoy/config/accesslog/v3"
	cluster "github.com/envoyproxy/go-control-plane/envoy/config/cluster/v3"
	predicate "github.com/envoyproxy/go-control-plane/envoy/config/common/matcher/v3"
	core "github.com/envoyproxy/go-control-plane/envoy/config/core/v3"
	route "github.com/envoyproxy/go-control-plane/envoy/config/route/v3"
	manager "github.com/envoyproxy/go-control-plane/envoy/extensions/filters/network/http_connection_manager/v3"
	upstreams "github.com/envoyproxy/go-control-plane/envoy/extensions/upstreams/http/v3"
	matcher "github.com/envoyproxy/go-control-plane/envoy/type/matcher/v3"

	"github.com/lictor/lictor/internal/mesh/proxycfg"
	"github.com/lictor/lictor/internal/model/ca"
	"github.com/lictor/lictor/internal/model/catalog"
)

// headerUnreached marks the response of a proxy that could not connect to its application, so that the caller can retry the
// request whatever its method. The value is the URIs of caller and callee. Envoy removes the header from all responses that it
// forwards, but an application with the built-in proxy can receive it and pass it on: its own callers then find other names in it.
const headerUnreached = "x-lictor-unreached"

// markUnreached makes a public listener set headerUnreached.
func (b *Part) markUnreached(m *manager.HttpConnectionManager) {
	m.LocalReplyConfig = &manager.LocalReplyConfig{Mappers: []*manager.ResponseMapper{{
		Filter: &accesslog.AccessLogFilter{FilterSpecifier: &accesslog.AccessLogFilter_ResponseFlagFilter{
			ResponseFlagFilter: &accesslog.ResponseFlagFilter{Flags: []string{"UF", "UH"}}, // connection failure, no healthy upstream
		}},
		HeadersToAdd: []*core.HeaderValueOption{{
			Header: &core.HeaderValue{Key: headerUnreached, Value: "%DOWNSTREAM_PEER_URI_SAN% %DOWNSTREAM_LOCAL_URI_SAN%"},
		}},
	}}}
}

// callerURI returns the URI in the certificate with which a sidecar, an ingress gateway or an API gateway calls upstreams.
func (b *Part) callerURI() string {
	name := cmp.Or(b.common.Proxy.DestinationServiceName, b.common.Service)
	return ca.ServiceID{TrustDomain: b.TrustDomain, Datacenter: b.Datacenter, Scope: b.common.Scope, Service: name}.URI().String()
}

// unreached matches headerUnreached with the proxy's own URI, and with the URI of the callee unless that is empty.
func (b *Part) unreached(callee string) *route.HeaderMatcher {
	own := b.callerURI() + " "
	name := &matcher.StringMatcher{IgnoreCase: true, MatchPattern: &matcher.StringMatcher_Suffix{Suffix: own + callee}}
	if callee == "" {
		name.MatchPattern = &matcher.StringMatcher_Contains{Contains: own}
	}
	if b.common.Kind == catalog.KindMeshGateway {
		name.MatchPattern = &matcher.StringMatcher_Contains{Contains: "/gateway/mesh/"}
	}
	return &route.HeaderMatcher{Name: headerUnreached, HeaderMatchSpecifier: &route.HeaderMatcher_StringMatch{StringMatch: name}}
}

// RetryUnreached makes all retry policies of the routes to upstreams retry requests that have reached no application. u is the
// upstream of a sidecar, since a chain of calls can pass its service again. For the routes of a gateway it is nil.
func (b *Part) RetryUnreached(routes *route.RouteConfiguration, u *proxycfg.Upstream) {
	routes.ResponseHeadersToRemove = append(routes.ResponseHeadersToRemove, headerUnreached)
	callees := []string{""}
	if u != nil && b.common.Kind != catalog.KindMeshGateway {
		callees = nil
		for _, d := range b.targetDestinations(u) {
			if strings.EqualFold(d.identity, b.callerURI()) {
				return // the callee's own calls get the same mark, and it may relay that
			}
			callees = append(callees, d.identity)
		}
		slices.Sort(callees)
	}
	var mark []*route.HeaderMatcher
	for _, callee := range slices.Compact(callees) {
		mark = append(mark, b.unreached(callee))
	}
	called := b.Upstreams
	if u != nil {
		called = []proxycfg.Upstream{*u}
	}
	numbered := numbersAttempts(called...) && !b.Version.Before(errorMatcher)
	for _, host := range routes.VirtualHosts {
		host.IncludeRequestAttemptCount = numbered
		for _, p := range retryPolicies(host) {
			retryOnHeaders(p, mark...)
		}
	}
}

// retryOnHeaders makes a policy also retry responses with one of some headers.
func retryOnHeaders(p *route.RetryPolicy, headers ...*route.HeaderMatcher) {
	if len(p.RetriableHeaders) == 0 {
		p.RetryOn += ",retriable-headers"
	}
	p.RetriableHeaders = append(p.RetriableHeaders, headers...)
}

// countUnreached makes the default outlier detection of a cluster count marked responses like failed connections, so that
// calls fail over.
func (b *Part) countUnreached(c *cluster.Cluster) error {
	o := c.OutlierDetection
	if !forwardsRequests(c) || b.Version.Before(errorMatcher) {
		return nil
	}
	o.Consecutive_5Xx, o.EnforcingConsecutive_5Xx = o.ConsecutiveLocalOriginFailure, nil
	return b.matchUnreached(c)
}

// matchUnreached makes marked responses the only ones that outlier detection counts as errors. Envoy reads this from the
// cluster of a route, which can be an aggregate cluster.
func (b *Part) matchUnreached(c *cluster.Cluster) error {
	filters, err := grpcStatusFilters()
	if err != nil {
		return err
	}
	return editHTTPOptions(c, func(o *upstreams.HttpProtocolOptions) {
		if o.GetExplicitHttpConfig().GetHttp2ProtocolOptions() != nil {
			o.HttpFilters = filters
		}
		o.OutlierDetection = &upstreams.HttpProtocolOptions_OutlierDetection{ErrorMatcher: &predicate.MatchPredicate{
			Rule: &predicate.MatchPredicate_HttpResponseHeadersMatch{
				HttpResponseHeadersMatch: &predicate.HttpHeadersMatch{Headers: []*route.HeaderMatcher{b.unreached("")}},
			},
		}}
	})
}
