package xds

import (
	"maps"
	"net/netip"
	"strings"

	cluster "github.com/envoyproxy/go-control-plane/envoy/config/cluster/v3"
	core "github.com/envoyproxy/go-control-plane/envoy/config/core/v3"

	"github.com/lictor/lictor/internal/mesh/proxycfg"
	"github.com/lictor/lictor/internal/mesh/xdstransport"
	"github.com/lictor/lictor/internal/model/catalog"
	"github.com/lictor/lictor/internal/model/configentry"
)

// directState is what a proxy's source address means for its direct cluster. Shared resources depend only on that, and not on the address.
// The fields are exported for the hash in partKey.
type directState struct {
	Static        bool // the cluster is in the bootstrap, with the connect timeout backlogTimeout
	SourceChanged bool // the proxy's source address is no longer that of the cluster
}

// noteSource updates the directState.
func (m *Builder) noteSource(source netip.Addr) {
	now := directState{Static: m.DirectSource.IsValid(), SourceChanged: m.Direct.IsValid() && source != m.DirectSource}
	if now != m.directState {
		m.directState = now
		m.common = nil // more differs from them than the snapshots show
	}
}

// localSource is what the clusters of the application depend on, besides their shared settings.
type localSource struct {
	address     netip.Addr
	explicit    bool // service-defaults have chosen the address
	mayBeSocket bool // the application may listen at a Unix socket
}

// sourcedClusters are the clusters of an instance, with their inputs. Most builds change only endpoints, and reuse them.
type sourcedClusters struct {
	source      localSource
	shared, own map[string]Resource
}

// withLocalSource returns resources in which the clusters of the application connect from an address, if it is valid. That address
// differs between the instances that share all other settings of these clusters.
func (m *Builder) withLocalSource(all Resources, proxy *catalog.Proxy, from netip.Addr) Resources {
	if !from.IsValid() {
		m.sourced = nil
		return all
	}
	source := localSource{
		address:     from,
		explicit:    proxy.Config[proxycfg.LocalSourceKey] == configentry.SourceInstance,
		mayBeSocket: proxy.LocalServiceSocketPath != "" || hasCustomLocalCluster(proxy),
	}
	if m.sourced == nil || m.sourced.source != source || !EqualVersions(m.sourced.shared, all[Cluster]) {
		m.sourced = &sourcedClusters{source: source, own: m.bindClusters(all[Cluster], source)}
	}
	m.sourced.shared = all[Cluster] // also if it is equal, for the fast path of EqualVersions

	out := maps.Clone(all)
	out[Cluster] = m.sourced.own
	return out
}

// bindClusters returns a copy of clusters in which those of the application have the source address.
func (m *Builder) bindClusters(clusters map[string]Resource, source localSource) map[string]Resource {
	b := &Part{Version: m.Version, out: Resources{Cluster: maps.Clone(clusters)}}
	for name, r := range clusters {
		local := name == localApp || strings.HasPrefix(name, localApp+"~") || strings.HasPrefix(name, exposedPrefix)
		unsuited := source.mayBeSocket && (name == localApp || name == localApp+firstAttemptSuffix)
		c := new(cluster.Cluster)
		if !local || unsuited && !source.explicit || r.Body.UnmarshalTo(c) != nil || c.UpstreamBindConfig != nil {
			continue
		}

		c.UpstreamBindConfig = &core.BindConfig{SourceAddress: &core.SocketAddress{
			Address: source.address.String(), PortSpecifier: &core.SocketAddress_PortValue{},
		}}
		// 0.7.0 requires that a cluster with the rules of open connections stays as it has served it.
		released := source.explicit && c.GetType() == cluster.Cluster_EDS && !b.Has(Cluster, rulesPrefix+name)
		if onLinux && !unsuited && !released {
			c.UpstreamBindConfig.SocketOptions = []*core.SocketOption{xdstransport.DelayPortChoice()}
		}
		_ = b.Add(Cluster, name, c) // it was valid without the address
	}
	return b.out[Cluster]
}

func hasCustomLocalCluster(proxy *catalog.Proxy) bool {
	text, _ := proxy.Config["envoy_local_cluster_json"].(string)
	return text != ""
}
