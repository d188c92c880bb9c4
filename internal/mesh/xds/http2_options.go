package xds

import (
	core "github.com/envoyproxy/go-control-plane/envoy/config/core/v3"
	manager "github.com/envoyproxy/go-control-plane/envoy/extensions/filters/network/http_connection_manager/v3"

	"github.com/lictor/lictor/internal/mesh/proxycfg"
	"github.com/lictor/lictor/internal/mesh/xdstransport"
	"github.com/lictor/lictor/internal/model/envoyconfig"
)

func usesHTTP2(protocol string) bool { return protocol == proxycfg.HTTP2 || protocol == proxycfg.GRPC }

// streamWindow returns http2_stream_window_kb in bytes, within the range that Envoy accepts.
func (b *Part) streamWindow(fallback uint32) uint32 {
	if b.Config.StreamWindowKB <= 0 {
		return fallback
	}
	return uint32(min(max(b.Config.StreamWindowKB, envoyconfig.MinWindowKB), envoyconfig.MaxBufferKB)) << 10
}

// guardedHTTP2 returns the options of a listener for clients outside the cluster, with Envoy's guards against floods.
func (b *Part) guardedHTTP2() *core.Http2ProtocolOptions {
	options := xdstransport.HTTP2(xdstransport.UnlimitedStreams)
	xdstransport.SetWindow(options, b.streamWindow(xdstransport.MeshWindow))
	return options
}

// trustHTTP2Clients sets the options of a listener for the local application or for other proxies.
func (b *Part) trustHTTP2Clients(m *manager.HttpConnectionManager, window uint32) {
	if b.Version.Before(RequestBufferLimit) { // the window also limits retries
		window = max(window, retryBuffer)
	}
	options := xdstransport.HTTP2(xdstransport.UnlimitedStreams)
	xdstransport.SetWindow(options, b.streamWindow(window))
	xdstransport.RelaxFloodGuards(options)
	if !b.Version.Before(codecLimits) {
		xdstransport.AllowResets(options)
	}
	m.Http2ProtocolOptions = options
}

// clusterHTTP2 returns the options of a cluster. If its connections are limited, each has to carry any number of streams.
func (b *Part) clusterHTTP2(window uint32, limitedConnections bool) *core.Http2ProtocolOptions {
	streams := uint32(xdstransport.SafeStreams)
	switch {
	case limitedConnections:
		streams = xdstransport.UnlimitedStreams
	case b.Config.ConcurrentStreams > 0:
		streams = uint32(min(b.Config.ConcurrentStreams, xdstransport.UnlimitedStreams))
	}
	options := xdstransport.HTTP2(streams)
	xdstransport.SetWindow(options, b.streamWindow(window))
	xdstransport.RelaxFloodGuards(options)
	if !b.Version.Before(codecLimits) {
		xdstransport.RaiseFieldLimit(options, uint32(min(max(b.Config.MaxResponseHeadersKB, 0), MaxHeadersKB)))
	}
	return options
}
