package xds

import (
	"crypto/sha256"
	"errors"
	"fmt"

	cluster "github.com/envoyproxy/go-control-plane/envoy/config/cluster/v3"
	core "github.com/envoyproxy/go-control-plane/envoy/config/core/v3"
	endpoint "github.com/envoyproxy/go-control-plane/envoy/config/endpoint/v3"
	listener "github.com/envoyproxy/go-control-plane/envoy/config/listener/v3"
	envoytype "github.com/envoyproxy/go-control-plane/envoy/type/v3"
	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/types/known/durationpb"

	"github.com/lictor/lictor/internal/model/envoyconfig"
)

// separateRules reports whether connections reach the service through a separate cluster, with the current rules in the
// endpoint's metadata. A change of any other cluster creates new endpoints, and open connections would keep the old
// rules. Custom listeners refer to the cluster of the local service instead.
func (b *Part) separateRules() bool { return b.parent.Internal && b.Config.PublicListener == "" }

// connectionCluster returns the name of the cluster for TCP connections.
func (b *Part) connectionCluster() (string, error) {
	if b.connectsDirectly() {
		return directClusterName, nil
	}
	name, err := b.localClusterName()
	if b.separateRules() {
		name = rulesPrefix + name
	}
	return name, err
}

// rulesCluster adds a cluster that forwards to another cluster through an internal listener, with the current rules in
// the endpoint's metadata. The cluster settings must stay the same in all later releases.
func (b *Part) rulesCluster(to string) error {
	name := rulesPrefix + to
	last, err := b.forwardFilter(name, to)
	if err != nil {
		return err
	}
	l := internalListener(name, &listener.FilterChain{Filters: []*listener.Filter{last}})
	return errors.Join(b.internalCluster(name, b.ruleMetadata()), b.Add(Listener, name, l))
}

// forwardFilter returns the filter of the internal listener of rulesCluster.
func (b *Part) forwardFilter(name, to string) (*listener.Filter, error) {
	proxy := b.tcpToCluster(name, to)
	if b.linked != nil {
		proxy = b.TCPToInstances(name, to)
	}
	proxy.AccessLog = nil // the first listener already logs the connection
	if b.linked != nil || b.Version.Before(filterDiscovery) {
		return NetworkFilter(filterTCP, proxy)
	}
	b.waitForBacklog(proxy)
	filter, err := b.TCPFilter(name, proxy)
	return filter, errors.Join(err, b.AddTCPProxy(name, proxy))
}

func internalListener(name string, chains ...*listener.FilterChain) *listener.Listener {
	return &listener.Listener{
		Name: name, FilterChains: chains,
		ListenerSpecifier: &listener.Listener_InternalListener{InternalListener: &listener.Listener_InternalListenerConfig{}},
	}
}

// internalEndpoint returns the endpoint of a cluster for the internal listener of the same name.
func internalEndpoint(name string) *endpoint.ClusterLoadAssignment {
	return singleEndpoint(name, &core.Address{Address: &core.Address_EnvoyInternalAddress{EnvoyInternalAddress: &core.EnvoyInternalAddress{
		AddressNameSpecifier: &core.EnvoyInternalAddress_ServerListenerName{ServerListenerName: name},
	}}})
}

func singleEndpoint(name string, address *core.Address) *endpoint.ClusterLoadAssignment {
	return &endpoint.ClusterLoadAssignment{ClusterName: name, Endpoints: []*endpoint.LocalityLbEndpoints{{LbEndpoints: []*endpoint.LbEndpoint{{
		HostIdentifier: &endpoint.LbEndpoint_Endpoint{Endpoint: &endpoint.Endpoint{Address: address}},
	}}}}}
}

// internalCluster adds the cluster for the internal listener of the same name, with rules in the endpoint's metadata.
func (b *Part) internalCluster(name string, rules *core.Metadata) error {
	return b.fixedCluster(name, name, internalEndpoint(name), rules)
}

// fixedCluster adds a cluster whose settings never change, with rules in the endpoint's metadata.
func (b *Part) fixedCluster(name, stat string, endpoints *endpoint.ClusterLoadAssignment, rules *core.Metadata) error {
	c := &cluster.Cluster{
		Name: name, AltStatName: stat, ConnectTimeout: durationpb.New(connectTimeout),
		CircuitBreakers:      circuitBreakers(envoyconfig.Limits{}),
		ClusterDiscoveryType: &cluster.Cluster_Type{Type: cluster.Cluster_EDS},
		EdsClusterConfig:     &cluster.Cluster_EdsClusterConfig{EdsConfig: newADSSource()},
		CommonLbConfig:       &cluster.Cluster_CommonLbConfig{HealthyPanicThreshold: &envoytype.Percent{}},
	}
	return errors.Join(attachRules(endpoints, rules), b.Add(Cluster, name, c), b.Add(Endpoint, name, endpoints))
}

// attachRules sets the metadata of all endpoints to the current rules, and adds an unused endpoint with the same
// metadata. Envoy frees replaced metadata while worker threads may still evaluate the rules. Endpoints with equal
// metadata share one object, and each thread keeps a removed endpoint until the end of the evaluation. The address of
// the unused endpoint therefore changes with the rules.
func attachRules(endpoints *endpoint.ClusterLoadAssignment, rules *core.Metadata) error {
	text, err := proto.MarshalOptions{Deterministic: true}.Marshal(rules)
	if err != nil {
		return err
	}
	for _, priority := range endpoints.Endpoints {
		for _, e := range priority.LbEndpoints {
			e.Metadata = rules
		}
	}
	all := endpoints.Endpoints[0]
	all.LbEndpoints = append(all.LbEndpoints, &endpoint.LbEndpoint{
		HostIdentifier: &endpoint.LbEndpoint_Endpoint{Endpoint: &endpoint.Endpoint{Address: pipeAddress(fmt.Sprintf("unused-%x", sha256.Sum256(text)))}},
		Metadata:       rules, HealthStatus: core.HealthStatus_UNHEALTHY,
	})
	return nil
}
