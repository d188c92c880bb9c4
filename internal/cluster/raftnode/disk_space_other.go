//go:build !(linux || darwin || freebsd || dragonfly)

package raftnode

import "errors"

func freeBytes(string) (uint64, error) { return 0, errors.ErrUnsupported }
