package builtinproxy

import (
	"fmt"
	"net"
	"slices"
	"strconv"

	"github.com/hashicorp/consul/api"
	"github.com/hashicorp/consul/sdk/iptables"
)

// RedirectRules returns the iptables rules to redirect all TCP traffic of a service, in both directions, through the
// transparent proxy registered as s. Ports for metrics and exposed paths are excluded. Values already set in rules take
// precedence.
func RedirectRules(s *api.AgentService, rules iptables.Config) (iptables.Config, error) {
	settings, err := FromRegistration(s)
	if err != nil {
		return rules, err
	}
	if rules.ProxyInboundPort == 0 {
		if rules.ProxyInboundPort, err = portOf(settings.Public.Bind.Addr); err != nil {
			return rules, err
		}
	}
	if t := s.Proxy.TransparentProxy; t != nil && t.OutboundListenerPort != 0 {
		rules.ProxyOutboundPort = t.OutboundListenerPort
	}
	open := []int{}
	for _, key := range []string{metricsKey, "envoy_stats_bind_addr"} {
		c := configReader{values: s.Proxy.Config}
		at := c.text(key, "")
		if at == "" && c.err == nil {
			continue
		}
		port, err := portOf(at)
		if err != nil {
			return rules, fmt.Errorf("%s: %w", key, err)
		}
		open = append(open, port)
	}
	for _, path := range s.Proxy.Expose.Paths {
		open = append(open, path.ListenerPort)
	}
	for _, port := range open {
		if text := strconv.Itoa(port); port != 0 && !slices.Contains(rules.ExcludeInboundPorts, text) {
			rules.ExcludeInboundPorts = append(rules.ExcludeInboundPorts, text)
		}
	}
	return rules, nil
}

func portOf(addr string) (int, error) {
	_, text, err := net.SplitHostPort(addr)
	if err != nil {
		return 0, err
	}
	port, err := strconv.ParseUint(text, 10, 16)
	return int(port), err
}
