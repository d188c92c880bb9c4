package xds

import (
	"errors"

	core "github.com/envoyproxy/go-control-plane/envoy/config/core/v3"
	rbac "github.com/envoyproxy/go-control-plane/envoy/config/rbac/v3"
	route "github.com/envoyproxy/go-control-plane/envoy/config/route/v3"
	bridge "github.com/envoyproxy/go-control-plane/envoy/extensions/filters/http/grpc_http1_bridge/v3"
	grpcstats "github.com/envoyproxy/go-control-plane/envoy/extensions/filters/http/grpc_stats/v3"
	jwt "github.com/envoyproxy/go-control-plane/envoy/extensions/filters/http/jwt_authn/v3"
	ratelimit "github.com/envoyproxy/go-control-plane/envoy/extensions/filters/http/local_ratelimit/v3"
	httprbac "github.com/envoyproxy/go-control-plane/envoy/extensions/filters/http/rbac/v3"
	router "github.com/envoyproxy/go-control-plane/envoy/extensions/filters/http/router/v3"
	manager "github.com/envoyproxy/go-control-plane/envoy/extensions/filters/network/http_connection_manager/v3"
	"google.golang.org/protobuf/types/known/anypb"
	"google.golang.org/protobuf/types/known/durationpb"
	"google.golang.org/protobuf/types/known/wrapperspb"

	"github.com/lictor/lictor/internal/mesh/intention"
	"github.com/lictor/lictor/internal/mesh/proxycfg"
	"github.com/lictor/lictor/internal/mesh/xdstransport"
	"github.com/lictor/lictor/internal/model/envoyconfig"
)

const (
	FilterHTTPRBAC   = "envoy.filters.http.rbac"
	MaxHeadersKB     = envoyconfig.MaxHeadersKB
	DefaultHeadersKB = 60 // Envoy's default
)

// publicManager returns the HTTP connection manager for callers. Paths are normalized before intentions are checked,
// and forwarded in the normalized form.
func (b *Part) publicManager() (*manager.HttpConnectionManager, error) {
	filters, err := b.publicFilters()
	if err != nil {
		return nil, err
	}
	name := b.Qualified(publicListener)
	m := ConnectionManager(b.publicStat(), name, name, nil, filters)
	m.RouteSpecifier = b.RDSConfig(name)
	m.ForwardClientCertDetails = manager.HttpConnectionManager_APPEND_FORWARD
	m.SetCurrentClientCertDetails = &manager.HttpConnectionManager_SetCurrentClientCertDetails{
		Subject: wrapperspb.Bool(true), Cert: true, Dns: true, Uri: true, // without the chain, since its length grows with CA rotations
	}
	if b.Mesh != nil && b.Mesh.HTTP != nil && b.Mesh.HTTP.SanitizeXForwardedClientCert {
		m.ForwardClientCertDetails = manager.HttpConnectionManager_SANITIZE_SET
	}
	b.NormalizePaths(m)
	b.markUnreached(m)
	b.trustHTTP2Clients(m, xdstransport.MeshWindow)
	b.WaitForSlowProxies(m)
	if n := b.Config.MaxRequestHeadersKB; n > 0 {
		m.MaxRequestHeadersKb = wrapperspb.UInt32(uint32(min(n, MaxHeadersKB)))
	}
	return m, errors.Join(b.addAuditCounters(m), b.addFailureLog(m))
}

// publicRoutes adds the routes with the intentions for requests, and the TCP proxy configuration. Both are separate
// resources, so that a change does not close connections.
func (b *Part) publicRoutes(local string) error {
	if b.protocol() == proxycfg.TCP {
		p, err := b.publicTCP()
		if err := errors.Join(err, b.AddTCPProxy(b.Qualified(publicListener), p)); err != nil {
			return err
		}
	}
	action := RouteTo(local)
	if ms := b.Config.LocalRequestTimeoutMs; ms != nil && *ms > 0 {
		action.Timeout = durationpb.New(milliseconds(*ms, 0))
	}
	if ms := b.Config.LocalIdleTimeoutMs; ms != nil && *ms > 0 {
		action.IdleTimeout = durationpb.New(milliseconds(*ms, 0))
	}
	if b.linked != nil && !b.linked.TLS.DisableAutoHostRewrite && hasHostname(b.linked.Endpoints) {
		action.HostRewriteSpecifier = &route.RouteAction_AutoHostRewrite{AutoHostRewrite: wrapperspb.Bool(true)}
	}
	name := b.Qualified(publicListener)
	routes := ConnectionManager(name, name, name, action, nil).GetRouteConfig()
	routes.ResponseHeadersToRemove = []string{headerUnreached} // only the proxy may set it
	if b.linked != nil {
		routes.VirtualHosts[0].RetryPolicy = ConnectRetries()
		if err := RetryFallbacks(routes.VirtualHosts[0], b.linked.Upstream); err != nil {
			return err
		}
	} else if usesHTTP2(b.protocol()) {
		routes.VirtualHosts[0].RetryPolicy = xdstransport.RetryRefusedStreams()
	}
	decision, err := Pack(&httprbac.RBACPerRoute{Rbac: b.requestRules()})
	if err != nil {
		return err
	}
	routes.VirtualHosts[0].TypedPerFilterConfig = map[string]*anypb.Any{FilterHTTPRBAC: decision}
	if len(b.JWTProviders) > 0 {
		needed, err := Pack(&jwt.PerRouteConfig{
			RequirementSpecifier: &jwt.PerRouteConfig_RequirementName{RequirementName: b.jwtRequirementName()},
		})
		if err != nil {
			return err
		}
		routes.VirtualHosts[0].TypedPerFilterConfig[b.Qualified(filterJWT)] = needed
		if err := b.AddJWKSClusters(); err != nil {
			return err
		}
	}
	if err := b.AddJWTConfig(); err != nil {
		return err
	}
	if b.Mesh != nil && b.Mesh.ValidateClusters {
		routes.ValidateClusters = wrapperspb.Bool(true)
	}
	if err := b.addRateLimits(routes.VirtualHosts[0]); err != nil {
		return err
	}
	if err := b.addUpgradeRoutes(routes.VirtualHosts[0], local); err != nil {
		return err
	}
	b.LimitRetryBuffers(routes.VirtualHosts[0], b.protocol())
	b.routeFirstAttempts(routes.VirtualHosts[0], local)
	if intention.NamePaths(b.Intentions) && !b.Audit {
		b.RejectHiddenDotSegments(routes.VirtualHosts[0])
	}
	if intention.NameMethods(b.Intentions) {
		RejectLowerCaseMethods(routes.VirtualHosts[0])
	}
	if b.linked != nil {
		if err := b.HideGRPCStatus(routes, b.linked.Upstream); err != nil {
			return err
		}
	}
	b.nameAuditRoutes(routes.VirtualHosts[0])
	return b.Add(Route, routes.Name, routes)
}

// requestRules returns the RBAC configuration for requests. In audit mode the intentions are shadow rules, whose result Envoy
// only counts and passes to access logs; exact denials hold, and requests of clusters that may not call are still denied.
func (b *Part) requestRules() *httprbac.RBAC {
	if !b.Audit {
		return &httprbac.RBAC{Rules: b.rules()}
	}
	open, s := *b, *b.Snapshot
	open.Snapshot, s.Rules = &s, b.InForce()
	return &httprbac.RBAC{Rules: open.rules(), ShadowRules: b.rules()}
}

// NormalizePaths sets the path normalization of the mesh config entry, so that gateway routes and intentions match the same
// path.
func (b *Part) NormalizePaths(m *manager.HttpConnectionManager) {
	n := b.Mesh.Normalization()
	m.NormalizePath = wrapperspb.Bool(!n.InsecureDisablePathNormalization)
	m.MergeSlashes = n.MergeSlashes
	m.PathWithEscapedSlashesAction = manager.HttpConnectionManager_PathWithEscapedSlashesAction(
		manager.HttpConnectionManager_PathWithEscapedSlashesAction_value[n.PathWithEscapedSlashesAction])
	if n.HeadersWithUnderscoresAction != "" {
		m.CommonHttpProtocolOptions = &core.HttpProtocolOptions{
			HeadersWithUnderscoresAction: core.HttpProtocolOptions_HeadersWithUnderscoresAction(
				core.HttpProtocolOptions_HeadersWithUnderscoresAction_value[n.HeadersWithUnderscoresAction]),
		}
	}
}

// upstreamManager returns the HTTP connection manager for requests of the local service to an upstream.
func (b *Part) upstreamManager(u *proxycfg.Upstream) (*manager.HttpConnectionManager, error) {
	c := &HTTPFilters{}
	b.AddGRPCFor(c, u.Protocol, true)
	b.AddRequestBuffer(c, u.Protocol)
	c.Add("envoy.filters.http.router", &router.Router{})
	m := ConnectionManager(listenerStatName(b.Snapshot, u), "", "", nil, c.Filters)
	m.RouteSpecifier = b.RDSConfig(ListenerName(u))
	b.RaiseHeaderLimit(m, u.MaxHeadersKB)
	b.trustHTTP2Clients(m, xdstransport.LocalWindow)
	if u.Protocol == proxycfg.HTTP {
		b.SetCloseTimeout(m, 0) // the local application may pause for any time
	} else {
		b.SetCloseTimeout(m, SlowClientTimeout)
	}
	if u.Withdrawn { // the changed listener drains its connections, so clients with a pool leave the mesh too
		m.CommonHttpProtocolOptions = &core.HttpProtocolOptions{MaxRequestsPerConnection: wrapperspb.UInt32(1)}
	}
	return m, c.Err
}

// RaiseHeaderLimit makes a manager accept request headers as large as the proxy's setting or the destination's, in KiB.
// A limit below the default is left to the public listener that it is meant for.
func (b *Part) RaiseHeaderLimit(m *manager.HttpConnectionManager, destinationKB int) {
	if n := max(b.Config.MaxRequestHeadersKB, destinationKB); n > DefaultHeadersKB {
		m.MaxRequestHeadersKb = wrapperspb.UInt32(uint32(min(n, MaxHeadersKB)))
	}
}

// RDSConfig loads routes over RDS, so that a change does not replace the listener and close connections.
func (b *Part) RDSConfig(name string) *manager.HttpConnectionManager_Rds {
	return &manager.HttpConnectionManager_Rds{Rds: &manager.Rds{ConfigSource: b.adsSource(), RouteConfigName: name}}
}

// RouteTo returns the action for a cluster, without Envoy's default timeout of 15 s.
func RouteTo(cluster string) *route.RouteAction {
	return &route.RouteAction{ClusterSpecifier: &route.RouteAction_Cluster{Cluster: cluster}, Timeout: &durationpb.Duration{}}
}

// ConnectionManager returns an HTTP connection manager with a single route.
func ConnectionManager(stat, name, host string, action *route.RouteAction, filters []*manager.HttpFilter) *manager.HttpConnectionManager {
	return &manager.HttpConnectionManager{
		StatPrefix:  stat,
		HttpFilters: filters,
		RouteSpecifier: &manager.HttpConnectionManager_RouteConfig{RouteConfig: &route.RouteConfiguration{
			Name: name,
			VirtualHosts: []*route.VirtualHost{{
				Name: host, Domains: []string{"*"},
				Routes: []*route.Route{{
					Match:  &route.RouteMatch{PathSpecifier: &route.RouteMatch_Prefix{Prefix: "/"}},
					Action: &route.Route_Route{Route: action},
				}},
			}},
		}},
		StreamIdleTimeout: &durationpb.Duration{}, // no timeout; Envoy's default is 5 minutes
		UpgradeConfigs:    []*manager.HttpConnectionManager_UpgradeConfig{{UpgradeType: "websocket"}},
	}
}

// publicFilters returns the HTTP filters of the public listener. The filters that can deny a request come first.
func (b *Part) publicFilters() ([]*manager.HttpFilter, error) {
	c := &HTTPFilters{}
	b.AddJWTFilter(c)
	c.Add(FilterHTTPRBAC, &httprbac.RBAC{Rules: &rbac.RBAC{}})         // denies all requests; routes override the rules
	c.Add(filterRate, &ratelimit.LocalRateLimit{StatPrefix: statRate}) // no limit; routes override the settings
	if !b.Version.Before(filterDiscovery) {
		for _, f := range c.Filters { // the others have no effect without settings in a route, which also enable them
			f.Disabled = f.Name != FilterHTTPRBAC
		}
	}
	b.AddGRPCFor(c, b.protocol(), false)
	b.addCallerFilter(c)
	b.AddRequestBuffer(c, b.protocol())
	c.Add("envoy.filters.http.router", &router.Router{})
	return c.Filters, c.Err
}

// HTTPFilters collects filters. err is the first error.
type HTTPFilters struct {
	Filters []*manager.HttpFilter
	Err     error
}

// Add appends a filter. The first error is kept in Err.
func (c *HTTPFilters) Add(name string, m message) {
	body, err := Pack(m)
	if c.Err == nil {
		c.Err = err
	}
	c.Filters = append(c.Filters, &manager.HttpFilter{Name: name, ConfigType: &manager.HttpFilter_TypedConfig{TypedConfig: body}})
}

// AddGRPC adds the filters for gRPC. Statistics per method are only for trusted clients: Envoy keeps a counter for
// every method name in a request.
func (c *HTTPFilters) AddGRPC(methods bool) {
	c.Add("envoy.filters.http.grpc_http1_bridge", &bridge.Config{})
	c.addGRPCStats(methods)
}

// AddGRPCFor is AddGRPC for a protocol. HTTP/2 can carry gRPC, whose errors would otherwise count as status 200.
func (b *Part) AddGRPCFor(c *HTTPFilters, protocol string, methods bool) {
	if protocol == proxycfg.GRPC {
		c.AddGRPC(methods)
	} else if protocol == proxycfg.HTTP2 {
		c.addGRPCStats(false)
	}
}

func (c *HTTPFilters) addGRPCStats(methods bool) {
	c.Add("envoy.filters.http.grpc_stats", &grpcstats.FilterConfig{
		PerMethodStatSpecifier: &grpcstats.FilterConfig_StatsForAllMethods{StatsForAllMethods: wrapperspb.Bool(methods)},
	})
}
