//go:build !linux

package timerslack

// Set does nothing on this system.
func Set() {}
