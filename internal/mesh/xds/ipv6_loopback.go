package xds

import (
	"maps"
	"slices"
	"strings"

	listener "github.com/envoyproxy/go-control-plane/envoy/config/listener/v3"
	"google.golang.org/protobuf/types/known/wrapperspb"

	"github.com/lictor/lictor/internal/mesh/proxycfg"
)

// Many clients resolve localhost to ::1 first, and some try no other address.
const (
	ipv4Loopback = "127.0.0.1"
	ipv6Loopback = "::1"
)

// localBindAddress returns the IP address of an upstream's listener.
func localBindAddress(u *proxycfg.Upstream) string {
	if u.LocalBindAddress == "" || strings.EqualFold(u.LocalBindAddress, "localhost") {
		return ipv4Loopback
	}
	return u.LocalBindAddress
}

// addIPv6Loopback makes the listener of an upstream at localhost listen on ::1 too.
func (b *Part) addIPv6Loopback(l *listener.Listener, u *proxycfg.Upstream) {
	if u.LocalBindPort <= 0 || localBindAddress(u) != ipv4Loopback || b.Version.Before(additionalAddresses) {
		return
	}
	l.AdditionalAddresses = []*listener.AdditionalAddress{{Address: SocketAddress(ipv6Loopback, u.LocalBindPort)}}
	l.Freebind = wrapperspb.Bool(true) // binds where IPv6 is disabled and ::1 does not exist
}

// sharedPorts returns the listeners of upstreams whose port another upstream has at an IPv6 address.
func sharedPorts(all []proxycfg.Upstream) (names []string) {
	for i := range all {
		if !strings.Contains(all[i].LocalBindAddress, ":") {
			continue
		}
		for j := range all {
			if i != j && all[i].LocalBindPort == all[j].LocalBindPort {
				names = append(names, ListenerName(&all[j]))
			}
		}
	}
	return names
}

// rejectedIPv6 records the listeners that Envoy has rejected because of ::1: the kernel lacks IPv6 or free binding, or
// another process has the port. It reports whether there are new ones. Envoy's message has a line for each listener.
func (m *Builder) rejectedIPv6(complaint string) (found bool) {
	for line := range strings.Lines(strings.TrimPrefix(complaint, "Error adding/updating listener(s) ")) {
		name, reason, _ := strings.Cut(line, ": ")
		ofIPv6 := strings.Contains(reason, ipv6Loopback) || strings.Contains(reason, "IPv6") || strings.Contains(reason, "socket option")
		if strings.HasPrefix(name, outboundListener+":") && strings.Contains(reason, "in use") {
			continue // the other process would get the redirected connections, so the rejection has to stay visible
		}
		if ofIPv6 && len(m.onlyIPv4) < maxOnlyIPv4 && !slices.Contains(m.onlyIPv4, name) {
			m.onlyIPv4, found = append(m.onlyIPv4, name), true
		}
	}
	return found
}

// maxOnlyIPv4 limits what the messages of a proxy can add to the memory of its stream.
const maxOnlyIPv4 = 1000

// withoutIPv6Loopback returns resources in which the named listeners do not listen on ::1.
func (m *Builder) withoutIPv6Loopback(all Resources, names []string) Resources {
	if len(names) == 0 || len(all[Listener]) == 0 {
		return all
	}
	b := &Part{Version: m.Version, out: maps.Clone(all)}
	b.out[Listener] = maps.Clone(all[Listener]) // other proxies share it
	for _, name := range names {
		l := &listener.Listener{}
		r, exists := all[Listener][name]
		switch _, custom := m.custom[name]; {
		case custom || !exists || r.Body.UnmarshalTo(l) != nil:
		case len(l.AdditionalAddresses) > 0:
			l.AdditionalAddresses, l.Freebind = nil, nil
			_ = b.Add(Listener, name, l) // it was valid with them
		case l.Freebind.GetValue(): // the transparent proxy's listener for IPv6
			delete(b.out[Listener], name)
		}
	}
	return b.out
}
