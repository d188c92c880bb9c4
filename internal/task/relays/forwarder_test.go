package relays

import (
	"net/netip"
	"strings"
	"testing"
)

func TestRelayTargets(t *testing.T) {
	for _, tc := range []struct{ name, relays, want string }{
		{"IPv4", "10.0.0.5:20080>8080", "10.0.0.5:8080<10.0.0.5 (127.0.0.1:8080<10.0.0.5) ([::1]:8080<)"},
		{
			"an IPv6 client", "[2001:db8::5]:20080>8080 10.0.0.5:20080>8080",
			"[2001:db8::5]:8080<2001:db8::5 10.0.0.5:8080<10.0.0.5 (127.0.0.1:8080<10.0.0.5) ([::1]:8080<2001:db8::5)",
		},
		{"only IPv6", "[2001:db8::5]:20080>8080", "[2001:db8::5]:8080<2001:db8::5 (127.0.0.1:8080<127.0.0.2) ([::1]:8080<2001:db8::5)"},
		{"no relay calls another", "10.0.0.5:20080>8080 10.0.0.5:8080>8080", "(127.0.0.1:8080<10.0.0.5) ([::1]:8080<)"},
		{"nor itself", "10.0.0.5:8080>8080 10.0.0.5:20080>8080", "(127.0.0.1:8080<10.0.0.5) ([::1]:8080<)"},
		{
			"localhost is no source for others", "[2001:db8::5]:8080>8081 127.0.0.1:8080>8081",
			"[2001:db8::5]:8081<2001:db8::5 (127.0.0.1:8081<127.0.0.2) ([::1]:8081<2001:db8::5)",
		},
		{"a client on localhost", "127.0.0.1:8080>8081 10.0.0.5:8080>8081", "127.0.0.1:8081<127.0.0.1 10.0.0.5:8081<127.0.0.1 [::1]:8081<"},
	} {
		var all []Relay
		f := &forwarder{forwarders: &forwarders{byAddress: map[netip.AddrPort]*forwarder{}}}
		for text := range strings.FieldsSeq(tc.relays) {
			from, port, _ := strings.Cut(text, ">")
			all = append(all, Relay{From: netip.MustParseAddrPort(from), To: netip.MustParseAddrPort("127.0.0.1:" + port)})
			f.byAddress[netip.MustParseAddrPort(from)] = new(forwarder)
		}
		var got []string
		for _, target := range relayTargets(all[0], all) {
			source, _ := target.source.MarshalText() // never fails
			text := target.String() + "<" + string(source)
			if target.fallback {
				text = "(" + text + ")"
			}
			if f.mayCall(target) {
				got = append(got, text)
			}
		}
		if strings.Join(got, " ") != tc.want {
			t.Errorf("%s: the targets and their sources are %s, want %s", tc.name, got, tc.want)
		}
	}
}
