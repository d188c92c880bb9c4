package proxycfg

import (
	"cmp"
	"math"
	"net/netip"

	"github.com/lictor/lictor/internal/model/catalog"
)

// LocalAddressHeader is the header of the bootstrap parameters with the value for envoyconfig.Bootstrap.Direct.
const LocalAddressHeader = "x-lictor-local-address"

// LocalAddress returns the address of a sidecar's service. It is invalid for a hostname or a Unix socket.
func LocalAddress(p *catalog.Proxy) netip.AddrPort {
	ip, err := netip.ParseAddr(cmp.Or(p.LocalServiceAddress, "127.0.0.1"))
	if err != nil || ip.Zone() != "" || p.LocalServiceSocketPath != "" || p.LocalServicePort < 1 || p.LocalServicePort > math.MaxUint16 {
		return netip.AddrPort{}
	}
	return netip.AddrPortFrom(ip, uint16(p.LocalServicePort))
}
