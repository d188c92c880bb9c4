package xds

import (
	"cmp"
	"errors"
	"fmt"
	"net/netip"
	"strconv"

	cluster "github.com/envoyproxy/go-control-plane/envoy/config/cluster/v3"
	core "github.com/envoyproxy/go-control-plane/envoy/config/core/v3"
	listener "github.com/envoyproxy/go-control-plane/envoy/config/listener/v3"
	netrbac "github.com/envoyproxy/go-control-plane/envoy/extensions/filters/network/rbac/v3"
	tcpproxy "github.com/envoyproxy/go-control-plane/envoy/extensions/filters/network/tcp_proxy/v3"

	"github.com/lictor/lictor/internal/mesh/envoyvalidate"
	"github.com/lictor/lictor/internal/mesh/proxycfg"
	"github.com/lictor/lictor/internal/model/catalog"
	"github.com/lictor/lictor/internal/model/configentry"
	"github.com/lictor/lictor/internal/model/envoyconfig"
)

// Names of network filters.
const (
	filterRBAC      = "envoy.filters.network.rbac"
	filterConnLimit = "envoy.filters.network.connection_limit"
	filterTCP       = "envoy.filters.network.tcp_proxy"
	filterHTTP      = "envoy.filters.network.http_connection_manager"
	statAuthz       = "connect_authz"
)

// inbound adds the public listener and the cluster of the local service. Intentions are in separate resources from the
// listener, since each instance has its own listener.
func (b *Part) inbound(proxy catalog.Service) error {
	b.Config, _ = b.settings(proxy.Proxy.Config) // Build reports the error
	all := b.publicListenerInput(&proxy)
	all.Rules = b.Rules
	if err := b.cached(localServicePart, *all, (*Part).localService); err != nil || b.parent.commonOnly {
		return err
	}
	return b.instanceListener(proxy)
}

// publicListenerInput returns what the public listener depends on, except its address and port.
func (b *Part) publicListenerInput(proxy *catalog.Service) *proxycfg.Snapshot {
	out := &proxycfg.Snapshot{Proxy: *anyInstance(proxy), Datacenter: b.Datacenter, TrustDomain: b.TrustDomain, Mesh: b.Mesh}
	out.Importers = withoutRoots(b.Importers)
	if b.Version.Before(filterDiscovery) {
		out.JWTProviders = b.JWTProviders
	}
	return out
}

func (b *Part) instanceListener(proxy catalog.Service) error {
	own := b.publicListenerInput(&proxy)
	own.Proxy.Address, own.Proxy.Port = proxy.Address, proxy.Port
	return b.cached("public listener", *own, func(b *Part) error {
		l, err := b.publicListener()
		if err != nil {
			return err
		}
		return errors.Join(b.permissive(l), b.Add(Listener, l.Name, l))
	})
}

// localService adds the cluster of the local service and the rules for its callers.
func (b *Part) localService() error {
	for n := range b.Intentions {
		i := &b.Intentions[n]
		if err := (&configentry.Source{Name: i.SourceName, Permissions: i.Permissions}).CheckPermissions(); err != nil {
			b.errs = append(b.errs, fmt.Errorf("failed to apply part of an intention, because one of its Permissions is invalid: %w", err))
		}
	}
	if b.hasRateLimits() && !b.checksRequests() {
		b.errs = append(b.errs, errors.New("RateLimits have no effect: they require an HTTP protocol and no custom public listener"))
	}
	if b.Config.LocalSource == configentry.SourceInstance && b.Config.LocalCluster != "" {
		b.errs = append(b.errs, errors.New("LocalSource does not apply to envoy_local_cluster_json: set upstream_bind_config there"))
	}
	if len(b.Importers) > 0 && b.checksRequests() && b.Mesh != nil && b.Mesh.HTTP != nil && b.Mesh.HTTP.SanitizeXForwardedClientCert {
		b.errs = append(b.errs, errors.New("requests from peers are denied: "+
			"SanitizeXForwardedClientCert in the mesh config entry removes the header that identifies the callers"))
	}
	local, err := b.localCluster()
	if err != nil {
		return err
	}
	if err := errors.Join(b.Add(Cluster, local.Name, local), b.addFirstAttemptCluster(local)); err != nil {
		return err
	}
	if b.separateRules() {
		if err := errors.Join(b.rulesCluster(local.Name), b.directCluster()); err != nil {
			return err
		}
	}
	if b.Config.PublicListener != "" {
		return nil
	}
	if err := errors.Join(b.addLimit(), b.localPorts()); err != nil {
		return err
	}
	return b.publicRoutes(local.Name) // with TCP also needed by connections from before the protocol changed
}

// protocol returns the protocol of the local service.
func (b *Part) protocol() string { return proxycfg.ProtocolOf(b.Config.Protocol) }

// publicListener returns the listener for callers allowed by intentions.
func (b *Part) publicListener() (*listener.Listener, error) {
	l := emptyPublicListener(&b.Config, &b.Proxy)
	if b.Config.PublicListener != "" {
		return b.customPublicListener(l.Name)
	}
	l.TrafficDirection = core.TrafficDirection_INBOUND
	b.DetectDeadCallers(l)
	b.LimitBuffers(l, b.publicProtocol())
	balanceConnections(l, b.Config.BalanceInboundConnections)
	chain, err := b.publicChain()
	if err != nil {
		return nil, err
	}
	l.FilterChains = []*listener.FilterChain{chain}
	return l, errors.Join(b.peerChains(l), b.secureChain(chain), b.portChains(l))
}

// publicChain returns the filter chain to the local service, without mutual TLS.
func (b *Part) publicChain() (*listener.FilterChain, error) {
	filters, err := b.limitFilters()
	if err != nil {
		return nil, err
	}
	last, err := b.inboundFilter()
	return &listener.FilterChain{Filters: append(filters, last)}, err
}

// emptyPublicListener returns the public listener with its name and address only.
func emptyPublicListener(config *envoyconfig.Settings, proxy *catalog.Service) *listener.Listener {
	address := cmp.Or(config.BindAddress, proxy.Address, "0.0.0.0")
	port := cmp.Or(config.BindPort, proxy.Port)
	if _, err := netip.ParseAddr(address); err != nil {
		address = "0.0.0.0" // clients use the hostname, the proxy listens at all addresses
	}
	return &listener.Listener{Name: publicListener + ":" + address + ":" + strconv.Itoa(port), Address: SocketAddress(address, port)}
}

// checksRequests reports whether intentions apply to each HTTP request instead of connections.
func (b *Part) checksRequests() bool {
	return b.protocol() != proxycfg.TCP && b.Config.PublicListener == ""
}

// secureChain adds mutual TLS, the filter for revocations and, for TCP, the RBAC filter to a filter chain.
func (b *Part) secureChain(chain *listener.FilterChain) error {
	var err error
	b.addRevocationFilter(chain)
	chain.TransportSocketConnectTimeout = b.HandshakeTimeout()
	if chain.TransportSocket, err = b.publicTLS(b.protocol()); err != nil || b.checksRequests() {
		return err
	}
	filterConfig, err := NetworkFilter(filterRBAC, &netrbac.RBAC{
		StatPrefix: statAuthz, Rules: b.connectionRules(b.separateRules()), EnforcementType: netrbac.RBAC_CONTINUOUS,
	})
	if err != nil {
		return err
	}
	chain.Filters = append([]*listener.Filter{filterConfig}, chain.Filters...)
	return nil
}

// customPublicListener returns the public listener of the registration. All filters are allowed, after mutual TLS and
// intentions.
func (b *Part) customPublicListener(name string) (*listener.Listener, error) {
	if len(b.Proxy.Proxy.LocalServicePorts) > 0 {
		return nil, errors.New("envoy_public_listener_json cannot be combined with LocalServicePorts")
	}
	l := &listener.Listener{}
	if err := envoyvalidate.Unmarshal(b.Config.PublicListener, l); err != nil {
		return nil, fmt.Errorf("envoy_public_listener_json: %w", err)
	}
	l.Name = cmp.Or(l.Name, name)
	chains := l.FilterChains
	if l.DefaultFilterChain != nil {
		chains = append(chains[:len(chains):len(chains)], l.DefaultFilterChain)
	}
	if len(chains) == 0 {
		return nil, errors.New("envoy_public_listener_json: filter_chains is empty")
	}
	for _, chain := range chains {
		if err := b.secureChain(chain); err != nil {
			return nil, err
		}
	}
	return l, nil
}

// inboundFilter returns the filter that forwards connections or requests to the local service.
func (b *Part) inboundFilter() (*listener.Filter, error) {
	if b.protocol() == proxycfg.TCP {
		p, err := b.publicTCP()
		if err != nil {
			return nil, err
		}
		return b.TCPFilter(b.Qualified(publicListener), p)
	}
	manager, err := b.publicManager()
	if err != nil {
		return nil, err
	}
	return b.ManagerFilter(manager)
}

// publicTCP returns the TCP proxy to the local service.
func (b *Part) publicTCP() (*tcpproxy.TcpProxy, error) {
	to, err := b.connectionCluster()
	if b.linked != nil && !b.separateRules() {
		return b.TCPToInstances(b.Qualified(publicListener), to), err
	}
	return b.tcpToLocalService(b.publicStat(), to), err
}

// outbound adds the listener, clusters and routes of an upstream.
func (b *Part) outbound(u *proxycfg.Upstream) error {
	settings, err := b.AddUpstreamClusters(u)
	if err != nil {
		return err
	}
	l, err := b.upstreamListener(u, settings)
	if err != nil {
		return err
	}
	return errors.Join(b.Add(Listener, l.Name, l), b.addNameListener(l, u))
}

// AddUpstreamClusters adds the clusters, endpoints and routes of an upstream, and returns the upstream's settings.
func (b *Part) AddUpstreamClusters(u *proxycfg.Upstream) (*envoyconfig.UpstreamSettings, error) {
	if u.DestinationType != "" && u.DestinationType != "service" {
		return nil, fmt.Errorf("upstreams of type %q are not supported: set DestinationType to \"service\"", u.DestinationType)
	}
	settings := &envoyconfig.UpstreamSettings{}
	if err := envoyconfig.Decode(u.Config, settings); err != nil {
		b.errs = append(b.errs, fmt.Errorf("invalid config of upstream %q: %w", u.DestinationName, err))
	}
	if b.withoutCustom {
		settings.Listener, settings.Cluster = "", ""
	}
	if err := b.peerRoots(u.Remote); err != nil {
		return nil, err
	}
	for _, d := range b.destinations(u) {
		c, err := b.upstreamCluster(&d, settings)
		if err != nil {
			return nil, err
		}
		endpoints, invalid := loadAssignment(&d)
		if invalid != nil {
			b.errs = append(b.errs, fmt.Errorf("upstream %q: %w", u.DestinationName, invalid))
		}
		resolveHostnames(c, &d, endpoints)
		if err := b.Add(Cluster, c.Name, c); err != nil {
			return nil, err
		}
		if c.GetType() != cluster.Cluster_EDS || c.GetEdsClusterConfig().GetServiceName() != "" {
			continue // a custom cluster without EDS never requests endpoints
		}
		if err := b.Add(Endpoint, c.Name, endpoints); err != nil {
			return nil, err
		}
	}
	if u.Chain == nil {
		if b.common.Kind != catalog.KindConnectProxy {
			return settings, nil // gateways add their own routes
		}
		return settings, b.upstreamRoutes(u)
	}
	return settings, errors.Join(b.failoverClusters(u, settings), b.upstreamRoutes(u))
}

// upstreamListener returns the listener for connections of the local service to an upstream.
func (b *Part) upstreamListener(u *proxycfg.Upstream, settings *envoyconfig.UpstreamSettings) (*listener.Listener, error) {
	name := ListenerName(u)
	at, err := bindAddress(u)
	if err != nil {
		return nil, err
	}
	if settings.Listener != "" {
		l := &listener.Listener{}
		if err := envoyvalidate.Unmarshal(settings.Listener, l); err != nil {
			return nil, fmt.Errorf("envoy_listener_json: %w", err)
		}
		l.Name = cmp.Or(l.Name, name)
		return l, nil
	}
	l := &listener.Listener{Name: name, Address: at, TrafficDirection: core.TrafficDirection_OUTBOUND}
	b.addIPv6Loopback(l, u)
	b.LimitBuffers(l, u.Protocol)
	balanceConnections(l, settings.BalanceOutboundConnections)
	last, err := b.upstreamFilter(u)
	l.FilterChains = []*listener.FilterChain{{Filters: []*listener.Filter{last}}}
	return l, err
}

func (b *Part) upstreamFilter(u *proxycfg.Upstream) (*listener.Filter, error) {
	if u.Protocol == proxycfg.TCP {
		return b.TCPFilter(ListenerName(u), b.upstreamTCP(u))
	}
	manager, err := b.upstreamManager(u)
	if err != nil {
		return nil, err
	}
	return b.ManagerFilter(manager)
}

// upstreamTCP returns the TCP proxy to an upstream.
func (b *Part) upstreamTCP(u *proxycfg.Upstream) *tcpproxy.TcpProxy {
	return b.TCPToUpstream(listenerStatName(b.Snapshot, u), u)
}

func bindAddress(u *proxycfg.Upstream) (*core.Address, error) {
	if u.LocalBindPort > 0 {
		return SocketAddress(localBindAddress(u), u.LocalBindPort), nil
	}
	if u.LocalBindSocketPath == "" {
		return nil, errors.New("neither LocalBindPort nor LocalBindSocketPath is set")
	}
	at := pipeAddress(u.LocalBindSocketPath)
	if u.LocalBindSocketMode != "" {
		mode, err := strconv.ParseUint(u.LocalBindSocketMode, 8, 32)
		if err != nil {
			return nil, fmt.Errorf("LocalBindSocketMode %q is not an octal number", u.LocalBindSocketMode)
		}
		at.GetPipe().Mode = uint32(mode)
	}
	return at, nil
}

// NetworkFilter returns a network filter with an inline configuration.
func NetworkFilter(name string, m message) (*listener.Filter, error) {
	body, err := Pack(m)
	return &listener.Filter{Name: name, ConfigType: &listener.Filter_TypedConfig{TypedConfig: body}}, err
}

// balanceConnections distributes connections evenly over Envoy's worker threads, if configured.
func balanceConnections(l *listener.Listener, how string) {
	if how == envoyconfig.ExactBalance {
		l.ConnectionBalanceConfig = &listener.Listener_ConnectionBalanceConfig{
			BalanceType: &listener.Listener_ConnectionBalanceConfig_ExactBalance_{
				ExactBalance: &listener.Listener_ConnectionBalanceConfig_ExactBalance{},
			},
		}
	}
}
