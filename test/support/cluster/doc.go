// Package cluster runs a real cluster for tests: consul processes with TLS and encrypted gossip, on separate loopback
// addresses. The traffic between agents passes a Network, which can interrupt it.
package cluster
