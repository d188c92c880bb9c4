package probe

import (
	"cmp"
	"context"
	"net"
	"net/netip"
	"slices"
	"strconv"

	"github.com/lictor/lictor/internal/task/ecsconfig"
	"github.com/lictor/lictor/internal/task/sockets"
	"github.com/lictor/lictor/internal/task/taskenv"
)

const ipv6Loopback = "::1"

func isLoopback(host string) bool { return host == loopback || host == ipv6Loopback }

// possibleHosts returns the addresses at which a listener is the application's, in the order of preference.
func (p *Port) possibleHosts(t *taskenv.Env) []string {
	c := t.Config
	var own []string
	for _, addr := range t.Task.Addresses() {
		if host := addr.String(); !isLoopback(host) && !slices.Contains(own, host) {
			own = append(own, host)
		}
	}
	if c.Application.Outside == ecsconfig.OutsideClosed {
		own = nil // an application that is open there must not look healthy
	}

	var hosts []string
	switch {
	case p.fixed != "" && c.Application.Listen != "":
		hosts = []string{p.fixed}
	case p.fixed != "":
		hosts = slices.Compact([]string{p.fixed, t.Task.NodeIP()})
	case p.relayed:
		hosts = slices.Concat([]string{loopback, ipv6Loopback}, own)
	default:
		hosts = slices.Concat([]string{loopback}, own, []string{ipv6Loopback}) // in an IPv4 task, calls to ::1 come from localhost
	}

	for _, u := range c.Proxy.Upstreams { // there the proxy would accept the connection
		if bind := cmp.Or(u.LocalBindAddress, loopback); u.LocalBindPort == p.port {
			hosts = slices.DeleteFunc(hosts, func(host string) bool { return host == bind || bind == loopback && host == ipv6Loopback })
		}
	}
	return hosts
}

// findHost returns the first host that accepts a connection, or "".
func (p *Port) findHost(ctx context.Context) string {
	accepts := func(host string) bool { return p.acceptsAt(ctx, host) }
	found := slices.IndexFunc(p.hosts, accepts)
	if found < 0 {
		return ""
	}
	if p.hosts[found] != p.lastHost { // the application may have begun to listen on 0.0.0.0 between two attempts
		if preferred := slices.IndexFunc(p.hosts[:found], accepts); preferred >= 0 {
			return p.hosts[preferred]
		}
	}
	return p.hosts[found]
}

func (p *Port) acceptsAt(ctx context.Context, host string) bool {
	if p.relayed && isLoopback(p.lastHost) && !isLoopback(host) {
		return false // the relay outlives the application's listener by a moment
	}
	addr := net.JoinHostPort(host, strconv.Itoa(p.port))
	if at, err := netip.ParseAddrPort(addr); err == nil && host != p.hosts[0] && !MayListen(at) {
		return false
	}
	return Accepts(ctx, addr)
}

// MayListen reports whether a connection to an address is worth trying. One to an address that the task's metadata has, but its
// network lacks, could take until its timeout.
func MayListen(at netip.AddrPort) bool {
	found, err := sockets.HasListener(at)
	return found || err != nil
}

// listedHost returns the first host for which the kernel lists a listener, or "".
func (p *Port) listedHost() (string, error) {
	for _, host := range p.hosts {
		at, err := netip.ParseAddrPort(net.JoinHostPort(host, strconv.Itoa(p.port)))
		if err != nil {
			return "", err
		}
		if found, err := sockets.HasListener(at); found || err != nil {
			return host, err
		}
	}
	return "", nil
}

// Host returns the address to which the proxy has to connect, according to the last check. It returns "" if the configuration sets
// the address, or if no port accepted a connection. A proxy has one address for all ports, so the default port wins a conflict.
func (p *Port) Host(ctx context.Context) string {
	open := slices.DeleteFunc(p.all(), func(port *Port) bool { return !port.open })
	if len(open) == 0 || p.fixed != "" {
		return ""
	}

	unreachable := func(host string) int {
		return slices.IndexFunc(open, func(port *Port) bool {
			return port.lastHost != host && (!slices.Contains(port.hosts, host) || !port.acceptsAt(ctx, host))
		})
	}
	for _, port := range open {
		if unreachable(port.lastHost) < 0 {
			return port.lastHost
		}
	}

	host := open[0].lastHost
	if i := unreachable(host); i >= 0 {
		open[i].warnUnreachable(host, "listen on one address at all ports, or on 0.0.0.0")
	}
	return host
}

func (p *Port) warnUnreachable(proxyHost, remedy string) {
	if !p.warned {
		p.log.Warn("calls through the mesh cannot reach the application",
			"port", p.port, "listens_on", p.lastHost, "proxy_connects_to", proxyHost, "remedy", remedy)
	}
	p.warned = true
}
