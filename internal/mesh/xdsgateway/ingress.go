package xdsgateway

import (
	"cmp"
	"errors"
	"fmt"
	"math"
	"net/netip"
	"path"
	"slices"
	"strconv"
	"time"

	core "github.com/envoyproxy/go-control-plane/envoy/config/core/v3"
	listener "github.com/envoyproxy/go-control-plane/envoy/config/listener/v3"
	route "github.com/envoyproxy/go-control-plane/envoy/config/route/v3"
	httprbac "github.com/envoyproxy/go-control-plane/envoy/extensions/filters/http/rbac/v3"
	router "github.com/envoyproxy/go-control-plane/envoy/extensions/filters/http/router/v3"
	inspector "github.com/envoyproxy/go-control-plane/envoy/extensions/filters/listener/tls_inspector/v3"
	tls "github.com/envoyproxy/go-control-plane/envoy/extensions/transport_sockets/tls/v3"
	"google.golang.org/protobuf/types/known/durationpb"
	"google.golang.org/protobuf/types/known/wrapperspb"

	"github.com/lictor/lictor/internal/mesh/discoverychain"
	ports "github.com/lictor/lictor/internal/mesh/gateway"
	"github.com/lictor/lictor/internal/mesh/pathrules"
	"github.com/lictor/lictor/internal/mesh/proxycfg"
	"github.com/lictor/lictor/internal/mesh/xds"
	"github.com/lictor/lictor/internal/model/tenancy"
)

// ingressGateway adds the listeners of an ingress or API gateway, and the clusters and routes of the services behind.
func (b builder) ingressGateway() {
	b.AddGatewayUpstreams()
	for i := range b.Ports {
		part := builder{b.NewPart()}
		if err := part.ingressListener(&b.Ports[i]); err != nil {
			b.Warn(fmt.Errorf("port %d: %w", b.Ports[i].Port, err))
			continue
		}
		b.AddPart(part.Part)
	}
}

// ingressListener adds the listener for a port of a gateway, with a filter chain per certificate.
func (b builder) ingressListener(p *ports.Port) error {
	address := cmp.Or(b.Config.BindAddress, b.Proxy.Address)
	if _, err := netip.ParseAddr(address); err != nil {
		address = "0.0.0.0" // a hostname or no address: listen at all addresses
	}
	l := &listener.Listener{
		Name: p.Protocol + ":" + address + ":" + strconv.Itoa(p.Port), Address: xds.SocketAddress(address, p.Port),
		TrafficDirection: core.TrafficDirection_INBOUND,
	}
	b.DetectDeadCallers(l)
	b.LimitBuffers(l, p.Protocol)
	byName := false
	for i := range p.FilterChains {
		w := &p.FilterChains[i]
		last, err := b.ingressFilter(p, w)
		if err != nil {
			return err
		}
		if last == nil {
			continue // no service is linked yet
		}
		c := &listener.FilterChain{Name: w.Name, Filters: []*listener.Filter{last}}
		if len(w.Names) > 0 {
			byName, c.FilterChainMatch = true, &listener.FilterChainMatch{ServerNames: w.Names}
		}
		if w.TLS != nil {
			c.TransportSocketConnectTimeout = b.HandshakeTimeout()
			if c.TransportSocket, err = b.ingressTLS(p, w.TLS); err != nil {
				return err
			}
		}
		l.FilterChains = append(l.FilterChains, c)
	}
	if len(l.FilterChains) == 0 {
		return nil
	}
	if byName {
		first, err := xds.Pack(&inspector.TlsInspector{})
		if err != nil {
			return err
		}
		l.ListenerFilters = []*listener.ListenerFilter{{Name: "envoy.filters.listener.tls_inspector", ConfigType: &listener.ListenerFilter_TypedConfig{TypedConfig: first}}}
	}
	b.LogUnmatched(l)
	return b.Add(xds.Listener, l.Name, l)
}

// ingressFilter returns the network filter of a filter chain, nil if there is no service for TCP connections.
func (b builder) ingressFilter(p *ports.Port, w *ports.FilterChain) (*listener.Filter, error) {
	stat, name := "ingress."+strconv.Itoa(p.Port), strconv.Itoa(p.Port)+"/"+w.Name
	if p.Protocol == proxycfg.TCP {
		u := b.findUpstream(w.Service)
		if u == nil {
			return nil, nil
		}
		to := b.TCPToUpstream(stat, u)
		f, err := b.TCPFilter(name, to)
		return f, errors.Join(err, b.AddTCPProxy(name, to))
	}
	if err := b.ingressRoutes(name, p.Protocol, w); err != nil {
		return nil, err
	}
	c := &xds.HTTPFilters{}
	b.AddJWTFilter(c)
	if err := errors.Join(b.AddJWTConfig(), b.AddJWKSClusters()); err != nil {
		return nil, err
	}
	c.Add(xds.FilterHTTPRBAC, &httprbac.RBAC{}) // allows all requests; routes with a required JWT override the rules
	b.AddGRPCFor(c, p.Protocol, false)
	b.AddRequestBuffer(c, p.Protocol)
	c.Add("envoy.filters.http.router", &router.Router{})
	m := xds.ConnectionManager(stat, name, name, nil, c.Filters)
	m.RouteSpecifier = b.RDSConfig(name)
	limitEdge(m)
	b.SetCloseTimeout(m, xds.SlowClientTimeout)
	b.trustHops(m)
	b.NormalizePaths(m)
	n := cmp.Or(w.MaxHeadersKB, b.Config.MaxRequestHeadersKB)
	if w.AtLeastDefaultKB {
		n = max(n, cmp.Or(b.Config.MaxRequestHeadersKB, xds.DefaultHeadersKB))
	}
	if n > 0 {
		m.MaxRequestHeadersKb = wrapperspb.UInt32(uint32(min(n, xds.MaxHeadersKB)))
	}
	if c.Err != nil {
		return nil, c.Err
	}
	return b.ManagerFilter(m)
}

// ingressTLS returns the TLS settings for clients outside the mesh, without client certificates.
func (b builder) ingressTLS(p *ports.Port, t *ports.TLS) (*core.TransportSocket, error) {
	common := &tls.CommonTlsContext{TlsParams: xds.TLSParams(&t.Bounds)}
	switch p.Protocol {
	case proxycfg.HTTP:
		common.AlpnProtocols = []string{"http/1.1"}
	case proxycfg.HTTP2, proxycfg.GRPC:
		common.AlpnProtocols = []string{"h2", "http/1.1"}
	}
	addCertificate := func(name string, c *tls.TlsCertificate) error {
		common.TlsCertificateSdsSecretConfigs = append(common.TlsCertificateSdsSecretConfigs, b.SecretConfig(name))
		return b.Add(xds.Secret, name, &tls.Secret{Name: name, Type: &tls.Secret_TlsCertificate{TlsCertificate: c}})
	}
	for _, c := range t.Inline {
		if err := addCertificate("certificate/"+c.Name, xds.StoredCertificate(c.InlineCertificate)); err != nil {
			return nil, err
		}
	}
	file := func(name string) *core.DataSource {
		return &core.DataSource{Specifier: &core.DataSource_Filename{Filename: name}}
	}
	for _, f := range t.Files {
		if err := addCertificate("certificate:"+f.Certificate, &tls.TlsCertificate{
			CertificateChain: file(f.Certificate), PrivateKey: file(f.PrivateKey), WatchedDirectory: &core.WatchedDirectory{Path: path.Dir(f.Certificate)},
		}); err != nil {
			return nil, err
		}
	}
	switch {
	case t.SDS != nil:
		common.TlsCertificateSdsSecretConfigs = []*tls.SdsSecretConfig{{Name: t.SDS.CertResource, SdsConfig: &core.ConfigSource{
			ResourceApiVersion: core.ApiVersion_V3,
			ConfigSourceSpecifier: &core.ConfigSource_ApiConfigSource{ApiConfigSource: &core.ApiConfigSource{
				ApiType: core.ApiConfigSource_GRPC, TransportApiVersion: core.ApiVersion_V3,
				GrpcServices: []*core.GrpcService{{TargetSpecifier: &core.GrpcService_EnvoyGrpc_{EnvoyGrpc: &core.GrpcService_EnvoyGrpc{ClusterName: t.SDS.ClusterName}}}},
			}},
		}}}
	case len(common.TlsCertificateSdsSecretConfigs) == 0:
		common.TlsCertificateSdsSecretConfigs = []*tls.SdsSecretConfig{b.SecretConfig(b.Qualified(xds.SecretLeaf))}
	}
	return xds.TransportSocket(&tls.DownstreamTlsContext{CommonTlsContext: common})
}

// findUpstream returns the upstream of a service, nil if there is none.
func (b builder) findUpstream(s *ports.WeightedService) *proxycfg.Upstream {
	for i := range b.Upstreams {
		if u := &b.Upstreams[i]; s != nil && u.Scope == s.Scope && tenancy.SameName(u.DestinationName, s.Name) {
			return u
		}
	}
	return nil
}

// ingressRoutes adds the routes of a filter chain as a separate resource, so that a change does not close connections.
func (b builder) ingressRoutes(name, protocol string, w *ports.FilterChain) error {
	out := &route.RouteConfiguration{Name: name, IgnorePortInHostMatching: true}
	for _, h := range w.Hosts {
		host := &route.VirtualHost{Name: h.Domains[0], Domains: withTrailingDots(w, h.Domains), RetryPolicy: xds.ConnectRetries()}
		host.RequestHeadersToAdd, host.RequestHeadersToRemove = b.HeaderOptions(h.RequestHeaders)
		host.ResponseHeadersToAdd, host.ResponseHeadersToRemove = b.HeaderOptions(h.ResponseHeaders)
		namesPaths := h.NamesPaths()
		if u := b.findUpstream(h.Service); u != nil {
			host.Routes = b.ServiceRoutes(u)
			namesPaths = u.Chain != nil && u.Chain.NamesPaths()
		}
		if w.Misdirected(&h) {
			host.Routes = []*route.Route{misdirectedRoute()}
		}
		guards := pathrules.RouteGuards(h.Routes)
		for i := range h.Routes {
			for _, m := range guards[i] {
				match := xds.ValidMatch(xds.RouteMatch(m.HTTP))
				host.Routes = append(host.Routes, xds.Reject(match, "the path is another spelling of one that needs a JWT"))
			}
			one := b.ingressRoute(&h.Routes[i])
			err := b.RequireJWT(one, h.Routes[i].JWT)
			if err == nil {
				err = one.ValidateAll()
			}
			if err != nil {
				b.Warn(fmt.Errorf("host %q: route %d is invalid and returns status 500: %w", host.Name, i, err))
				one = xds.ErrorRoute(one.Match)
			}
			for _, g := range h.SlashGuards(i) {
				host.Routes = append(host.Routes, slashGuardRoute(one.Match, g))
			}
			host.Routes = append(host.Routes, xds.GuardRewrite(one, h.Routes[i].Destination)...)
		}
		if namesPaths {
			b.RejectHiddenDotSegments(host)
		}
		if slices.ContainsFunc(host.Routes, xds.MatchesMethod) {
			xds.RejectLowerCaseMethods(host)
		}
		b.limitHost(host)
		b.LimitRetryBuffers(host, protocol)
		if err := xds.RetryFallbacks(host, b.Upstreams...); err != nil {
			return err
		}
		out.VirtualHosts = append(out.VirtualHosts, host)
	}
	b.RetryUnreached(out, nil)
	if err := b.HideGRPCStatus(out, b.Upstreams...); err != nil {
		return err
	}
	return b.Add(xds.Route, name, out)
}

// slashGuardRoute rejects the requests that match both m and g.
func slashGuardRoute(m *route.RouteMatch, g ports.SlashGuard) *route.Route {
	out, also := xds.RejectAfterPrefix(m, g.Rest, "the path needs a slash after the route's prefix"), xds.RouteMatch(g.Conditions)
	out.Match.Headers = slices.Concat(m.Headers, also.Headers)
	out.Match.QueryParameters = slices.Concat(m.QueryParameters, also.QueryParameters)
	return out
}

func (b builder) ingressRoute(r *ports.Route) *route.Route {
	out := &route.Route{Match: xds.RouteMatch(r.Match.HTTP)}
	if action := b.weightedClusters(r.Services); action != nil {
		b.SetAction(out, action, r.Destination)
	} else {
		out.Action = xds.ErrorResponse()
	}
	return out
}

// weightedClusters distributes requests over services by weight, with each service's own splitter and resolver. It
// returns nil if no service exists.
func (b builder) weightedClusters(all []ports.WeightedService) *route.RouteAction {
	const totalWeight = 10_000_000 // approximate sum of all weights
	total := 0
	for i := range all {
		total += all[i].Weight
	}
	weights := &route.WeightedCluster{}
	out := &route.RouteAction{ClusterSpecifier: &route.RouteAction_WeightedClusters{WeightedClusters: weights}}
	sum, longest := uint32(0), time.Duration(0)
	for i := range all {
		s, u := &all[i], b.findUpstream(&all[i])
		if u == nil {
			continue
		}
		action := b.defaultAction(u)
		longest = xds.MaxTimeout(longest, action.Timeout.AsDuration(), len(weights.Clusters) == 0)
		parts := action.GetWeightedClusters().GetClusters()
		if parts == nil {
			parts = []*route.WeightedCluster_ClusterWeight{{Name: action.GetCluster(), Weight: wrapperspb.UInt32(1)}}
		}
		partSum := uint32(0)
		for _, part := range parts {
			partSum += part.Weight.Value
		}
		add, remove := b.HeaderOptions(s.RequestHeaders)
		addToResponse, removeFromResponse := b.HeaderOptions(s.ResponseHeaders)
		for _, part := range parts {
			part.Weight = wrapperspb.UInt32(
				uint32(math.Round(totalWeight * float64(s.Weight) / float64(total) * float64(part.Weight.Value) / float64(partSum))),
			)
			part.RequestHeadersToAdd, part.RequestHeadersToRemove = slices.Concat(add, part.RequestHeadersToAdd), slices.Concat(remove, part.RequestHeadersToRemove)
			part.ResponseHeadersToAdd, part.ResponseHeadersToRemove = slices.Concat(part.ResponseHeadersToAdd, addToResponse), slices.Concat(part.ResponseHeadersToRemove, removeFromResponse)
			sum, weights.Clusters = sum+part.Weight.Value, append(weights.Clusters, part)
		}
		if len(out.HashPolicy) == 0 { // hash policies apply to the whole route
			out.HashPolicy = action.HashPolicy
		}
	}
	if len(weights.Clusters) == 0 {
		return nil
	}
	if b.Version.Before(xds.NewRouteFields) {
		//nolint:staticcheck // see xds.NewRouteFields
		weights.TotalWeight = wrapperspb.UInt32(sum)
	}
	out.Timeout = durationpb.New(longest)
	return out
}

// defaultAction returns the action for requests to a service after routing by a gateway.
func (b builder) defaultAction(u *proxycfg.Upstream) *route.RouteAction {
	if u.Chain == nil {
		return xds.RouteTo(b.DefaultCluster(u))
	}
	n := u.Chain.Nodes[u.Chain.StartNode]
	if n.Type == discoverychain.Router {
		n = u.Chain.Nodes[n.Routes[len(n.Routes)-1].NextNode]
	}
	return b.NodeAction(u.Chain, n)
}
