//go:build !linux

package builtinproxy

import (
	"errors"
	"net"
	"net/netip"
)

// originalDestination is supported only on Linux.
func originalDestination(net.Conn) (netip.AddrPort, error) {
	return netip.AddrPort{}, errors.ErrUnsupported
}
