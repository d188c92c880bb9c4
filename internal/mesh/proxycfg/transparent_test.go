package proxycfg

import (
	"net/netip"
	"testing"

	"github.com/lictor/lictor/internal/mesh/discoverychain"
	"github.com/lictor/lictor/internal/model/catalog"
)

func TestDirect_ReusedAddress(t *testing.T) {
	at := netip.MustParseAddrPort("10.0.0.1:80")
	before, now := Endpoint{Address: "10.0.0.9", Port: 1, Dialed: []netip.AddrPort{at}}, Endpoint{Address: "10.0.0.9", Port: 2, Healthy: true, Dialed: []netip.AddrPort{at}}
	service := func(name string, e ...Endpoint) Upstream {
		return Upstream{Upstream: catalog.Upstream{DestinationName: name}, Endpoints: e, Chain: &discoverychain.Chain{}}
	}
	for _, s := range []Snapshot{
		{Virtual: []Upstream{service("a", before), service("b", now)}}, {Virtual: []Upstream{service("b", now), service("a", before)}}, {Virtual: []Upstream{service("b", before, now)}},
	} {
		if d := s.DirectInstances(); len(d) != 1 || d[0].At != at || d[0].DestinationName != "b" || len(d[0].Endpoints) != 1 || d[0].Endpoints[0].Port != 2 || d[0].Chain != nil || d[0].Endpoints[0].Address != "10.0.0.1" {
			t.Errorf("%+v leads to %+v", s.Virtual, d)
		}
	}
}
