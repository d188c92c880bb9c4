package xds

import (
	"runtime"
	"time"

	cluster "github.com/envoyproxy/go-control-plane/envoy/config/cluster/v3"
	core "github.com/envoyproxy/go-control-plane/envoy/config/core/v3"
	listener "github.com/envoyproxy/go-control-plane/envoy/config/listener/v3"
	"google.golang.org/protobuf/types/known/durationpb"
	"google.golang.org/protobuf/types/known/wrapperspb"

	"github.com/lictor/lictor/internal/mesh/proxycfg"
	"github.com/lictor/lictor/internal/mesh/xdstransport"
)

// The kernel detects a host that has vanished. Decision 0093 has the reasons for these options, and against HTTP/2 pings.

// onLinux is false for an agent on a developer's machine, where Envoy runs on the same system.
var onLinux = runtime.GOOS == "linux"

var (
	meshKeepalive = xdstransport.Keepalive{Idle: 10, Interval: 3, Probes: 5} // a silent connection ends after 25 s
	// With a user timeout, one lost probe ends a connection that was idle for that time.
	http2Keepalive = xdstransport.Keepalive{Idle: 2, Interval: 1, Probes: 6}
	edgeKeepalive  = xdstransport.Keepalive{Idle: 300, Interval: 75, Probes: 9} // clients outside the mesh can be on mobile networks
)

const (
	// http2UserTimeout ends a connection with unacknowledged data. It also ends one with a zero window, so it is safe only
	// for HTTP/2, where a slow reader stops its stream and not the connection.
	http2UserTimeout = 8 * time.Second
	// http2ConnectTimeout stands in for TCP_SYNCNT, whose time limit Linux replaces with the user timeout.
	http2ConnectTimeout = 3 * time.Second
	// rtoMax limits the time between retransmissions, so that the kernel gives up after about 22 s instead of 15 minutes.
	rtoMax = 1500 * time.Millisecond
	// minConnectTimeout is the least that a short request timeout leaves for connecting.
	minConnectTimeout = 500 * time.Millisecond
)

// longKeepalive keeps idle connections to the outside open in load balancers and NAT gateways of AWS, where the timeout is 350 s.
func longKeepalive() *core.TcpKeepalive {
	return &core.TcpKeepalive{KeepaliveTime: wrapperspb.UInt32(edgeKeepalive.Idle)}
}

// detectDeadInstances makes the connections of a cluster fail soon if their host vanishes.
func (b *Part) detectDeadInstances(c *cluster.Cluster, d *destination, customTimeout bool) {
	k, options, timeout := meshKeepalive, b.retransmissionOptions(), connectTimeout
	if usesHTTP2(d.protocol) {
		k, options = http2Keepalive, []*core.SocketOption{xdstransport.UserTimeout(http2UserTimeout)}
		timeout = http2ConnectTimeout
	}
	if !customTimeout && d.connectTimeout == connectTimeout {
		// Two SYNs fail after 2 or 3 s, which leaves a busy instance the whole timeout for its TLS handshake.
		options = append(options, xdstransport.SYNRetries(1))
		if d.requestTimeout > 0 && d.protocol != proxycfg.TCP { // leave time for a retry
			timeout = min(timeout, max(d.requestTimeout/2, minConnectTimeout))
		}
		c.ConnectTimeout = durationpb.New(timeout)
	}
	c.UpstreamConnectionOptions = &cluster.UpstreamConnectionOptions{TcpKeepalive: k.ForCluster()}
	if onLinux && len(options) > 0 && !b.Version.Before(optionsWithoutSource) {
		c.UpstreamBindConfig = &core.BindConfig{SocketOptions: options}
	}
}

// DetectDeadCallers makes a listener close the connections of hosts that have vanished. Accepted sockets inherit the options.
func (b *Part) DetectDeadCallers(l *listener.Listener) {
	if !onLinux {
		if !b.Version.Before(listenerKeepalive) {
			l.TcpKeepalive = longKeepalive()
		}
		return
	}
	k := edgeKeepalive
	if !b.atEdge() {
		k = meshKeepalive
	}
	l.SocketOptions = append(l.SocketOptions, k.ForListener()...)
}

// retransmissionOptions ends connections with unacknowledged data, which get no keepalive probes, if the kernel can.
// They are not for listeners: they also reset a closed socket whose reader pauses for 3 s before the end of a response.
func (b *Part) retransmissionOptions() []*core.SocketOption {
	if !b.parent.RTOMax {
		return nil
	}
	return []*core.SocketOption{xdstransport.RTOMax(rtoMax)}
}
