package xds

import (
	"net/netip"
	"testing"

	listener "github.com/envoyproxy/go-control-plane/envoy/config/listener/v3"

	"github.com/lictor/lictor/internal/mesh/proxycfg"
)

// chainFor returns the filter chain selected by Envoy for an original destination: a chain with the port or, if no
// chain has the port, a chain for any port.
func chainFor(l *listener.Listener, at netip.AddrPort) *listener.FilterChain {
	for _, port := range []uint32{uint32(at.Port()), 0} {
		best, known := l.DefaultFilterChain, false
		bits := uint32(0)
		for _, c := range l.FilterChains {
			if c.FilterChainMatch.DestinationPort.GetValue() != port {
				continue
			}
			known = true
			for _, r := range c.FilterChainMatch.PrefixRanges {
				if p := netip.PrefixFrom(netip.MustParseAddr(r.AddressPrefix), int(r.PrefixLen.Value)); p.Contains(at.Addr()) && r.PrefixLen.Value >= bits {
					best, bits = c, r.PrefixLen.Value
				}
			}
		}
		if known {
			return best
		}
	}
	return l.DefaultFilterChain
}

// The proxy would connect to itself in a loop.
func TestTransparent_DirectConnectionToListener(t *testing.T) {
	all, err := build(shop(transparent, virtual("stock", "240.0.0.7"), func(s *proxycfg.Snapshot) {
		for i, at := range []string{"10.0.0.2:15001", "[fd00::2]:15001"} {
			s.Virtual[0].Endpoints[i].Dialed = []netip.AddrPort{netip.MustParseAddrPort(at)}
		}
	}), Version{})
	if err != nil {
		t.Fatal(err)
	}
	for _, at := range []string{"127.0.0.1:15001", "[::1]:15001"} {
		l := &listener.Listener{}
		if err := all[Listener][outboundListener+":"+at].Body.UnmarshalTo(l); err != nil {
			t.Fatal(err)
		}
		if c := chainFor(l, netip.MustParseAddrPort(at)); c == nil || len(c.Filters) > 0 {
			t.Errorf("%s leads to %v", at, c)
		}
	}
}
