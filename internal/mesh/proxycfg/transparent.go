package proxycfg

import (
	"cmp"
	"maps"
	"net/netip"
	"slices"

	"github.com/lictor/lictor/internal/mesh/intention"
	"github.com/lictor/lictor/internal/model/catalog"
	"github.com/lictor/lictor/internal/model/configentry"
)

// ModeTransparent is the mode of proxies that receive all outgoing connections of their service.
const ModeTransparent = "transparent"

// DefaultOutboundPort is the default port for redirected connections.
const DefaultOutboundPort = 15001

// OutboundPort returns the port for redirected outgoing connections, 0 if the proxy is not transparent.
func OutboundPort(p *catalog.Proxy) int {
	if p.Mode != ModeTransparent {
		return 0
	}
	if p.TransparentProxy == nil {
		return DefaultOutboundPort
	}
	return cmp.Or(p.TransparentProxy.OutboundListenerPort, DefaultOutboundPort)
}

// VirtualIPs is the range reserved for virtual IPs.
var VirtualIPs = netip.MustParsePrefix("240.0.0.0/4")

// MeshOnly reports whether transparent proxies allow only mesh destinations.
func (s *Snapshot) MeshOnly() bool {
	return s.Mesh != nil && s.Mesh.TransparentProxy.MeshDestinationsOnly
}

// DirectInstance is an instance called by its own address.
type DirectInstance struct {
	At       netip.AddrPort // address of the service as used by clients
	Upstream                // with this instance only, and without a discovery chain, since the client has chosen the instance
}

// DirectInstances returns the instances that can be called by their own addresses, sorted by address. For the same address the
// healthy one is returned: the other belongs to a task that had the address before.
func (s *Snapshot) DirectInstances() []DirectInstance {
	found := map[netip.AddrPort]DirectInstance{}
	for _, u := range s.Virtual {
		for _, e := range u.Endpoints {
			for _, at := range e.Dialed {
				if old, found := found[at]; VirtualIPs.Contains(at.Addr()) || found && (old.Endpoints[0].Healthy || !e.Healthy) {
					continue
				}
				one := DirectInstance{at, u}
				e.Address = at.Addr().String() // the registered address could be of another machine
				one.Endpoints, one.Chain, one.Targets = []Endpoint{e}, nil, nil
				found[at] = one
			}
		}
	}
	return slices.SortedFunc(maps.Values(found), func(a, b DirectInstance) int { return a.At.Compare(b.At) })
}

// CanCall reports whether source may call destination, at least with some requests. For intentions and defaultAllow
// see intention.Decide.
func CanCall(source, destination configentry.Service, intentions []intention.Intention, defaultAllow bool) bool {
	d := intention.Evaluate(source, destination, intentions, defaultAllow)
	return d.Allowed || d.By != nil && d.By.ByRequest()
}
