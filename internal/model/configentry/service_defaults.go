package configentry

import (
	"fmt"
	"math"
	"net/netip"
	"strings"
)

// ServiceDefaults configures all instances of a service, and the proxies that call it. `Name` is the name of the service, not a
// wildcard. Its fields override those of `proxy-defaults`.
type ServiceDefaults struct {
	// `tcp`, `http`, `http2` or `grpc`. Routers, splitters and intentions with `Permissions` need one of the last three. Default:
	// `protocol` in the `Config` of `proxy-defaults`, else `tcp`. Any other value counts as `tcp`, with a warning.
	Protocol string `json:",omitempty"`
	// `direct` (default), or `transparent` if iptables redirects the service's traffic to its proxy.
	Mode string `json:",omitempty"`
	// Settings of transparent proxies.
	TransparentProxy TransparentProxy
	// `strict` (default), or `permissive` to also accept plaintext connections, which bypass intentions. `permissive` needs
	// `AllowEnablingPermissiveMutualTLS` in the `mesh` entry.
	MutualTLSMode string `json:",omitempty"`
	// How the service is reached from another partition.
	MeshGateway MeshGateway
	// HTTP paths that are reachable without mutual TLS. Envoy only.
	Expose Expose
	// The TLS server name that callers use for a service outside the mesh. It must be unique, and calls use no mesh gateway.
	ExternalSNI string `json:",omitempty"`
	// Settings for the calls that this service makes.
	UpstreamConfig *UpstreamConfiguration `json:",omitempty"`
	// The address of a service outside the mesh, for a terminating gateway. Instances in the catalog take its place.
	Destination *Destination `json:",omitempty"`
	// Maximum open connections to each instance. Default: no limit.
	MaxInboundConnections int `json:",omitempty"`
	// Timeout for connecting to the local application, in milliseconds. Default: 120000.
	LocalConnectTimeoutMs int `json:",omitempty"`
	// Timeout for a request to the local application, in milliseconds. Default: none.
	LocalRequestTimeoutMs int `json:",omitempty"`
	// `exact_balance` spreads inbound connections evenly over Envoy's threads.
	BalanceInboundConnections string `json:",omitempty"`
	// Maximum size of request headers at the service's proxy and its callers' proxies: 1 to 8192 KiB. Default: 60.
	MaxRequestHeadersKB *int `json:",omitempty"`
	// Rate limits for HTTP requests; excess requests get status 429. No effect with `tcp`.
	RateLimits *RateLimits `json:",omitempty"`
	// Not supported. A write that adds one that can deny calls, such as `builtin/ext-authz`, is refused. Others are stored with a
	// warning, and not applied.
	EnvoyExtensions []EnvoyExtension `json:",omitempty"`
	// Whether callers prefer instances in their own zone. The `service-resolver` overrides it. A write without the field keeps it,
	// and `""` clears it.
	PrioritizeByLocality *PrioritizeByLocality `json:",omitempty"`
	// The protocols of named ports. Ports that are not listed use `Protocol`. A write without the field keeps it, and an
	// empty value clears it.
	Ports []PortDefaults `json:",omitempty" codec:",omitempty"`
	// Access logs of the service's proxies. Replaces the whole block of `proxy-defaults`. A write without the field keeps it, and `""`
	// clears it.
	AccessLogs *AccessLogs `json:",omitempty" codec:",omitempty"`
	// The client address that the application sees for calls through the mesh: `instance` for the instance's own address, which is the
	// default in tasks of the kind `sidecar`, or `loopback` for 127.0.0.1, which is the default elsewhere. A write without the field
	// keeps it, and `""` clears it.
	LocalSource string `json:",omitempty" codec:",omitempty"`
}

// The values of LocalSource.
const (
	SourceInstance = "instance" // a proxy connects to its application from the address of the instance
	SourceLoopback = "loopback" // the kernel chooses, so an application at 127.0.0.1 sees that address
)

// UpstreamConfiguration configures the upstreams of a service: defaults, and overrides for some upstreams.
type UpstreamConfiguration struct {
	// Settings for single upstreams. They override `Defaults`.
	Overrides []UpstreamConfig `json:",omitempty"`
	// Settings for all upstreams. `Name`, `Namespace`, `Partition` and `Peer` must be empty.
	Defaults *UpstreamConfig `json:",omitempty"`
}

// Destination has the addresses of a service outside the mesh.
type Destination struct {
	// Host names or IP addresses. Required.
	Addresses []string `json:",omitempty"`
	// The port, 1 to 65535. Required.
	Port int `json:",omitempty"`
}

// RateLimits limit the requests to a service.
type RateLimits struct {
	// Limits that each instance applies separately.
	InstanceLevel InstanceRateLimits
}

// InstanceRateLimits apply to each instance.
type InstanceRateLimits struct {
	// Average rate. Default: no limit.
	RequestsPerSecond int
	// Maximum burst. Default: `RequestsPerSecond`.
	RequestsMaxBurst int
	// Limits by path. The first match replaces the limit above.
	Routes []RouteRateLimits
}

// RouteRateLimits apply to the requests with a path.
type RouteRateLimits struct {
	// Matches exactly this path.
	PathExact string
	// Matches paths with this prefix.
	PathPrefix string
	// Matches paths by an RE2 regular expression.
	PathRegex string
	// Average rate of matching requests.
	RequestsPerSecond int
	// Maximum burst. Default: `RequestsPerSecond`.
	RequestsMaxBurst int
}

func (d *ServiceDefaults) normalize(*Entry) {
	d.Protocol = protocolName(d.Protocol)
	d.normalizePorts()
	if d.UpstreamConfig != nil {
		for i := range d.UpstreamConfig.Overrides {
			u := &d.UpstreamConfig.Overrides[i]
			u.Protocol = protocolName(u.Protocol)
		}
		if u := d.UpstreamConfig.Defaults; u != nil {
			u.Protocol = protocolName(u.Protocol)
		}
	}
}

func (d *ServiceDefaults) check(e *Entry, wrong *problems) {
	switch e.Name {
	case "":
		wrong.add("Name is required")
	case "*":
		wrong.add("service-defaults name must be the name of a service, and not a wildcard")
	}
	checkModes(d.Mode, d.MutualTLSMode, d.MeshGateway, wrong)
	d.TransparentProxy.check(wrong)
	d.Expose.check(wrong)
	d.checkUpstreams(wrong)
	d.checkPorts(wrong)
	if d.Destination != nil {
		d.Destination.check(wrong)
	}
	wrong.inRange("MaxInboundConnections", d.MaxInboundConnections, 0, math.MaxInt32)
	wrong.inRange("LocalConnectTimeoutMs", d.LocalConnectTimeoutMs, 0, math.MaxInt32)
	wrong.inRange("LocalRequestTimeoutMs", d.LocalRequestTimeoutMs, 0, math.MaxInt32)
	wrong.oneOf("BalanceInboundConnections", d.BalanceInboundConnections, "", balanced)
	wrong.optionalInRange("MaxRequestHeadersKB", d.MaxRequestHeadersKB, 1, 8192)
	wrong.oneOf("LocalSource", d.LocalSource, "", SourceLoopback, SourceInstance)
	d.RateLimits.check(wrong)
	d.AccessLogs.check(wrong)
	checkExtensions(d.EnvoyExtensions, wrong)
}

func (l *RateLimits) check(wrong *problems) {
	if l == nil {
		return
	}
	rates := func(at string, perSecond, burst int) {
		wrong.inRange(at+"RequestsPerSecond", perSecond, 0, math.MaxInt32)
		wrong.inRange(at+"RequestsMaxBurst", burst, 0, math.MaxInt32)
	}
	const at = "RateLimits.InstanceLevel."
	rates(at, l.InstanceLevel.RequestsPerSecond, l.InstanceLevel.RequestsMaxBurst)
	for i, r := range l.InstanceLevel.Routes {
		rates(fmt.Sprintf("%sRoutes[%d].", at, i), r.RequestsPerSecond, r.RequestsMaxBurst)
	}
}

func (d *ServiceDefaults) checkUpstreams(wrong *problems) {
	if d.UpstreamConfig == nil {
		return
	}
	if u := d.UpstreamConfig.Defaults; u != nil {
		if u.Name != "" || u.Namespace != "" || u.Partition != "" || u.Peer != "" {
			wrong.add("error in upstream defaults: Name, Namespace, Partition and Peer must be empty")
		}
		u.check("UpstreamConfig.Defaults.", wrong)
	}
	for i := range d.UpstreamConfig.Overrides {
		u := &d.UpstreamConfig.Overrides[i]
		switch u.Name {
		case "":
			wrong.add("error in upstream override: Name is required")
		case "*":
			wrong.add("error in upstream override for %q: wildcard name is not supported", u.Name)
		}
		wrong.partition(fmt.Sprintf("UpstreamConfig.Overrides[%d]", i), u.Partition)
		u.check(fmt.Sprintf("UpstreamConfig.Overrides[%d].", i), wrong)
	}
}

func (d *Destination) check(wrong *problems) {
	if len(d.Addresses) == 0 {
		wrong.add("Destination.Addresses must not be empty")
	}
	for _, a := range d.Addresses {
		if _, err := netip.ParseAddr(a); err != nil && !IsHost(a) {
			wrong.add("Destination.Addresses: %q is neither a host name nor an IP address", a)
		}
	}
	wrong.inRange("Destination.Port", d.Port, 1, maxPort)
}

// IsHost reports whether a text can be the name of a host.
func IsHost(name string) bool {
	return name != "" && !strings.ContainsFunc(name, func(c rune) bool {
		return (c < 'a' || c > 'z') && (c < 'A' || c > 'Z') && (c < '0' || c > '9') && c != '-' && c != '.' && c != '_'
	})
}
