//go:build !linux

package raftnode

import "os"

func nextData(_ *os.File, from int64) (int64, error) { return from, nil }
