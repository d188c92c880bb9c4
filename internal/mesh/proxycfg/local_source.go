package proxycfg

import (
	"net/netip"

	"github.com/lictor/lictor/internal/model/catalog"
	"github.com/lictor/lictor/internal/model/configentry"
)

const (
	// LocalSourceKey is the key in a proxy's Config with the LocalSource of service-defaults.
	LocalSourceKey = "local_source"
	// LocalSourceTag is the tagged address from which a sidecar calls its application unless LocalSourceKey is set. See decision 0147.
	LocalSourceTag = "local_source"
	// LocalSourceHeader is the header of the bootstrap parameters with the value for envoyconfig.Bootstrap.DirectSource.
	LocalSourceHeader = "x-lictor-local-source"
)

// serviceAddress is catalog.ServiceAddress, or its counterpart in the published client.
type serviceAddress interface {
	~struct {
		Address string
		Port    int
	}
}

// LocalSource returns the address from which a proxy connects to the host of its application, or an invalid one if the kernel chooses.
// config is merged with the config entries; instance and tagged are the proxy's registered addresses.
func LocalSource[A serviceAddress](config map[string]any, instance string, tagged map[string]A, host string) netip.Addr {
	switch config[LocalSourceKey] {
	case configentry.SourceInstance:
	case configentry.SourceLoopback:
		return netip.Addr{}
	default:
		instance = catalog.ServiceAddress(tagged[LocalSourceTag]).Address
		if instance == "" {
			return netip.Addr{}
		}
	}

	to, _ := netip.ParseAddr(host) // proxies prefer IPv4 for a host name
	to = to.Unmap()
	for _, text := range []string{instance, catalog.ServiceAddress(tagged["lan_ipv6"]).Address} {
		from, err := netip.ParseAddr(text)
		isLocalhost := from.IsUnspecified() || from == netip.IPv6Loopback() || text == "127.0.0.1"
		if err == nil && from.Is6() == to.Is6() && !isLocalhost {
			return from
		}
	}
	if to.Is6() || to.IsGlobalUnicast() { // IPv6 has one loopback address, and none reaches another machine
		return netip.Addr{}
	}
	return netip.AddrFrom4([4]byte{127, 0, 0, 2})
}

// LocalSourceOf is LocalSource for a sidecar that is merged with the config entries.
func LocalSourceOf(s *catalog.Service) netip.Addr {
	return LocalSource(s.Proxy.Config, s.Address, s.TaggedAddresses, s.Proxy.LocalServiceAddress)
}
