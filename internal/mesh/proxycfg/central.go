package proxycfg

import (
	"cmp"
	"maps"
	"reflect"
	"slices"
	"strings"

	"github.com/lictor/lictor/internal/model/configentry"
	"github.com/lictor/lictor/internal/model/envoyconfig"
	"github.com/lictor/lictor/internal/model/tenancy"
)

// Central has the merged settings from config entries for the proxies of one service. The proxy's registration
// overrides them.
type Central struct {
	Config           map[string]any // in the format of the proxy's Config (docs/mesh/proxies.md#keys-of-config); may be nil
	Mode             string
	TransparentProxy configentry.TransparentProxy
	MutualTLSMode    string
	MeshGateway      configentry.MeshGateway
	Expose           configentry.Expose
	AccessLogs       *configentry.AccessLogs
	EnvoyExtensions  []configentry.EnvoyExtension

	protocol  string // from proxy-defaults, the default for upstreams
	upstreams *configentry.UpstreamConfiguration
	scope     tenancy.Scope // scope of the service
}

// ResolveCentral merges proxy-defaults with the service-defaults of a service in s, which override them. Both may be nil.
func ResolveCentral(s tenancy.Scope, proxy *configentry.ProxyDefaults, service *configentry.ServiceDefaults) Central {
	c := Central{scope: s}
	if proxy != nil {
		c.Config = maps.Clone(envoyconfig.NormalizeKeys(proxy.Config))
		c.Mode, c.MutualTLSMode, c.MeshGateway = proxy.Mode, proxy.MutualTLSMode, proxy.MeshGateway
		c.TransparentProxy, c.Expose, c.AccessLogs = proxy.TransparentProxy, proxy.Expose, proxy.AccessLogs
		c.EnvoyExtensions = proxy.EnvoyExtensions
		c.protocol, _ = c.Config["protocol"].(string)
	}
	if service != nil {
		c.add(service)
	}
	if c.MutualTLSMode == configentry.Permissive {
		set(&c.Config, "mutual_tls_mode", c.MutualTLSMode)
	}
	return c
}

// add overrides c with the service-defaults.
func (c *Central) add(service *configentry.ServiceDefaults) {
	c.Mode = cmp.Or(service.Mode, c.Mode)
	c.MutualTLSMode = cmp.Or(service.MutualTLSMode, c.MutualTLSMode)
	c.MeshGateway = cmp.Or(service.MeshGateway, c.MeshGateway)
	c.TransparentProxy.OutboundListenerPort = cmp.Or(service.TransparentProxy.OutboundListenerPort, c.TransparentProxy.OutboundListenerPort)
	c.TransparentProxy.DialedDirectly = service.TransparentProxy.DialedDirectly || c.TransparentProxy.DialedDirectly
	c.Expose.Checks = service.Expose.Checks || c.Expose.Checks
	if len(service.Expose.Paths) > 0 {
		c.Expose.Paths = service.Expose.Paths
	}
	c.EnvoyExtensions = slices.Concat(c.EnvoyExtensions, service.EnvoyExtensions)
	c.AccessLogs = cmp.Or(service.AccessLogs, c.AccessLogs)
	c.upstreams = service.UpstreamConfig
	set(&c.Config, "protocol", service.Protocol)
	set(&c.Config, PortProtocolsKey, service.PortProtocols())
	set(&c.Config, "max_inbound_connections", service.MaxInboundConnections)
	set(&c.Config, "local_connect_timeout_ms", service.LocalConnectTimeoutMs)
	set(&c.Config, LocalSourceKey, service.LocalSource)
	set(&c.Config, "local_request_timeout_ms", service.LocalRequestTimeoutMs)
	set(&c.Config, "balance_inbound_connections", service.BalanceInboundConnections)
	if service.MaxRequestHeadersKB != nil {
		set(&c.Config, "max_request_headers_kb", *service.MaxRequestHeadersKB)
	}
	if service.RateLimits != nil {
		set(&c.Config, "rate_limits", RateLimitConfig(service.RateLimits))
	}
}

// RateLimitConfig converts l to the format of a proxy's Config.
func RateLimitConfig(l *configentry.RateLimits) map[string]any {
	rate := func(perSecond, burst int) map[string]any {
		return map[string]any{"requests_per_second": float64(perSecond), "requests_max_burst": float64(burst)}
	}
	all, routes := rate(l.InstanceLevel.RequestsPerSecond, l.InstanceLevel.RequestsMaxBurst), []any{}
	for _, r := range l.InstanceLevel.Routes {
		one := rate(r.RequestsPerSecond, r.RequestsMaxBurst)
		one["path_exact"], one["path_prefix"], one["path_regex"] = r.PathExact, r.PathPrefix, r.PathRegex
		routes = append(routes, one)
	}
	all["routes"] = routes
	return map[string]any{"instance_level": all}
}

// set sets a key unless the value is zero. Numbers become float64, as in decoded JSON.
func set[V int | string | map[string]any](config *map[string]any, key string, value V) {
	if reflect.ValueOf(value).IsZero() {
		return
	}
	if *config == nil {
		*config = map[string]any{}
	}
	(*config)[key] = value
	if n, ok := any(value).(int); ok {
		(*config)[key] = float64(n)
	}
}

// CentralUpstream is the merged settings from config entries for an upstream.
type CentralUpstream struct {
	Config      map[string]any          // in the format of the upstream's Config (docs/mesh/proxies.md#keys-of-config); may be nil
	MeshGateway configentry.MeshGateway // Mode "" uses the proxy's mode
}

// Upstream merges the settings for an upstream. In ascending precedence: the protocol from the upstream's own
// service-defaults (own, may be nil), the calling service's defaults for all upstreams, and its overrides for this
// upstream.
func (c Central) Upstream(to configentry.Service, own *configentry.ServiceDefaults) CentralUpstream {
	var u CentralUpstream
	set(&u.Config, "protocol", c.protocol)
	if own != nil {
		set(&u.Config, "protocol", own.Protocol)
	}
	for _, config := range c.UpstreamConfigs(to) {
		u.add(config)
	}
	return u
}

// UpstreamConfigs returns the calling service's defaults and overrides for an upstream, in ascending precedence.
func (c Central) UpstreamConfigs(to configentry.Service) (all []*configentry.UpstreamConfig) {
	if c.upstreams == nil {
		return nil
	}
	if c.upstreams.Defaults != nil {
		all = append(all, c.upstreams.Defaults)
	}
	for i := range c.upstreams.Overrides {
		if o := &c.upstreams.Overrides[i]; matchesUpstream(o, to, c.scope) {
			all = append(all, o)
		}
	}
	return all
}

// matchesUpstream reports whether an override applies to the upstream to. home is the scope of the calling service.
func matchesUpstream(u *configentry.UpstreamConfig, to configentry.Service, home tenancy.Scope) bool {
	if u.Peer != to.Peer || !strings.EqualFold(u.Name, to.Name) {
		return false
	}
	return u.Peer != "" || cmp.Or(strings.ToLower(u.Namespace), home.Namespace) == to.Namespace && cmp.Or(strings.ToLower(u.Partition), home.Partition) == to.Partition
}

func (u *CentralUpstream) add(c *configentry.UpstreamConfig) {
	u.MeshGateway = cmp.Or(c.MeshGateway, u.MeshGateway)
	set(&u.Config, "protocol", c.Protocol)
	set(&u.Config, "connect_timeout_ms", c.ConnectTimeoutMs)
	set(&u.Config, "envoy_listener_json", c.EnvoyListenerJSON)
	set(&u.Config, "envoy_cluster_json", c.EnvoyClusterJSON)
	set(&u.Config, "balance_outbound_connections", c.BalanceOutboundConnections)
	if l := c.Limits; l != nil {
		u.group("limits", map[string]*int{
			"max_connections": l.MaxConnections, "max_pending_requests": l.MaxPendingRequests, "max_concurrent_requests": l.MaxConcurrentRequests,
		})
		u.health(l.PassiveHealthCheck)
	}
	u.health(c.PassiveHealthCheck)
}

// LimitConfig converts l, which may be nil, to the format of an upstream's Config.
func LimitConfig(l *configentry.UpstreamLimits) map[string]any {
	u := &CentralUpstream{}
	u.add(&configentry.UpstreamConfig{Limits: l})
	return u.Config
}

// group sets a key to an object with all numbers that are not nil.
func (u *CentralUpstream) group(key string, numbers map[string]*int) map[string]any {
	out := map[string]any{}
	for name, n := range numbers {
		if n != nil {
			out[name] = float64(*n)
		}
	}
	if u.Config == nil {
		u.Config = map[string]any{}
	}
	u.Config[key] = out
	return out
}

func (u *CentralUpstream) health(c *configentry.PassiveHealthCheck) {
	if c == nil {
		return
	}
	out := u.group("passive_health_check", map[string]*int{
		"max_failures": &c.MaxFailures, "enforcing_consecutive_5xx": c.EnforcingConsecutive5xx,
		"enforcing_consecutive_gateway_failure": c.EnforcingConsecutiveGatewayFailure, "consecutive_5xx": c.Consecutive5xx,
		"consecutive_gateway_failure": c.ConsecutiveGatewayFailure, "max_ejection_percent": c.MaxEjectionPercent,
	})
	if c.Interval > 0 {
		out["interval"] = c.Interval.String()
	}
	if c.BaseEjectionTime != nil {
		out["base_ejection_time"] = c.BaseEjectionTime.String()
	}
}
