package proxycfg

import (
	"cmp"
	"math"
	"net/netip"

	"github.com/lictor/lictor/internal/model/catalog"
	"github.com/lictor/lictor/internal/model/configentry"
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

// LocalSourceKey is the key in a proxy's Config with the LocalSource of service-defaults.
const LocalSourceKey = "local_source"

// LocalSource returns the address from which a proxy connects to the host of its application, an invalid one for the default. If the
// address of the instance does not suit, it is 127.0.0.2, from which connections to an IPv6 host fail.
func LocalSource(config map[string]any, instance, host string) netip.Addr {
	if config[LocalSourceKey] != configentry.SourceInstance {
		return netip.Addr{}
	}
	from, err := netip.ParseAddr(instance)
	to, _ := netip.ParseAddr(host) // proxies prefer IPv4 for a host name
	if err != nil || from.Is6() != to.Is6() || from.IsUnspecified() || from == netip.IPv6Loopback() || instance == "127.0.0.1" {
		return netip.MustParseAddr("127.0.0.2")
	}
	return from
}
