//go:build !linux

package sockets

import (
	"errors"
	"net"
	"net/netip"
)

// OriginalDestination is supported only on Linux.
func OriginalDestination(net.Conn) (netip.AddrPort, error) {
	return netip.AddrPort{}, errors.ErrUnsupported
}
