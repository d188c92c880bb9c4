package xds

import (
	"cmp"
	"errors"
	"fmt"
	"math"
	"net"
	"net/netip"
	"slices"
	"strconv"

	cluster "github.com/envoyproxy/go-control-plane/envoy/config/cluster/v3"
	core "github.com/envoyproxy/go-control-plane/envoy/config/core/v3"
	endpoint "github.com/envoyproxy/go-control-plane/envoy/config/endpoint/v3"
	"google.golang.org/protobuf/types/known/durationpb"
	"google.golang.org/protobuf/types/known/wrapperspb"

	"github.com/lictor/lictor/internal/mesh/envoyvalidate"
	"github.com/lictor/lictor/internal/mesh/proxycfg"
	"github.com/lictor/lictor/internal/mesh/xdstransport"
	"github.com/lictor/lictor/internal/model/catalog"
	"github.com/lictor/lictor/internal/model/configentry"
	"github.com/lictor/lictor/internal/model/envoyconfig"
)

// httpOptions is the key of a cluster's HTTP options.
const httpOptions = "envoy.extensions.upstreams.http.v3.HttpProtocolOptions"

// localClusterName returns the name of localCluster.
func (b *Part) localClusterName() (string, error) {
	if b.linked != nil {
		return b.linkedName, nil
	}
	if b.Config.LocalCluster == "" {
		return b.ofPort(localApp), nil
	}
	c, err := b.localCluster()
	return c.GetName(), err
}

// localCluster returns the cluster of the local service.
func (b *Part) localCluster() (*cluster.Cluster, error) {
	if b.Config.LocalCluster != "" {
		c := &cluster.Cluster{}
		if err := envoyvalidate.Unmarshal(b.Config.LocalCluster, c); err != nil {
			return nil, fmt.Errorf("envoy_local_cluster_json: %w", err)
		}
		return c, nil
	}
	p := &b.Proxy.Proxy
	at := pipeAddress(p.LocalServiceSocketPath)
	if p.LocalServiceSocketPath == "" {
		at = SocketAddress(cmp.Or(p.LocalServiceAddress, "127.0.0.1"), p.LocalServicePort)
	}
	c := &cluster.Cluster{
		Name:                 b.ofPort(localApp),
		ClusterDiscoveryType: &cluster.Cluster_Type{Type: cluster.Cluster_STATIC},
		ConnectTimeout:       durationpb.New(milliseconds(b.Config.LocalConnectTimeoutMs, connectTimeout)),
		LoadAssignment: &endpoint.ClusterLoadAssignment{
			ClusterName: b.ofPort(localApp),
			Endpoints: []*endpoint.LocalityLbEndpoints{{LbEndpoints: []*endpoint.LbEndpoint{{
				HostIdentifier: &endpoint.LbEndpoint_Endpoint{Endpoint: &endpoint.Endpoint{Address: at}},
			}}}},
		},
	}
	if _, err := netip.ParseAddr(cmp.Or(p.LocalServiceAddress, "127.0.0.1")); err != nil && p.LocalServiceSocketPath == "" {
		resolveByDNS(c, cluster.Cluster_STRICT_DNS)
	} else if !b.checksRequests() {
		assignment, rules := c.LoadAssignment, b.ruleMetadata()
		if !b.separateRules() {
			c.CommonLbConfig = disablePanic()
		}
		if err := attachRules(assignment, rules); err != nil {
			return nil, err
		}
		c.ClusterDiscoveryType, c.LoadAssignment = &cluster.Cluster_Type{Type: cluster.Cluster_EDS}, nil
		c.EdsClusterConfig = &cluster.Cluster_EdsClusterConfig{EdsConfig: b.adsSource()}
		if err := b.Add(Endpoint, c.Name, assignment); err != nil {
			return nil, err
		}
	}
	var limits envoyconfig.Limits
	if n := b.Config.MaxInboundConnections; n > 0 {
		limit := uint32(min(n, math.MaxInt32))
		limits.MaxConnections = &limit
	}
	c.CircuitBreakers = circuitBreakers(limits)
	if b.separateRules() && c.GetType() == cluster.Cluster_EDS {
		// 0.7.0 requires Envoy's default, or the cluster is replaced. TCP connections are not retried.
		c.CircuitBreakers.Thresholds[0].MaxRetries = nil
	}
	return c, b.setLocalProtocol(c)
}

// setLocalProtocol sets the options for requests to the local service.
func (b *Part) setLocalProtocol(c *cluster.Cluster) error {
	protocol := b.protocol()
	if !b.checksRequests() { // the cluster can have the rules of open connections, and must not be replaced
		if !usesHTTP2(protocol) {
			return nil
		}
		return b.setClusterProtocol(c, protocol, xdstransport.HTTP2(xdstransport.UnlimitedStreams))
	}
	c.ConnectTimeout = durationpb.New(milliseconds(b.Config.LocalConnectTimeoutMs, backlogTimeout))
	c.PerConnectionBufferLimitBytes = b.bufferLimit(protocol)
	http2 := b.clusterHTTP2(xdstransport.LocalWindow, b.Config.MaxInboundConnections > 0)
	return errors.Join(b.setClusterProtocol(c, protocol, http2), b.closeIdleFirst(c, protocol))
}

// resolveByDNS makes a cluster resolve hostnames. IPv4 is preferred: few services on localhost listen at ::1, and few
// AWS networks route IPv6.
func resolveByDNS(c *cluster.Cluster, discovery cluster.Cluster_DiscoveryType) {
	c.ClusterDiscoveryType, c.DnsLookupFamily = &cluster.Cluster_Type{Type: discovery}, cluster.Cluster_V4_PREFERRED
}

// resolveHostnames makes a cluster resolve the hostnames of a destination's endpoints, which EDS does not support. It
// reports whether there are any.
func resolveHostnames(c *cluster.Cluster, d *destination, endpoints *endpoint.ClusterLoadAssignment) bool {
	if !d.allowHostnames || c.GetType() != cluster.Cluster_EDS || !hasHostname(d.endpoints) {
		return false
	}
	resolveByDNS(c, cluster.Cluster_STRICT_DNS)
	c.EdsClusterConfig, c.LoadAssignment = nil, endpoints
	return true
}

// upstreamCluster returns the cluster of an upstream's destination in the mesh.
func (b *Part) upstreamCluster(d *destination, settings *envoyconfig.UpstreamSettings) (*cluster.Cluster, error) {
	c, err := b.clusterWithoutTLS(d, settings)
	if err == nil {
		b.setGeneration(c)
		c.TransportSocket, err = b.upstreamTLS(d)
	}
	if err == nil && d.fallbackSocket != "" {
		err = allowFallback(c)
	}
	return c, err
}

// clusterWithoutTLS returns the cluster of a destination, with endpoints from EDS and without TLS.
func (b *Part) clusterWithoutTLS(d *destination, settings *envoyconfig.UpstreamSettings) (*cluster.Cluster, error) {
	if settings.Cluster != "" {
		c := &cluster.Cluster{}
		if err := envoyvalidate.Unmarshal(settings.Cluster, c); err != nil {
			return nil, fmt.Errorf("envoy_cluster_json: %w", err)
		}
		c.Name = d.name // referred to by listeners and endpoints
		return c, nil
	}
	c := &cluster.Cluster{
		Name:                 d.name,
		AltStatName:          d.stat,
		ClusterDiscoveryType: &cluster.Cluster_Type{Type: cluster.Cluster_EDS},
		EdsClusterConfig:     &cluster.Cluster_EdsClusterConfig{EdsConfig: b.adsSource()},
		ConnectTimeout:       durationpb.New(milliseconds(settings.ConnectTimeoutMs, d.connectTimeout)),
		CommonLbConfig:       panicThreshold(d.fallsBack || allUsable(d.endpoints)),
		CircuitBreakers:      circuitBreakers(settings.Limits),

		PerConnectionBufferLimitBytes: b.bufferLimit(d.protocol),
	}
	b.detectDeadInstances(c, d, settings.ConnectTimeoutMs > 0)
	setLoadBalancer(c, d.effectiveBalancer())
	setSlowStart(c, d.slowStart)
	limited := d.limitsInbound || settings.Limits.MaxConnections != nil
	err := b.setClusterProtocol(c, d.protocol, b.clusterHTTP2(xdstransport.MeshWindow, limited))
	if d.roots == "" { // the gateway of a peer keeps idle connections, and is far away
		err = errors.Join(err, b.closeIdleFirst(c, d.protocol))
	}
	return c, errors.Join(err, b.setOutlierDetection(c, d, settings.PassiveHealthCheck))
}

// circuitBreakers returns the limits of a cluster. Missing limits are unlimited: Envoy's defaults are 3 concurrent
// retries and 1,024 connections and requests. Route settings limit the retries of a request, and max_requests includes
// retries.
func circuitBreakers(l envoyconfig.Limits) *cluster.CircuitBreakers {
	limit := uint32(math.MaxUint32)
	return &cluster.CircuitBreakers{Thresholds: []*cluster.CircuitBreakers_Thresholds{{
		MaxConnections:     uint32Value(cmp.Or(l.MaxConnections, &limit)),
		MaxPendingRequests: uint32Value(cmp.Or(l.MaxPendingRequests, &limit)),
		MaxRequests:        uint32Value(cmp.Or(l.MaxConcurrentRequests, &limit)),
		MaxRetries:         uint32Value(&limit),
	}}}
}

func uint32Value(n *uint32) *wrapperspb.UInt32Value {
	if n == nil {
		return nil
	}
	return wrapperspb.UInt32(*n)
}

// loadAssignment returns the endpoints of a destination, with a priority for each group of proxycfg.ByPriority. Critical
// instances are included as unhealthy. Invalid addresses are left out and returned as an error.
func loadAssignment(d *destination) (*endpoint.ClusterLoadAssignment, error) {
	out := &endpoint.ClusterLoadAssignment{ClusterName: d.name, Policy: &endpoint.ClusterLoadAssignment_Policy{
		OverprovisioningFactor: wrapperspb.UInt32(math.MaxUint32), // the next priority starts only without any healthy instance
	}}
	if d.fallsBack {
		out.Endpoints = fallbackEndpoints(d)
		return out, nil
	}
	usable, invalid := usableEndpoints(d)
	for priority, group := range proxycfg.ByPriority(usable, d.locality) {
		all := &endpoint.LocalityLbEndpoints{Priority: uint32(priority)}
		for _, e := range group {
			status := core.HealthStatus_HEALTHY
			if !e.AcceptsCalls() {
				status = core.HealthStatus_UNHEALTHY
			}
			all.LbEndpoints = append(all.LbEndpoints, &endpoint.LbEndpoint{
				HostIdentifier: &endpoint.LbEndpoint_Endpoint{Endpoint: &endpoint.Endpoint{Address: SocketAddress(e.Address, e.Port)}},
				HealthStatus:   status, LoadBalancingWeight: wrapperspb.UInt32(uint32(min(max(e.Weight, 1), math.MaxUint16))),
			})
		}
		out.Endpoints = append(out.Endpoints, all)
	}
	return out, invalid
}

// usableEndpoints returns the endpoints of a destination that Envoy accepts: it rejects the whole assignment for a single
// invalid address. For instances with the same address Envoy uses the first, so only the healthy one is kept; the other
// is of a node that had the address before.
func usableEndpoints(d *destination) (usable []proxycfg.Endpoint, invalid error) {
	at, usable := make(map[string]int, len(d.endpoints)), make([]proxycfg.Endpoint, 0, len(d.endpoints))
	for _, e := range d.endpoints {
		ip, err := netip.ParseAddr(e.Address)
		host := ip.String()
		if err != nil && d.allowHostnames && configentry.IsHost(e.Address) {
			host, err = e.Address, nil
		}
		if err != nil || ip.Zone() != "" || e.Port < 1 || e.Port > math.MaxUint16 {
			invalid = fmt.Errorf("skipped an instance with an invalid address or port (address %q, port %d)", e.Address, e.Port)
			continue
		}
		e.Address = host
		address := net.JoinHostPort(host, strconv.Itoa(e.Port))
		if i, known := at[address]; !known {
			at[address], usable = len(usable), append(usable, e)
		} else if e.AcceptsCalls() || e.OnStandby() && !usable[i].AcceptsCalls() {
			usable[i] = e
		}
	}
	return usable, invalid
}

// SocketAddress returns a TCP address. A listener at :: accepts IPv4 too.
func SocketAddress(host string, port int) *core.Address {
	return &core.Address{Address: &core.Address_SocketAddress{SocketAddress: &core.SocketAddress{
		Address: host, PortSpecifier: &core.SocketAddress_PortValue{PortValue: portValue(port)}, Ipv4Compat: host == "::",
	}}}
}

func pipeAddress(path string) *core.Address {
	return &core.Address{Address: &core.Address_Pipe{Pipe: &core.Pipe{Path: path}}}
}

// AddPassthroughCluster adds a cluster for TCP connections without TLS termination.
func (b *Part) AddPassthroughCluster(name, stat string, endpoints []proxycfg.Endpoint) error {
	d := &destination{
		name: name, stat: stat, protocol: proxycfg.TCP, endpoints: b.balancedEndpoints(nil, endpoints), allowHostnames: true,
		connectTimeout: milliseconds(b.Config.ConnectTimeoutMs, connectTimeout),
	}
	c, err := b.clusterWithoutTLS(d, &envoyconfig.UpstreamSettings{})
	if err != nil {
		return err
	}
	at, invalid := loadAssignment(d)
	if invalid != nil {
		b.errs = append(b.errs, invalid)
	}
	if resolveHostnames(c, d, at) {
		return b.Add(Cluster, name, c)
	}
	return errors.Join(b.Add(Cluster, name, c), b.Add(Endpoint, name, at))
}

// hasHostname reports whether an endpoint has a hostname instead of an IP address.
func hasHostname(all []proxycfg.Endpoint) bool {
	return slices.ContainsFunc(all, func(e proxycfg.Endpoint) bool {
		_, err := netip.ParseAddr(e.Address)
		return err != nil
	})
}

// atEdge reports whether the proxy is a gateway for clients outside the mesh.
func (b *Part) atEdge() bool {
	return b.common.Kind == catalog.KindIngressGateway || b.common.Kind == catalog.KindAPIGateway
}
