package sockets

import (
	"io"
	"maps"
	"math/rand/v2"
	"net"
	"net/netip"
	"slices"
	"testing"
)

// The oracle is the clients' own record of the addresses from which they have called.
func TestSampler_FindsEveryShortClient(t *testing.T) {
	// All sockets are in one network namespace here, so Linux also caches the server as a peer of each client. It hashes only the peer's
	// address, and keeps six entries in a bucket. With one address for the server, those entries would evict a client in its bucket.
	call := func(from netip.Addr) (closeConnection func()) {
		octets := from.As4()
		server := net.IPv4(127, 34, octets[2], octets[3])
		listener, err := net.ListenTCP("tcp4", &net.TCPAddr{IP: server})
		if err != nil {
			t.Fatal(err)
		}
		defer listener.Close()

		dialer := net.Dialer{LocalAddr: net.TCPAddrFromAddrPort(netip.AddrPortFrom(from, 0))}
		client, err := dialer.Dial("tcp4", listener.Addr().String())
		if err != nil {
			t.Fatal(err)
		}
		accepted, err := listener.Accept()
		if err != nil {
			t.Fatal(err)
		}
		return func() {
			client.Close()
			_, _ = io.Copy(io.Discard, accepted)
			accepted.Close()
		}
	}
	network := [4]byte{127, 33, byte(rand.N(256))} // the kernel remembers earlier runs
	client := func(n int) netip.Addr { return netip.AddrFrom4([4]byte{network[0], network[1], network[2], byte(n)}) }

	var sampler Sampler
	sample := func() (unseen []netip.Addr) {
		_, peers, err := sampler.Sample()
		if err != nil {
			t.Fatal(err)
		}
		for _, p := range peers {
			if netip.PrefixFrom(client(0), 24).Contains(p.Remote) {
				unseen = append(unseen, p.Remote)
			}
		}
		slices.SortFunc(unseen, netip.Addr.Compare)
		return unseen
	}

	call(client(250))()
	if got := sample(); len(got) > 0 {
		t.Errorf("the first Sample() has the peers %v, want none", got)
	}
	closePooled := call(client(251))
	called := map[netip.Addr]bool{}
	for round := range 3 {
		current := map[netip.Addr]bool{}
		for range 200 {
			from := client(1 + rand.N(200))
			call(from)()
			current[from] = true
		}
		maps.Copy(called, current)
		if round == 1 {
			closePooled()
		}

		got := sample()
		for from := range current {
			if !slices.Contains(got, from) {
				t.Errorf("round %d: Sample() lacks the client %s", round, from)
			}
		}
		for _, from := range got {
			if !called[from] && from != client(250) { // which may be within the resolution of the clock
				t.Errorf("round %d: Sample() has %s, whose connection was sampled", round, from)
			}
		}
	}
}
