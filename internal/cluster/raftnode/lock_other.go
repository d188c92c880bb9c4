//go:build !(linux || darwin || freebsd || netbsd || openbsd || dragonfly)

package raftnode

// lock does nothing: servers do not run on this platform.
func lock(string) (unlock func() error, err error) { return func() error { return nil }, nil }
