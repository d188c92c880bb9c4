package xds

import (
	"time"

	manager "github.com/envoyproxy/go-control-plane/envoy/extensions/filters/network/http_connection_manager/v3"
	"google.golang.org/protobuf/types/known/durationpb"
)

// SlowClientTimeout is the close timeout for clients that may never read, or that use HTTP/2.
const SlowClientTimeout = 10 * time.Second

// SetCloseTimeout sets how long a closing connection waits for its client to read, before Envoy discards the rest of the
// response. The default of 1 s truncates slow downloads. The timeout also delays the end of an aborted response or a WebSocket;
// with 0 there is neither a limit nor a delay. See decision 0095.
func (b *Part) SetCloseTimeout(m *manager.HttpConnectionManager, timeout time.Duration) {
	if !b.Version.Before(customMethods) { // older releases can delay the end of every HTTP/1.0 response
		m.DelayedCloseTimeout = durationpb.New(timeout)
	}
}

// WaitForSlowProxies sets the close timeout of a listener for other proxies, which read as slowly as their applications. With 0,
// a calling Envoy would turn an early response into 503.
func (b *Part) WaitForSlowProxies(m *manager.HttpConnectionManager) {
	b.SetCloseTimeout(m, SlowClientTimeout)
}
