package xds

import (
	"math"

	core "github.com/envoyproxy/go-control-plane/envoy/config/core/v3"
	listener "github.com/envoyproxy/go-control-plane/envoy/config/listener/v3"
	connlimit "github.com/envoyproxy/go-control-plane/envoy/extensions/filters/network/connection_limit/v3"
	netrbac "github.com/envoyproxy/go-control-plane/envoy/extensions/filters/network/rbac/v3"
	"google.golang.org/protobuf/types/known/wrapperspb"
)

// inboundLimit is the name of the limit for HTTP connections, as a resource and in statistics. For TCP the local cluster has the limit.
const inboundLimit = "inbound_connection_limit"

// separateLimit reports whether the limit is a resource of its own, so that a change does not replace the listener.
func (b *Part) separateLimit() bool {
	return b.checksRequests() && !b.Version.Before(filterDiscovery)
}

// limitFilters returns the filters for max_inbound_connections.
func (b *Part) limitFilters() ([]*listener.Filter, error) {
	if b.separateLimit() {
		source := &core.ExtensionConfigSource{ConfigSource: b.adsSource(), TypeUrls: []string{
			urlPrefix + "envoy.extensions.filters.network.connection_limit.v3.ConnectionLimit",
			urlPrefix + "envoy.extensions.filters.network.rbac.v3.RBAC",
		}}
		return []*listener.Filter{{Name: b.ofPort(inboundLimit), ConfigType: &listener.Filter_ConfigDiscovery{ConfigDiscovery: source}}}, nil
	}
	if b.Config.MaxInboundConnections <= 0 || !b.checksRequests() {
		return nil, nil
	}
	filter, err := NetworkFilter(filterConnLimit, b.limitConfig())
	return []*listener.Filter{filter}, err
}

// addLimit adds the configuration for limitFilters.
func (b *Part) addLimit() error {
	if !b.separateLimit() {
		return nil
	}
	config, err := Pack(b.limitConfig())
	if err != nil {
		return err
	}
	name := b.ofPort(inboundLimit)
	return b.Add(Filter, name, &core.TypedExtensionConfig{Name: name, TypedConfig: config})
}

// limitConfig returns the limit, or else a filter without effect. A very high limit would not do: Envoy also subtracts a
// connection that an earlier filter has stopped, and rejects all callers while its count is below zero.
func (b *Part) limitConfig() message {
	if n := b.Config.MaxInboundConnections; n > 0 {
		return &connlimit.ConnectionLimit{StatPrefix: inboundLimit, MaxConnections: wrapperspb.UInt64(uint64(min(n, math.MaxInt32)))}
	}
	return &netrbac.RBAC{StatPrefix: inboundLimit}
}
