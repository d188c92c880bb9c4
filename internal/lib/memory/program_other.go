//go:build !linux

package memory

// UnmapProgram has no effect on this system.
func UnmapProgram() {}
