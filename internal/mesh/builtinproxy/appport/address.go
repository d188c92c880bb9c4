// Package appport connects the built-in proxy to its application, and steers callers away while that does not listen or accept.
package appport

// Address is where the application listens.
type Address struct {
	Network string // "tcp" or "unix"
	Addr    string // host:port, or a path
}
