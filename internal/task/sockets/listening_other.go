//go:build !linux

package sockets

import (
	"errors"
	"net/netip"
)

// HasListener is supported only on Linux.
func HasListener(netip.AddrPort) (bool, error) { return false, errors.ErrUnsupported }

// Lookup is supported only on Linux.
type Lookup struct{}

// HasListener returns false.
func (*Lookup) HasListener(netip.AddrPort) bool { return false }

// Close does nothing.
func (*Lookup) Close() {}

// Peers is supported only on Linux.
func Peers() ([]Peer, error) { return nil, errors.ErrUnsupported }
