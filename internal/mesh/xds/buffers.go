package xds

import (
	"cmp"

	listener "github.com/envoyproxy/go-control-plane/envoy/config/listener/v3"
	route "github.com/envoyproxy/go-control-plane/envoy/config/route/v3"
	"google.golang.org/protobuf/types/known/wrapperspb"

	"github.com/lictor/lictor/internal/mesh/proxycfg"
	"github.com/lictor/lictor/internal/mesh/xdstransport"
	"github.com/lictor/lictor/internal/model/envoyconfig"
)

// Sizes in bytes. Small buffers also pass on the progress of a slow reader in small steps, each of which restarts the timeout of
// SetCloseTimeout.
const (
	edgeBuffer  = 32 << 10  // of a connection at an ingress or API gateway, as recommended by Envoy for edge proxies
	http1Buffer = 256 << 10 // of other HTTP/1 connections
	unsentLimit = 128 << 10 // in the kernel

	retryBuffer      = 1 << 20  // of a request
	http2RetryBuffer = 16 << 20 // of a request on a route with retries of its own; Envoy's default
)

// The default and the maximum of http_request_buffer_kb. By default a request is kept for retries anyway.
const (
	defaultRequestBufferKB = retryBuffer >> 10
	maxRequestBufferKB     = envoyconfig.MaxBufferKB
)

// bufferLimit limits the buffers of a connection; nil means Envoy's default of 1 MiB. The default stays for gRPC, since Envoy
// buffers whole responses for HTTP/1.1 clients, and before Envoy 1.36, where longer requests could not be retried.
func (b *Part) bufferLimit(protocol string) *wrapperspb.UInt32Value {
	switch {
	case protocol == proxycfg.GRPC || b.Version.Before(RequestBufferLimit):
		return nil
	case b.atEdge():
		return wrapperspb.UInt32(edgeBuffer)
	case protocol == proxycfg.HTTP:
		return wrapperspb.UInt32(http1Buffer)
	}
	return nil
}

// LimitBuffers limits what Envoy and the kernel keep for a slow client. protocol is "" for a listener with several.
func (b *Part) LimitBuffers(l *listener.Listener, protocol string) {
	l.PerConnectionBufferLimitBytes = b.bufferLimit(protocol)
	if !b.Version.Before(RequestBufferLimit) && onLinux && l.Address.GetPipe() == nil {
		l.SocketOptions = append(l.SocketOptions, xdstransport.UnsentLimit(unsentLimit))
	}
}

// publicProtocol returns the protocol of the public listener for LimitBuffers.
func (b *Part) publicProtocol() string {
	for _, protocol := range b.Config.PortProtocols {
		if protocol == proxycfg.GRPC {
			return ""
		}
	}
	return b.protocol()
}

// setRetryBuffers makes the length of a request that can be retried independent of the listener's buffers and windows.
func (b *Part) setRetryBuffers(host *route.VirtualHost, protocol string) {
	if b.Version.Before(RequestBufferLimit) {
		return
	}
	host.RequestBodyBufferLimit = wrapperspb.UInt64(retryBuffer)
	for _, r := range host.Routes {
		if usesHTTP2(protocol) && r.GetRoute().GetRetryPolicy() != nil {
			r.RequestBodyBufferLimit = wrapperspb.UInt64(http2RetryBuffer)
		}
	}
}

// LimitRetryBuffers replaces the sizes of a host's buffers for retries with http_retry_buffer_kb or http2_retry_buffer_kb.
func (b *Part) LimitRetryBuffers(host *route.VirtualHost, protocol string) {
	kb := 0
	switch {
	case usesHTTP2(protocol):
		kb = b.Config.RetryBufferKB
	case b.Config.HTTP1RetryBufferKB > 0:
		kb = max(b.Config.HTTP1RetryBufferKB, shortRequest>>10) // Called proxies rely on the retry of a short request.
	}
	if kb <= 0 || b.Version.Before(RequestBufferLimit) {
		return
	}
	host.RequestBodyBufferLimit = wrapperspb.UInt64(uint64(min(kb, maxRequestBufferKB)) << 10)
	for _, r := range host.Routes {
		r.RequestBodyBufferLimit = nil
	}
}

// AddRequestBuffer adds the filter that keeps an early response from truncating its request. Callers need it too, since the
// built-in proxy passes such a response on.
func (b *Part) AddRequestBuffer(c *HTTPFilters, protocol string) {
	kb := defaultRequestBufferKB
	if b.Config.RequestBufferKB != nil {
		kb = min(*b.Config.RequestBufferKB, maxRequestBufferKB)
	}
	if kb <= 0 || protocol != proxycfg.HTTP || b.Version.Before(RequestBufferLimit) {
		return
	}
	filter, err := xdstransport.RequestBuffer(uint32(kb) << 10)
	if err != nil {
		c.Err = cmp.Or(c.Err, err)
		return
	}
	c.Add("envoy.filters.http.buffer", filter)
}
