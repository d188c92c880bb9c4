package xds

import (
	"maps"
	"strings"

	cluster "github.com/envoyproxy/go-control-plane/envoy/config/cluster/v3"
	core "github.com/envoyproxy/go-control-plane/envoy/config/core/v3"

	"github.com/lictor/lictor/internal/mesh/proxycfg"
	"github.com/lictor/lictor/internal/model/catalog"
)

// withLocalSource returns resources in which the clusters of the application connect from proxycfg.LocalSource. That address differs
// between the instances that share all other settings of these clusters.
func (m *Builder) withLocalSource(all Resources, proxy *catalog.Service) Resources {
	from := proxycfg.LocalSource(proxy.Proxy.Config, proxy.Address, proxy.Proxy.LocalServiceAddress)
	if !from.IsValid() {
		return all
	}
	b := &Part{Version: m.Version, out: maps.Clone(all)}
	b.out[Cluster] = maps.Clone(all[Cluster])
	for name, r := range all[Cluster] {
		local := name == localApp || strings.HasPrefix(name, localApp+"~") || strings.HasPrefix(name, exposedPrefix)
		if c := new(cluster.Cluster); local && r.Body.UnmarshalTo(c) == nil && c.UpstreamBindConfig == nil {
			c.UpstreamBindConfig = &core.BindConfig{SourceAddress: &core.SocketAddress{
				Address: from.String(), PortSpecifier: &core.SocketAddress_PortValue{},
			}}
			_ = b.Add(Cluster, name, c) // it was valid without the address
		}
	}
	return b.out
}
