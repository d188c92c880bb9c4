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

// TCPFilter returns the filter for TCP connections. The configuration is a separate resource, added by AddTCPProxy:
// changes apply to new connections, while a change of the listener would close open connections after Envoy's drain
// time.
func (b *Part) TCPFilter(name string, p *tcpproxy.TcpProxy) (*listener.Filter, error) {
	if b.Version.Before(filterDiscovery) {
		return NetworkFilter(filterTCP, p)
	}
	return &listener.Filter{Name: name, ConfigType: &listener.Filter_ConfigDiscovery{ConfigDiscovery: &core.ExtensionConfigSource{
		ConfigSource: b.adsSource(), TypeUrls: []string{urlPrefix + "envoy.extensions.filters.network.tcp_proxy.v3.TcpProxy"},
	}}}, nil
}

// AddTCPProxy adds the configuration for TCPFilter.
func (b *Part) AddTCPProxy(name string, p *tcpproxy.TcpProxy) error {
	if b.Version.Before(filterDiscovery) {
		return nil
	}
	config, err := Pack(p)
	if err != nil {
		return err
	}
	return b.Add(Filter, name, &core.TypedExtensionConfig{Name: name, TypedConfig: config})
}

// tcpToCluster forwards connections to a cluster, without Envoy's default idle timeout of an hour.
func (b *Part) tcpToCluster(stat, cluster string) *tcpproxy.TcpProxy {
	return &tcpproxy.TcpProxy{
		AccessLog:  b.logs,
		StatPrefix: stat, ClusterSpecifier: &tcpproxy.TcpProxy_Cluster{Cluster: cluster}, IdleTimeout: &durationpb.Duration{},
	}
}

// waitForBacklog makes a TCP proxy to the local service try for up to backlogTimeout. The timeout of a discovered cluster cannot rise: open
// connections would keep the rules of a cluster that is replaced. A timeout ends an attempt of every connection that waits, so many
// connections wait less long than one.
func (b *Part) waitForBacklog(p *tcpproxy.TcpProxy) {
	if b.Config.LocalConnectTimeoutMs <= 0 && b.Config.LocalCluster == "" && !b.checksRequests() && !b.Version.Before(filterDiscovery) {
		p.MaxConnectAttempts = wrapperspb.UInt32(uint32(backlogTimeout / connectTimeout))
	}
}

// tcpToLocalService returns the TCP proxy to the result of connectionCluster.
func (b *Part) tcpToLocalService(stat, cluster string) *tcpproxy.TcpProxy {
	p := b.tcpToCluster(stat, cluster)
	// The static cluster waits by itself. Without the direct cluster, the internal listener connects.
	if b.connectsDirectly() && !b.parent.directState.Static || !b.separateRules() {
		b.waitForBacklog(p)
	}
	return p
}

// TCPToInstances is tcpToCluster for clusters with several instances: after a failed connection the next instance is
// tried.
func (b *Part) TCPToInstances(stat, cluster string) *tcpproxy.TcpProxy {
	p := b.tcpToCluster(stat, cluster)
	p.MaxConnectAttempts = wrapperspb.UInt32(connectAttempts)
	return p
}

// TCPToUpstream is TCPToInstances for an upstream. Attempts wait for the ejection of the instance that has failed, which
// Envoy's main thread does: until then the same one can be chosen again, and with near instances or a failover be the only choice.
func (b *Part) TCPToUpstream(stat string, u *proxycfg.Upstream) *tcpproxy.TcpProxy {
	p := b.TCPToInstances(stat, b.DefaultCluster(u))
	if b.Version.Before(filterDiscovery) { // the settings would replace the listener
		return p
	}
	if u.Locality != nil || hasFailover(u.Chain) {
		p.MaxConnectAttempts.Value++ // one more than the default MaxFailures of a PassiveHealthCheck
	}
	p.BackoffOptions = &core.BackoffStrategy{BaseInterval: durationpb.New(100 * time.Millisecond), MaxInterval: durationpb.New(time.Second)}
	b.ReachStandby(p, *u)
	return p
}
