// Package limit limits the resources used by clients: concurrent use, memory, rates, and slots with a queue. Usage is
// counted by source, so that a single busy source leaves capacity for others. The size of every table is limited too.
package limit

import (
	"context"
	"net/netip"
)

// sourceBits is the usual prefix length of a customer's IPv6 network.
const sourceBits = 64

// SourceOf returns the source for a remote address ("ip:port"): an IPv4 address, or the /64 network of an IPv6 address.
// For connections without an IP address, such as Unix sockets, the source is "local".
func SourceOf(remote string) string {
	peer, err := netip.ParseAddrPort(remote)
	if err != nil {
		return "local"
	}
	return SourceOfAddr(peer.Addr())
}

// SourceOfAddr is SourceOf for an address without a port.
func SourceOfAddr(addr netip.Addr) string {
	addr = addr.Unmap().WithZone("")
	if addr.Is4() {
		return addr.String()
	}
	network, _ := addr.Prefix(sourceBits) // cannot fail for an IPv6 address
	return network.String()
}

type sourceKey struct{}

// WithSource returns a context with a source for Source.
func WithSource(ctx context.Context, source string) context.Context {
	return context.WithValue(ctx, sourceKey{}, source)
}

// Source returns the source of the request in ctx, "" if unknown.
func Source(ctx context.Context) string {
	source, _ := ctx.Value(sourceKey{}).(string)
	return source
}
