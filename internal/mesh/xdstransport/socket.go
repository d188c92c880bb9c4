package xdstransport

import (
	"time"

	core "github.com/envoyproxy/go-control-plane/envoy/config/core/v3"
	"google.golang.org/protobuf/types/known/wrapperspb"

	"github.com/lictor/lictor/internal/model/envoyconfig"
)

// Socket options of Linux, see socket(7) and tcp(7). Envoy closes a socket if the kernel does not know an option.
const (
	solSocket, soKeepalive = 1, 9

	solTCP          = 6
	tcpKeepIdle     = 4
	tcpKeepIntvl    = 5
	tcpKeepCnt      = 6
	tcpSynCnt       = 7
	tcpUserTimeout  = 18
	tcpNotSentLowat = 25
	tcpRTOMaxMs     = 44
)

// Keepalive are the settings for TCP keepalive, with times in seconds.
type Keepalive struct{ Idle, Interval, Probes uint32 }

// ForCluster returns the settings as a cluster has them.
func (k Keepalive) ForCluster() *core.TcpKeepalive {
	return &core.TcpKeepalive{
		KeepaliveTime: wrapperspb.UInt32(k.Idle), KeepaliveInterval: wrapperspb.UInt32(k.Interval), KeepaliveProbes: wrapperspb.UInt32(k.Probes),
	}
}

// ForListener returns the settings as socket options, which accepted sockets inherit.
func (k Keepalive) ForListener() []*core.SocketOption {
	return []*core.SocketOption{
		{Level: solSocket, Name: soKeepalive, Value: &core.SocketOption_IntValue{IntValue: 1}},
		tcpOption(tcpKeepIdle, int64(k.Idle)), tcpOption(tcpKeepIntvl, int64(k.Interval)), tcpOption(tcpKeepCnt, int64(k.Probes)),
	}
}

// SYNRetries limits how often an attempt to connect repeats its SYN.
func SYNRetries(n int64) *core.SocketOption { return tcpOption(tcpSynCnt, n) }

// UserTimeout ends a connection whose data is not acknowledged, or whose window stays zero.
func UserTimeout(d time.Duration) *core.SocketOption {
	return tcpOption(tcpUserTimeout, d.Milliseconds())
}

// RTOMax limits the time between retransmissions. It needs Linux 6.15.
func RTOMax(d time.Duration) *core.SocketOption { return tcpOption(tcpRTOMaxMs, d.Milliseconds()) }

// UnsentLimit limits the bytes that wait in a socket, but not those in flight. Without it, a full socket accepts more only after
// the client has read over 1 MB.
func UnsentLimit(bytes int64) *core.SocketOption { return tcpOption(tcpNotSentLowat, bytes) }

// DelayPortChoice is relay.DelayPortChoice for a cluster with a source address.
func DelayPortChoice() *core.SocketOption {
	return &core.SocketOption{
		Level: envoyconfig.SolIP, Name: envoyconfig.IPBindAddressNoPort, Value: &core.SocketOption_IntValue{IntValue: 1},
		State: core.SocketOption_STATE_PREBIND,
	}
}

func tcpOption(name, value int64) *core.SocketOption {
	return &core.SocketOption{Level: solTCP, Name: name, Value: &core.SocketOption_IntValue{IntValue: value}}
}
