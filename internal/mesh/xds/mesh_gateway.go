package xds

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
	"github.com/lictor/lictor/internal/model/ca"
	"github.com/lictor/lictor/internal/model/envoyconfig"
	"github.com/lictor/lictor/internal/model/tenancy"
)

// meshGateway adds the listeners and clusters of a mesh gateway. Connections from other partitions go to local
// services, and connections to other partitions to the gateways there. The gateway routes by SNI and does not terminate
// TLS.
func (b *builder) meshGateway() {
	if err := b.meshGatewayListeners(); err != nil {
		b.errs = append(b.errs, err)
	}
}

func (b *builder) meshGatewayListeners() error {
	for i := range b.Upstreams {
		u := &b.Upstreams[i]
		id := upstreamID(b.Snapshot, u)
		id.Service = tenancy.Fold(id.Service)
		if err := b.passthroughCluster(id.ServerName(""), statName(id, ""), u.Endpoints); err != nil {
			return err
		}
		for subset, endpoints := range u.Targets {
			if err := b.passthroughCluster(id.ServerName(subset), statName(id, subset), endpoints.List); err != nil {
				return err
			}
		}
	}
	for i := range b.Upstreams {
		if err := b.addLegacyName(&b.Upstreams[i]); err != nil {
			return err
		}
	}
	sniFilter, err := filter("envoy.filters.network.sni_cluster", &byname.SniCluster{})
	if err != nil {
		return err
	}
	const local = "mesh_gateway_local"
	toLocal := b.tcpToInstances(local, "named by the caller")
	localFilter, err := b.tcpFilter(local, toLocal)
	if err := errors.Join(err, b.addTCPProxy(local, toLocal)); err != nil {
		return err
	}
	chains := []*listener.FilterChain{{Filters: []*listener.Filter{sniFilter, localFilter}, FilterChainMatch: b.partitionMatch(b.Proxy.Partition)}}
	for _, partition := range slices.Sorted(maps.Keys(b.Gateways)) {
		name := "partition:" + partition
		remote := "mesh_gateway_remote." + partition
		toRemote := b.tcpToInstances(remote, name)
		remoteFilter, err := b.tcpFilter(remote, toRemote)
		if err := errors.Join(err, b.addTCPProxy(remote, toRemote), b.passthroughCluster(name, name, b.Gateways[partition].List)); err != nil {
			return fmt.Errorf("partition %q: %w", partition, err)
		}
		chains = append(chains, &listener.FilterChain{Filters: []*listener.Filter{remoteFilter}, FilterChainMatch: b.partitionMatch(partition)})
	}
	peers, err := b.peerGatewayChains(sniFilter)
	if err != nil {
		return err
	}
	chains = append(chains, peers...)
	first, err := pack(&inspector.TlsInspector{})
	if err != nil {
		return err
	}
	return b.gatewayListeners(chains, &listener.ListenerFilter{
		Name: "envoy.filters.listener.tls_inspector", ConfigType: &listener.ListenerFilter_TypedConfig{TypedConfig: first},
	})
}

// partitionMatch matches connections to services of a partition.
func (b *builder) partitionMatch(name string) *listener.FilterChainMatch {
	any := ca.ServiceID{TrustDomain: b.TrustDomain, Datacenter: b.Datacenter, Service: "*", Scope: tenancy.Scope{Partition: name, Namespace: "*"}}.ServerName("")
	return &listener.FilterChainMatch{ServerNames: []string{strings.ToLower(strings.TrimPrefix(any, "*."))}}
}

// addLegacyName adds a cluster for proxies older than ca.NoSubset, which use the same name for the service v1.api and
// for subset v1 of api. An existing subset takes precedence.
func (b *builder) addLegacyName(u *proxycfg.Upstream) error {
	id := upstreamID(b.Snapshot, u)
	first, rest, dotted := strings.Cut(tenancy.Fold(id.Service), ".")
	if !dotted {
		return nil
	}
	stat := statName(id, "")
	id.Service = rest
	name := id.ServerName(first)
	if _, exists := b.out[Cluster][name]; exists {
		return nil
	}
	return b.passthroughCluster(name, stat, u.Endpoints)
}

// passthroughCluster adds a cluster for TCP connections without TLS termination.
func (b *builder) passthroughCluster(name, stat string, endpoints []proxycfg.Endpoint) error {
	d := &destination{name: name, stat: stat, protocol: proxycfg.TCP, endpoints: endpoints, allowHostnames: true, connectTimeout: milliseconds(b.config.ConnectTimeoutMs, connectTimeout)}
	c, err := b.clusterWithoutTLS(d, &envoyconfig.UpstreamSettings{})
	if err != nil {
		return err
	}
	at, invalid := loadAssignment(d)
	if invalid != nil {
		b.errs = append(b.errs, invalid)
	}
	if resolveHostnames(c, d, at) {
		return b.add(Cluster, name, c)
	}
	return errors.Join(b.add(Cluster, name, c), b.add(Endpoint, name, at))
}
