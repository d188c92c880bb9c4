package relays

import (
	"net/netip"
	"slices"
)

// target is an address at which the application may listen.
type target struct {
	netip.AddrPort
	// source is the relay's address for connections to it: clients outside the task must not look local. It is invalid if no address
	// of the target's IP version suits.
	source netip.Addr
	// fallback is set for localhost if the clients are outside the task. Without the relay they would not reach it, so it may be a
	// private server beside the one at the task's address.
	fallback bool
}

// relayTargets returns where the application behind one of all relays may listen, the preferred address first: the one that the client
// has called, the task's others, and localhost, which can be ::1. A listener on 0.0.0.0 is thus called at the task's address, by which
// nginx selects a server.
func relayTargets(r Relay, all []Relay) (targets []target) {
	addresses := []netip.Addr{r.From.Addr()}
	for _, other := range all {
		if other.To == r.To && !isLocalhost(other.From.Addr()) {
			addresses = append(addresses, other.From.Addr())
		}
	}

	for _, addr := range append(addresses, r.To.Addr(), netip.IPv6Loopback()) {
		t := target{
			AddrPort: netip.AddrPortFrom(addr, r.To.Port()),
			source:   sourceFor(r.From.Addr(), addr, all),
			fallback: isLocalhost(addr) && !isLocalhost(r.From.Addr()),
		}
		if t.fallback && addr.Is4() && !t.source.IsValid() && !r.LoadBalancer {
			t.source = r.To.Addr().Next() // 127.0.0.2, as for the mesh's calls in a task without IPv4
		}
		if t.AddrPort != r.From && !slices.Contains(targets, t) {
			targets = append(targets, t)
		}
	}
	return targets
}

// isLocalhost is false for the other loopback addresses, which tasks have where they share a network.
func isLocalhost(addr netip.Addr) bool {
	return addr == netip.AddrFrom4([4]byte{127, 0, 0, 1}) || addr == netip.IPv6Loopback()
}

// sourceFor returns from, or else the task's address of the other IP version. Clients on localhost stay there.
func sourceFor(from, to netip.Addr, all []Relay) netip.Addr {
	if from.Is4() == to.Is4() {
		return from
	}
	for _, r := range all {
		if other := r.From.Addr(); other.Is4() == to.Is4() && other.IsLoopback() == from.IsLoopback() {
			return other
		}
	}
	return netip.Addr{}
}
