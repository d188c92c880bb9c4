// Package grpcserver is the gRPC API: a table of methods, with authentication, limits and audit events as in package httpserver
// for HTTP routes. Its own methods serve xDS to proxies, with Envoy's incremental v3 API. Each stream serves one proxy
// registered with this agent.
//
// Goroutines per stream: the one of the call waits for changes of the proxy's configuration and sends them, and another
// reads requests and responds. Without a token in the call, a third checks the agent's own token again.
package grpcserver
