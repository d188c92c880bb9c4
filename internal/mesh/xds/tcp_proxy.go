package xds

import (
	"time"

	core "github.com/envoyproxy/go-control-plane/envoy/config/core/v3"
	listener "github.com/envoyproxy/go-control-plane/envoy/config/listener/v3"
	tcpproxy "github.com/envoyproxy/go-control-plane/envoy/extensions/filters/network/tcp_proxy/v3"
	"google.golang.org/protobuf/types/known/durationpb"
	"google.golang.org/protobuf/types/known/wrapperspb"

	"github.com/lictor/lictor/internal/mesh/proxycfg"
)

// tcpFilter returns the filter for TCP connections. The configuration is a separate resource, added by addTCPProxy:
// changes apply to new connections, while a change of the listener would close open connections after Envoy's drain
// time.
func (b *builder) tcpFilter(name string, p *tcpproxy.TcpProxy) (*listener.Filter, error) {
	if b.version.Before(filterDiscovery) {
		return filter(filterTCP, p)
	}
	return &listener.Filter{Name: name, ConfigType: &listener.Filter_ConfigDiscovery{ConfigDiscovery: &core.ExtensionConfigSource{
		ConfigSource: b.adsSource(), TypeUrls: []string{urlPrefix + "envoy.extensions.filters.network.tcp_proxy.v3.TcpProxy"},
	}}}, nil
}

// addTCPProxy adds the configuration for tcpFilter.
func (b *builder) addTCPProxy(name string, p *tcpproxy.TcpProxy) error {
	if b.version.Before(filterDiscovery) {
		return nil
	}
	config, err := pack(p)
	if err != nil {
		return err
	}
	return b.add(Filter, name, &core.TypedExtensionConfig{Name: name, TypedConfig: config})
}

// tcpToCluster forwards connections to a cluster, without Envoy's default idle timeout of an hour.
func (b *builder) tcpToCluster(stat, cluster string) *tcpproxy.TcpProxy {
	return &tcpproxy.TcpProxy{
		AccessLog:  b.logs,
		StatPrefix: stat, ClusterSpecifier: &tcpproxy.TcpProxy_Cluster{Cluster: cluster}, IdleTimeout: &durationpb.Duration{},
	}
}

// tcpToInstances is tcpToCluster for clusters with several instances: after a failed connection the next instance is
// tried.
func (b *builder) tcpToInstances(stat, cluster string) *tcpproxy.TcpProxy {
	p := b.tcpToCluster(stat, cluster)
	p.MaxConnectAttempts = wrapperspb.UInt32(connectAttempts)
	return p
}

// tcpToUpstream is tcpToInstances for an upstream. If it prefers near instances, attempts wait for the ejection of the one
// that has failed, which Envoy's main thread does: until then the same one can be the only choice.
func (b *builder) tcpToUpstream(stat string, u *proxycfg.Upstream) *tcpproxy.TcpProxy {
	p := b.tcpToInstances(stat, b.defaultCluster(u))
	if u.Locality != nil && !b.version.Before(filterDiscovery) { // otherwise the setting would replace the listener
		p.BackoffOptions = &core.BackoffStrategy{BaseInterval: durationpb.New(100 * time.Millisecond), MaxInterval: durationpb.New(time.Second)}
	}
	return p
}
