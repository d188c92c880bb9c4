//go:build !linux

package cluster

import (
	"errors"
	"net/netip"
)

func socketInode(_, _ netip.AddrPort) (string, error) { return "", errors.ErrUnsupported }
