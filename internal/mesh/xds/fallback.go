package xds

import (
	cluster "github.com/envoyproxy/go-control-plane/envoy/config/cluster/v3"
	core "github.com/envoyproxy/go-control-plane/envoy/config/core/v3"
	endpoint "github.com/envoyproxy/go-control-plane/envoy/config/endpoint/v3"
	rawbuffer "github.com/envoyproxy/go-control-plane/envoy/extensions/transport_sockets/raw_buffer/v3"
	"google.golang.org/protobuf/types/known/structpb"
)

// The fallback of an upstream is an endpoint of its usual cluster, so that one update replaces the last instance by it. With a
// cluster of its own, calls would fail between the updates of endpoints and routes.

const fallbackName = "fallback"

func fallbackMatch() *structpb.Struct {
	return &structpb.Struct{Fields: map[string]*structpb.Value{fallbackName: structpb.NewBoolValue(true)}}
}

// allowFallback makes a cluster connect to the endpoint of fallbackEndpoints without TLS.
func allowFallback(c *cluster.Cluster) error {
	raw, err := Pack(&rawbuffer.RawBuffer{})
	c.TransportSocketMatches = append(c.TransportSocketMatches, &cluster.Cluster_TransportSocketMatch{
		Name: fallbackName, Match: fallbackMatch(), TransportSocket: &core.TransportSocket{
			Name: "envoy.transport_sockets.raw_buffer", ConfigType: &core.TransportSocket_TypedConfig{TypedConfig: raw},
		},
	})
	return err
}

func fallbackEndpoints(d *destination) []*endpoint.LocalityLbEndpoints {
	all := singleEndpoint(d.name, pipeAddress(d.fallbackSocket)).Endpoints
	all[0].LbEndpoints[0].Metadata = &core.Metadata{
		FilterMetadata: map[string]*structpb.Struct{"envoy.transport_socket_match": fallbackMatch()},
	}
	return all
}
