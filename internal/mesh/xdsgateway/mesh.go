package xdsgateway

import (
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"

	listener "github.com/envoyproxy/go-control-plane/envoy/config/listener/v3"
	inspector "github.com/envoyproxy/go-control-plane/envoy/extensions/filters/listener/tls_inspector/v3"
	byname "github.com/envoyproxy/go-control-plane/envoy/extensions/filters/network/sni_cluster/v3"

	"github.com/lictor/lictor/internal/mesh/proxycfg"
	"github.com/lictor/lictor/internal/mesh/xds"
	"github.com/lictor/lictor/internal/model/ca"
	"github.com/lictor/lictor/internal/model/tenancy"
)

// meshGateway adds the listeners and clusters of a mesh gateway. Connections from other partitions go to local
// services, and connections to other partitions to the gateways there. The gateway routes by SNI and does not terminate
// TLS.
func (b builder) meshGateway() {
	if err := b.meshGatewayListeners(); err != nil {
		b.Warn(err)
	}
}

func (b builder) meshGatewayListeners() error {
	for i := range b.Upstreams {
		u := &b.Upstreams[i]
		id := xds.UpstreamID(b.Snapshot, u)
		id.Service = tenancy.Fold(id.Service)
		if err := b.AddPassthroughCluster(id.ServerName(""), xds.StatName(id, ""), u.Endpoints); err != nil {
			return err
		}
		for subset, endpoints := range u.Targets {
			if err := b.AddPassthroughCluster(id.ServerName(subset), xds.StatName(id, subset), endpoints.List); err != nil {
				return err
			}
		}
	}
	sniFilter, err := xds.NetworkFilter("envoy.filters.network.sni_cluster", &byname.SniCluster{})
	if err != nil {
		return err
	}
	const local = "mesh_gateway_local"
	toLocal := b.TCPToInstances(local, "named by the caller")
	b.ReachStandby(toLocal, b.Upstreams...)
	localFilter, err := b.TCPFilter(local, toLocal)
	if err := errors.Join(err, b.AddTCPProxy(local, toLocal)); err != nil {
		return err
	}
	chains := []*listener.FilterChain{{Filters: []*listener.Filter{sniFilter, localFilter}, FilterChainMatch: b.partitionMatch(b.Proxy.Partition)}}
	for _, partition := range slices.Sorted(maps.Keys(b.Gateways)) {
		name := "partition:" + partition
		remote := "mesh_gateway_remote." + partition
		toRemote := b.TCPToInstances(remote, name)
		b.ReachStandby(toRemote, proxycfg.Upstream{Endpoints: b.Gateways[partition].List})
		remoteFilter, err := b.TCPFilter(remote, toRemote)
		if err := errors.Join(err, b.AddTCPProxy(remote, toRemote), b.AddPassthroughCluster(name, name, b.Gateways[partition].List)); err != nil {
			return fmt.Errorf("partition %q: %w", partition, err)
		}
		chains = append(chains, &listener.FilterChain{Filters: []*listener.Filter{remoteFilter}, FilterChainMatch: b.partitionMatch(partition)})
	}
	peers, err := b.peerGatewayChains(sniFilter)
	if err != nil {
		return err
	}
	chains = append(chains, peers...)
	first, err := xds.Pack(&inspector.TlsInspector{})
	if err != nil {
		return err
	}
	return b.gatewayListeners(chains, &listener.ListenerFilter{
		Name: "envoy.filters.listener.tls_inspector", ConfigType: &listener.ListenerFilter_TypedConfig{TypedConfig: first},
	})
}

// partitionMatch matches connections to services of a partition.
func (b builder) partitionMatch(name string) *listener.FilterChainMatch {
	any := ca.ServiceID{TrustDomain: b.TrustDomain, Datacenter: b.Datacenter, Service: "*", Scope: tenancy.Scope{Partition: name, Namespace: "*"}}.ServerName("")
	return &listener.FilterChainMatch{ServerNames: []string{strings.ToLower(strings.TrimPrefix(any, "*."))}}
}
