// Package proxysupport declares which proxy applies which setting. The declaration is an allow list: a field or key without a row
// counts as applied by no proxy, and is reported to whoever sets it.
package proxysupport

import (
	"slices"
	"strings"

	"github.com/lictor/lictor/internal/model/configentry"
)

// Needs is a set of conditions for a setting to have an effect. It is empty if every proxy applies the setting.
type Needs uint8

// The conditions.
const (
	Envoy Needs = 1 << iota
	BuiltIn
	HTTP        // the protocol is http, http2 or grpc
	Unsupported // no proxy meets it
)

// Side is who applies a setting.
type Side string

// The sides.
const (
	Caller Side = "caller"
	Callee Side = "callee"
	Both   Side = "both"
	Others Side = "others" // servers, gateways, or the sidecar container around the proxy
)

// Place is where a setting is written: the kind of a config entry, or one of the constants.
type Place string

// The places that several kinds share.
const (
	InProxy    Place = "proxy"    // service-defaults, proxy-defaults, and Proxy in a registration
	InUpstream Place = "upstream" // UpstreamConfig in service-defaults, and an upstream in a registration
)

// Registration stands for the registration of a proxy where the kind of an entry is expected.
const Registration configentry.Kind = "registration"

// Row declares settings with the same conditions.
type Row struct {
	// Paths are those of fields and Config keys, without indexes and names in maps. "Path=value" takes precedence over "Path". A path
	// includes the fields below it only if the row has Needs. A zero value counts as unset, unless it has a row.
	Paths []string
	Side  Side
	Needs Needs
	Note  string // what a user notices if the setting is ignored

	OnlyMattersForHTTP, OnlySavesCPU bool // see Setting

	Only   configentry.Kind // the setting is unsupported elsewhere in its place
	Anyway bool             // a proxy that does not read these values behaves that way without them
}

// The settings that have a finding of their own.
const (
	Routes     = "Routes"
	SlowStart  = "SlowStart"
	RateLimits = "RateLimits"
)

const (
	resolverTarget = "Service ServiceSubset Namespace Partition Datacenter Peer SamenessGroup"
	tlsSettings    = "TLSMinVersion TLSMaxVersion CipherSuites"
	gatewayKeys    = `connect_timeout_ms envoy_dns_discovery_type envoy_gateway_no_default_bind envoy_gateway_bind_tagged_addresses
		envoy_gateway_bind_addresses envoy_gateway_trusted_hops`
	normalization = "HTTP.Incoming.RequestNormalization."
)

// Table is the declaration. It is read-only.
var Table = map[Place][]Row{
	InProxy: {
		{Side: Both, Paths: fields("Protocol Ports.Name Ports.Protocol Config.protocol Config.port_protocols")},
		{Side: Both, Paths: fields("AccessLogs.Enabled Config.envoy_prometheus_bind_addr DestinationServiceName")},
		{Side: Caller, Paths: fields("Mode TransparentProxy.OutboundListenerPort")},
		{Side: Callee, Paths: fields(`MaxInboundConnections LocalConnectTimeoutMs LocalSource
			LocalServiceAddress LocalServicePort LocalServiceSocketPath LocalServicePorts.Name LocalServicePorts.Port`)},
		{Side: Callee, Paths: keys("bind_address bind_port local_source local_connect_timeout_ms handshake_timeout_ms max_inbound_connections")},

		{Side: Both, Needs: BuiltIn, Paths: keys("reuse_connections"), OnlySavesCPU: true},
		{Side: Callee, Needs: BuiltIn, Paths: keys("local_service_address")},
		{Side: Caller, Needs: BuiltIn, Paths: keys("rebalance_connections rebalance_connections=false"), OnlyMattersForHTTP: true},

		{Side: Callee, Needs: Envoy, Paths: fields("MutualTLSMode Config.mutual_tls_mode"), Note: "Plaintext calls are not accepted"},
		{Side: Callee, Needs: Envoy, Paths: fields("Expose.Paths BalanceInboundConnections")},
		{Side: Callee, Needs: Envoy, Paths: fields("Expose.Checks"), Only: Registration},
		{Side: Callee, Needs: Envoy, Paths: keys("balance_inbound_connections envoy_public_listener_json envoy_local_cluster_json")},
		{Side: Both, Needs: Envoy, Paths: under("AccessLogs.", "Type Path JSONFormat TextFormat DisableListenerLogs")},
		{Side: Both, Needs: Envoy, Paths: keys(`xds_fetch_timeout_ms envoy_stats_bind_addr envoy_stats_flush_interval envoy_stats_tags
			envoy_statsd_url envoy_dogstatsd_url envoy_stats_config_json envoy_extra_stats_sinks_json envoy_extra_static_clusters_json
			envoy_extra_static_listeners_json envoy_tracing_json envoy_bootstrap_json_tpl`)},

		{Side: Callee, Needs: Envoy | HTTP, Paths: fields(RateLimits + " LocalRequestTimeoutMs")},
		{Side: Callee, Needs: Envoy | HTTP, Paths: keys("rate_limits local_request_timeout_ms local_idle_timeout_ms")},
		{Side: Both, Needs: Envoy | HTTP, Paths: fields("MaxRequestHeadersKB")},
		{Side: Both, Needs: Envoy | HTTP, Paths: keys(`max_request_headers_kb max_response_headers_kb max_headers_count
			http_pool_idle_timeout_ms http_request_buffer_kb http_retry_buffer_kb http2_retry_buffer_kb http2_stream_window_kb
			http2_max_concurrent_streams otel_endpoint otel_sampling_percent envoy_listener_tracing_json`)},

		{Side: Both, Needs: Unsupported, Paths: fields("EnvoyExtensions")},
		{Anyway: true, Paths: fields("MutualTLSMode=strict Config.mutual_tls_mode=strict AccessLogs.Type=stdout AccessLogs.Type=stderr")},
		{Anyway: true, Paths: keys("rebalance_connections=true")},

		{Side: Others, Paths: fields(`DestinationServiceID LocalServicePorts.Default TransparentProxy.DialedDirectly MeshGateway.Mode ExternalSNI
			Destination.Addresses Destination.Port PrioritizeByLocality.Mode FailoverPolicy.Mode FailoverPolicy.Regions`)},
		{Side: Others, Paths: under("Names.", "Name Port Service ServicePort Namespace Partition CallerNamespace Fallback")},
		{Side: Others, Paths: keys("name_ports own_ports partial_names outside prefer_ipv6 cloudwatch_metrics request_paths")},
		{Side: Others, Only: configentry.KindProxyDefaults, Paths: keys("follow_deployments " + gatewayKeys)},
	},
	InUpstream: {
		{Side: Caller, Paths: fields("Protocol ConnectTimeoutMs Limits.MaxConnections")},
		{Side: Caller, Paths: keys("protocol connect_timeout_ms limits.max_connections")},
		{Side: Caller, Paths: under("LocalBind", "Address Port SocketPath SocketMode")},

		{Side: Caller, Needs: Envoy, Paths: fields(`PassiveHealthCheck Limits.PassiveHealthCheck Limits.MaxPendingRequests
			BalanceOutboundConnections EnvoyListenerJSON EnvoyClusterJSON`)},
		{Side: Caller, Needs: Envoy, Paths: keys(`passive_health_check limits.max_pending_requests
			balance_outbound_connections envoy_listener_json envoy_cluster_json`)},
		// Envoy gets this limit with tcp too, but only its HTTP connection pools enforce it.
		{Side: Caller, Needs: Envoy | HTTP, Paths: fields("Limits.MaxConcurrentRequests Config.limits.max_concurrent_requests")},

		{Side: Others, Paths: fields("Name Namespace Partition Peer Datacenter MeshGateway.Mode CentrallyConfigured")},
		{Side: Others, Paths: under("Destination", "Type Name Namespace Partition Peer Port")},
	},
	Place(configentry.KindServiceResolver): {
		{Side: Caller, Paths: fields("DefaultSubset")},
		{Side: Caller, Paths: under("Redirect.", resolverTarget)},
		{Side: Caller, Paths: under("Failover.", "Service ServiceSubset Namespace Datacenters SamenessGroup")},
		{Side: Caller, Paths: under("Failover.Targets.", resolverTarget)},

		{Side: Caller, Needs: Envoy, Paths: fields(SlowStart + " LoadBalancer.Policy LoadBalancer.LeastRequestConfig")},
		{Side: Caller, Needs: Envoy, Paths: fields("ConnectTimeout"), Note: "Both proxies apply ConnectTimeoutMs in the caller's UpstreamConfig"},

		{Side: Caller, Needs: Envoy | HTTP, Paths: fields("RequestTimeout")},
		// Envoy gets these policies with tcp too, but has nothing to hash, and chooses at random.
		{Side: Caller, Needs: Envoy | HTTP, Paths: under("LoadBalancer.", "Policy=ring_hash Policy=maglev RingHashConfig HashPolicies"),
			Note: "Sessions are not sticky"},

		{Anyway: true, Paths: fields("LoadBalancer.Policy=round_robin ConnectTimeout=10s")},
		{Side: Others, Paths: fields("Subsets.Filter Subsets.OnlyPassing PrioritizeByLocality.Mode")},
		{Side: Others, Paths: under("Failover.Policy.", "Mode Regions")},
	},
	Place(configentry.KindServiceSplitter): {
		{Side: Caller, Needs: HTTP, Paths: under("Splits.", "Weight Service ServiceSubset Namespace Partition")},
		{Side: Caller, Needs: Envoy | HTTP, Paths: under("Splits.", "RequestHeaders ResponseHeaders")},
	},
	Place(configentry.KindServiceRouter): {
		{Side: Caller, Needs: Envoy | HTTP, Paths: fields(Routes)},
	},
	Place(configentry.KindServiceIntentions): {
		{Side: Callee, Paths: slices.Concat(fields("Mode"), under("Sources.", "Name Namespace Partition Peer SamenessGroup Action"))},
		{Side: Callee, Needs: Envoy | HTTP, Paths: fields("JWT Sources.Permissions")},
		{Side: Others, Paths: under("Sources.", "Precedence Type Description LegacyID LegacyMeta LegacyCreated LegacyUpdated")},
	},
	Place(configentry.KindMesh): {
		{Side: Callee, Paths: under("TLS.Incoming.", tlsSettings)},
		{Side: Caller, Paths: under("TLS.Outgoing.", tlsSettings)},
		{Side: Caller, Paths: fields("TransparentProxy.MeshDestinationsOnly")},

		{Side: Callee, Needs: Envoy | HTTP, Paths: fields("ValidateClusters HTTP.SanitizeXForwardedClientCert")},
		{Side: Callee, Needs: Envoy | HTTP, Paths: under(normalization, `MergeSlashes PathWithEscapedSlashesAction
			HeadersWithUnderscoresAction`)},

		{Anyway: true, Paths: under(normalization, `InsecureDisablePathNormalization HeadersWithUnderscoresAction=ALLOW
			PathWithEscapedSlashesAction=IMPLEMENTATION_SPECIFIC_DEFAULT PathWithEscapedSlashesAction=KEEP_UNCHANGED`)},
		{Side: Others, Paths: fields("AllowEnablingPermissiveMutualTLS Peering.PeerThroughMeshGateways")},
	},
}

// envoyGatewaySettings need Envoy in a mesh gateway, beyond those that need it in a sidecar.
var envoyGatewaySettings = append(keys(gatewayKeys), "AccessLogs.Enabled")

const configPrefix = "Config."

func fields(names string) []string { return strings.Fields(names) }

func keys(names string) []string { return under(configPrefix, names) }

func under(prefix, names string) (paths []string) {
	for name := range strings.FieldsSeq(names) {
		paths = append(paths, prefix+name)
	}
	return paths
}
