package builtinproxy

import (
	"cmp"
	"errors"
	"fmt"
	"io/fs"
	"math"
	"net"
	"net/netip"
	"strconv"
	"strings"
	"time"

	"github.com/hashicorp/consul/api"

	"github.com/lictor/lictor/internal/mesh/builtinproxy/appport"
	"github.com/lictor/lictor/internal/mesh/proxycfg"
	"github.com/lictor/lictor/internal/mesh/proxysupport"
	"github.com/lictor/lictor/internal/model/envoyconfig"
	"github.com/lictor/lictor/internal/model/tenancy"
)

// Settings configure the listeners of a proxy.
type Settings struct {
	Service              string // the service that the proxy represents
	Scope                tenancy.Scope
	Public               *Public // nil: no listener for connections to the service
	Upstreams            []Upstream
	MeshGateway          *Address           // of the listener of a mesh gateway, which has none of the others
	OutboundListenerPort int                // port that outgoing connections are redirected to; 0 disables the transparent proxy
	Ports                map[string]Address // of the service, by the names of its ports in lower case
	Metrics              string             // host:port of the metrics listener; "" disables it
	NeedEnvoy            []string           // configured settings that have no effect without Envoy
	LogConnections       bool
}

// Public configures the listener for connections to the service.
type Public struct {
	Bind             Address
	Local            Address       // of the service
	Source           netip.Addr    // of connections to the service; invalid if the kernel chooses
	ConnectTimeout   time.Duration // to the service
	HandshakeTimeout time.Duration // of the client
	MaxConnections   int           // concurrent connections; 0 is unlimited
}

// Upstream configures a listener for the local service and the destination service.
type Upstream struct {
	Service        string
	Scope          tenancy.Scope
	Datacenter     string // "" means the proxy's datacenter
	Peer           string // the peering with the service's cluster, in Scope.Partition; "" is this cluster
	Port           string // a named port of the service; "" is the default one
	Bind           Address
	ConnectTimeout time.Duration // to an instance, including the handshake
	MaxConnections int           // concurrent connections; 0 is unlimited
}

// Name returns the name of the upstream in logs.
func (u Upstream) Name() string { return u.Service + ":" + u.Bind.Addr }

// Address is a TCP or Unix address to listen at or connect to.
type Address struct {
	Network string // "tcp" or "unix"
	Addr    string // host:port, or a path
	Mode    fs.FileMode
}

// appPort returns the address as that of the application.
func (a Address) appPort() appport.Address { return appport.Address{Network: a.Network, Addr: a.Addr} }

// family returns the network for net.Listen: 0.0.0.0 listens on IPv4 only.
func (a Address) family() string {
	host, _, _ := net.SplitHostPort(a.Addr)
	if ip := net.ParseIP(host); a.Network == "tcp" && ip != nil && ip.To4() != nil {
		return "tcp4"
	}
	return a.Network
}

// ipv6Loopback returns the same port at ::1 for an address at localhost, which many clients resolve to ::1 first.
func (a Address) ipv6Loopback() (_ Address, ok bool) {
	host, port, _ := net.SplitHostPort(a.Addr)
	ok = a.Network == "tcp" && (host == "127.0.0.1" || strings.EqualFold(host, "localhost"))
	return Address{Network: "tcp", Addr: net.JoinHostPort("::1", port)}, ok
}

// Default timeouts.
const (
	defaultLocalConnect = 2 * time.Minute // a full listen queue delays a call, as it does without the mesh
	defaultHandshake    = 10 * time.Second
	defaultConnect      = 10 * time.Second
)

// TCP returns a TCP address.
func TCP(host string, port int) Address {
	return Address{Network: "tcp", Addr: net.JoinHostPort(host, strconv.Itoa(port))}
}

// NewPublic returns a public listener with default timeouts.
func NewPublic(bind, local Address) *Public {
	return &Public{Bind: bind, Local: local, ConnectTimeout: defaultLocalConnect, HandshakeTimeout: defaultHandshake}
}

// NewUpstream returns an upstream with the default timeout.
func NewUpstream(service string, scope tenancy.Scope, bind Address) Upstream {
	return Upstream{Service: service, Scope: scope, Bind: bind, ConnectTimeout: defaultConnect}
}

// ErrGateway is returned for the registration of a gateway other than a mesh gateway.
var ErrGateway = errors.New("service is not a Connect proxy: it is a gateway that only Envoy can run")

// FromRegistration returns the settings of a registered sidecar or mesh gateway, or an error that names the invalid field.
func FromRegistration(s *api.AgentService) (Settings, error) {
	if s.Kind == api.ServiceKindMeshGateway {
		return meshGatewaySettings(s)
	}
	if strings.HasSuffix(string(s.Kind), "-gateway") {
		return Settings{}, ErrGateway
	}
	if s.Kind != api.ServiceKindConnectProxy || s.Proxy == nil {
		return Settings{}, errors.New("service is not a Connect proxy")
	}
	scope, err := tenancy.Parse(s.Partition, s.Namespace)
	if err != nil {
		return Settings{}, err
	}
	out := Settings{Service: s.Proxy.DestinationServiceName, Scope: scope, NeedEnvoy: needEnvoy(s.Proxy)}
	out.LogConnections = s.Proxy.AccessLogs != nil && s.Proxy.AccessLogs.Enabled
	if out.Public, err = parsePublic(s); err != nil {
		return out, err
	}
	for _, p := range s.Proxy.LocalServicePorts {
		if out.Ports == nil {
			out.Ports = map[string]Address{}
		}
		out.Ports[strings.ToLower(p.Name)] = TCP(cmp.Or(s.Proxy.LocalServiceAddress, "127.0.0.1"), p.Port)
	}
	if at, ok := s.Proxy.Config[metricsKey].(string); ok {
		out.Metrics = at
	}
	binds := map[Address]bool{out.Public.Bind: true}
	for i := range s.Proxy.Upstreams {
		u := &s.Proxy.Upstreams[i]
		if u.LocalBindPort == 0 && u.LocalBindSocketPath == "" {
			continue // the upstream only carries settings and has no listener
		}
		up, err := parseUpstream(u, scope)
		if err != nil {
			return out, fmt.Errorf("upstream %q: %w", u.DestinationName, err)
		}
		if proxycfg.IsNameSocket(u.LocalBindSocketPath) {
			continue // its connections come through ServeName
		}
		if binds[up.Bind] {
			return out, fmt.Errorf("upstream %q: another listener of this proxy already uses %s; choose another address or port",
				u.DestinationName, up.Bind.Addr)
		}
		binds[up.Bind] = true
		out.Upstreams = append(out.Upstreams, up)
	}
	return out, nil
}

// meshGatewaySettings returns the settings of a mesh gateway, which listens at its registered address.
func meshGatewaySettings(s *api.AgentService) (Settings, error) {
	scope, err := tenancy.Parse(s.Partition, s.Namespace)
	if err != nil {
		return Settings{}, err
	}
	at := TCP(cmp.Or(s.Address, "0.0.0.0"), s.Port)
	out := Settings{Scope: scope, MeshGateway: &at}
	if s.Proxy == nil {
		return out, nil
	}
	out.NeedEnvoy = proxysupport.NeedingEnvoyInMeshGateway(proxysupport.OfProxy(s.Proxy))
	out.Metrics, _ = s.Proxy.Config[metricsKey].(string)
	return out, nil
}

func parsePublic(s *api.AgentService) (*Public, error) {
	c := configReader{values: s.Proxy.Config}
	p := &Public{
		Bind:             TCP(c.text("bind_address", cmp.Or(s.Address, "0.0.0.0")), c.port("bind_port", s.Port)),
		ConnectTimeout:   c.milliseconds("local_connect_timeout_ms", defaultLocalConnect),
		HandshakeTimeout: c.milliseconds("handshake_timeout_ms", defaultHandshake),
		MaxConnections:   int(c.upTo("max_inbound_connections", 0, math.MaxInt32)),
	}
	p.Local = TCP(cmp.Or(s.Proxy.LocalServiceAddress, "127.0.0.1"), s.Proxy.LocalServicePort)
	if s.Proxy.LocalServiceSocketPath != "" {
		p.Local = Address{Network: "unix", Addr: s.Proxy.LocalServiceSocketPath}
	}
	if address := c.text("local_service_address", ""); address != "" {
		p.Local = Address{Network: "tcp", Addr: address}
	}
	host, _, _ := net.SplitHostPort(p.Local.Addr)
	p.Source = proxycfg.LocalSource(s.Proxy.Config, s.Address, s.TaggedAddresses, host)
	return p, c.err
}

func parseUpstream(u *api.Upstream, own tenancy.Scope) (Upstream, error) {
	if u.DestinationType != "" && u.DestinationType != api.UpstreamDestTypeService {
		return Upstream{}, fmt.Errorf(`upstreams of type %q are not supported: set DestinationType to "service"`, u.DestinationType)
	}
	scope, err := tenancy.Parse(cmp.Or(u.DestinationPartition, own.Partition), cmp.Or(u.DestinationNamespace, own.Namespace))
	if err != nil {
		return Upstream{}, err
	}
	c := configReader{values: u.Config}
	up := Upstream{
		Service: u.DestinationName, Scope: scope, Datacenter: u.Datacenter, Peer: u.DestinationPeer, Port: u.DestinationPort,
		Bind:           TCP(cmp.Or(u.LocalBindAddress, "127.0.0.1"), u.LocalBindPort),
		ConnectTimeout: c.milliseconds("connect_timeout_ms", defaultConnect),
	}
	if limits, ok := u.Config["limits"].(map[string]any); ok {
		l := configReader{values: limits}
		up.MaxConnections = int(l.upTo("max_connections", 0, math.MaxInt32))
		c.err = cmp.Or(c.err, l.err)
	}
	if u.LocalBindSocketPath != "" {
		up.Bind = Address{Network: "unix", Addr: u.LocalBindSocketPath}
		if u.LocalBindSocketMode != "" {
			mode, err := strconv.ParseUint(u.LocalBindSocketMode, 8, 32)
			if err != nil || mode > uint64(fs.ModePerm) {
				return up, fmt.Errorf("LocalBindSocketMode %q is not a valid socket mode: use octal permissions such as 0660", u.LocalBindSocketMode)
			}
			up.Bind.Mode = fs.FileMode(mode)
		}
	}
	return up, c.err
}

// needEnvoy returns the configured settings without effect in this proxy.
func needEnvoy(p *api.AgentServiceConnectProxyConfig) []string {
	out := proxysupport.NeedingEnvoy(proxysupport.OfProxy(p))
	for i := range p.Upstreams {
		u := &p.Upstreams[i]
		for _, path := range proxysupport.NeedingEnvoy(proxysupport.OfUpstream(u)) {
			out = append(out, "upstream "+u.DestinationName+": "+path)
		}
	}
	return out
}

// configReader reads the config map of a registration, and keeps the first error.
type configReader struct {
	values map[string]any
	err    error
}

func (c *configReader) invalid(key string, value any) {
	if c.err == nil {
		c.err = fmt.Errorf("the value of %s has the wrong type or is out of range: %v", key, value)
	}
}

// text returns the string at key, or a default.
func (c *configReader) text(key, fallback string) string {
	switch v := c.values[key].(type) {
	case nil:
		return fallback
	case string:
		return cmp.Or(v, fallback)
	default:
		c.invalid(key, v)
		return fallback
	}
}

// port returns the port number at key, or a default if it is missing or 0. Numbers may be written as strings.
func (c *configReader) port(key string, fallback int) int {
	return int(c.upTo(key, float64(fallback), math.MaxUint16))
}

// milliseconds returns the duration at key, or a default if it is missing or 0.
func (c *configReader) milliseconds(key string, fallback time.Duration) time.Duration {
	ms := c.upTo(key, float64(fallback.Milliseconds()), float64(envoyconfig.MaxBuiltinTimeout.Milliseconds()))
	return time.Duration(ms) * time.Millisecond
}

func (c *configReader) upTo(key string, fallback, highest float64) float64 {
	n := 0.0
	switch v := c.values[key].(type) {
	case nil:
	case float64:
		n = v
	case int:
		n = float64(v)
	case string:
		parsed, err := strconv.ParseUint(v, 10, 32)
		if err != nil {
			c.invalid(key, v)
		}
		n = float64(parsed)
	default:
		c.invalid(key, v)
	}
	if n < 0 || n > highest || n != math.Trunc(n) {
		c.invalid(key, c.values[key])
		n = 0
	}
	return cmp.Or(n, fallback)
}
