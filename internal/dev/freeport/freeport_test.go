package freeport

import (
	"net"
	"testing"
)

// newPool returns the pool of another process, which is released after the test. The range differs from the range of
// Take, which other tests need.
func newPool(t *testing.T) *pool {
	p := &pool{from: minPort - 20*blockSize, to: minPort}
	t.Cleanup(func() {
		for _, c := range p.claims {
			_ = c.Close()
		}
	})
	return p
}

func TestTake(t *testing.T) {
	ports, err := Take(50)
	if err != nil {
		t.Fatal(err)
	}
	seen := map[int]bool{}
	for _, port := range ports {
		if seen[port] || port < minPort || port >= highest {
			t.Errorf("port %d of %v", port, ports)
		}
		seen[port] = true
	}
}

func TestTake_TwoProcesses(t *testing.T) {
	one, two := newPool(t), newPool(t)
	seen := map[int]bool{}
	for _, p := range []*pool{one, two} {
		for range 2 {
			ports, err := p.take(3 * blockSize / 4) // both pools together need more than one block
			if err != nil {
				t.Fatal(err)
			}
			for _, port := range ports {
				if p == one {
					seen[port] = true
				} else if seen[port] {
					t.Fatalf("both take %d", port)
				}
			}
		}
	}
	taken := one.claims[0].LocalAddr().(*net.UDPAddr).Port
	late := &pool{from: taken, to: taken + blockSize}
	if ports, err := late.take(1); err == nil {
		t.Errorf("where all blocks are claimed: %d", ports)
	}
}

func TestTake_ReusesOldestFirst(t *testing.T) {
	p := newPool(t)
	seen := map[int]bool{}
	for range 50 { // more than a block
		ports, err := p.take(10)
		if err != nil {
			t.Fatal(err)
		}
		for _, port := range ports {
			if seen[port] {
				t.Fatalf("port %d after %d others", port, len(seen))
			}
			seen[port] = true
		}
	}
}

func TestTake_LeavesBlocksToOtherProcesses(t *testing.T) {
	p := newPool(t)
	for range maxBlocks + 1 {
		if _, err := p.take(blockSize); err != nil {
			t.Fatal(err)
		}
	}
	if len(p.claims) != maxBlocks {
		t.Errorf("%d blocks", len(p.claims))
	}
}

func TestTake_PortInUse(t *testing.T) {
	ports, err := Take(1)
	if err != nil {
		t.Fatal(err)
	}
	for _, network := range []string{"tcp", "udp"} {
		var closer interface{ Close() error }
		if network == "tcp" {
			closer, err = net.Listen(network, address(ports[0]))
		} else {
			closer, err = net.ListenPacket(network, address(ports[0]))
		}
		if err != nil {
			t.Fatal(err)
		}
		if free(ports[0]) {
			t.Errorf("a port that is used for %s is free", network)
		}
		_ = closer.Close()
	}
	if !free(ports[0]) {
		t.Error("a port is not free again")
	}
}
