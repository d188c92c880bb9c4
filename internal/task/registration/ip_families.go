package registration

import (
	"maps"
	"net/netip"
	"slices"

	"github.com/hashicorp/consul/api"

	"github.com/lictor/lictor/internal/lib/taskmeta"
	"github.com/lictor/lictor/internal/mesh/proxycfg"
	"github.com/lictor/lictor/internal/task/ecsconfig"
)

// bothFamilies is the bind_address at which a proxy accepts IPv4 and IPv6.
const bothFamilies = "::"

// withIPv6 returns the Config of the task's proxy with the defaults for a task that has an IPv6 address: the proxy listens on
// it, and without IPv4 it calls others over IPv6.
func withIPv6(t *taskmeta.Task, own map[string]any) map[string]any {
	if !taskIPv6(t).IsValid() {
		return own
	}
	config := map[string]any{"bind_address": bothFamilies}
	if !slices.ContainsFunc(t.Addresses(), netip.Addr.Is4) {
		config[proxycfg.PreferIPv6Key] = true
	}
	maps.Copy(config, own)
	return config
}

// taskIPv6 returns the IPv6 address of a task. It is invalid without one.
func taskIPv6(t *taskmeta.Task) netip.Addr {
	for _, addr := range t.Addresses() {
		if addr.Is6() {
			return addr
		}
	}
	return netip.Addr{}
}

// SecondAddress returns the IPv6 address that a dual-stack task publishes beside its IPv4 address. It is "" if the
// configuration has the proxy listen or be called elsewhere.
func SecondAddress(c *ecsconfig.Config, t *taskmeta.Task) string {
	config := c.Proxy.Config
	if g := c.Gateway; g != nil {
		if config = g.Proxy.Config; g.LANAddress != nil && g.LANAddress.Address != "" {
			return ""
		}
	}
	dualStack := taskIPv6(t).IsValid() && slices.ContainsFunc(t.Addresses(), netip.Addr.Is4)
	if !dualStack || withIPv6(t, config)["bind_address"] != bothFamilies {
		return ""
	}
	return taskIPv6(t).String()
}

// tagAddresses adds both addresses of a dual-stack task to its registrations, for DNS and for callers that prefer IPv6.
func (r registration) tagAddresses(c *ecsconfig.Config, t *taskmeta.Task) registration {
	ipv6 := SecondAddress(c, t)
	for _, s := range []*api.AgentServiceRegistration{r.service, r.proxy} {
		if s == nil || ipv6 == "" {
			continue
		}
		if s.TaggedAddresses == nil {
			s.TaggedAddresses = map[string]api.ServiceAddress{}
		}
		s.TaggedAddresses["lan_ipv4"] = api.ServiceAddress{Address: t.NodeIP(), Port: s.Port}
		s.TaggedAddresses["lan_ipv6"] = api.ServiceAddress{Address: ipv6, Port: s.Port}
	}
	return r
}
