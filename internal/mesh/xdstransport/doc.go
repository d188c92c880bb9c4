// Package xdstransport has the options with which Envoy moves bytes: those of sockets, HTTP/1 and HTTP/2, with their windows,
// buffers and guards. It knows nothing of services, intentions or versions of Envoy; package xds chooses what a proxy gets.
// docs/mesh/envoy.md describes those that users notice.
package xdstransport
