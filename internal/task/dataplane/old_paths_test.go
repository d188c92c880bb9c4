package dataplane

import (
	"context"
	"fmt"
	"net"
	"net/netip"
	"os"
	"slices"
	"testing"

	"golang.org/x/net/dns/dnsmessage"

	"github.com/lictor/lictor/internal/mesh/proxycfg"
)

func TestOldPaths_Attribution(t *testing.T) {
	task, other := netip.MustParseAddr("127.0.1.1"), netip.MustParseAddr("127.0.1.2")
	table := []proxycfg.Name{
		{Name: "api", Port: 80, Service: "api"}, {Name: "api.shop", Port: 80, Service: "api"}, {Name: "db.shop", Port: 5432, Service: "db"},
	}
	for _, tc := range []struct {
		name, remote string
		dns          []netip.Addr
		err          error
		want         string
		lookups      int // in two reports
	}{
		{"a line with two names", "127.255.0.1:80", nil, nil, "map[api:3]", 0},
		{"through the mesh", "127.77.0.2:5432", nil, nil, "map[]", 0},
		{"between proxies", "127.0.1.1:20000", []netip.Addr{task}, nil, "map[]", 0},
		{"a task in DNS", "127.0.1.1:5432", []netip.Addr{other, task}, nil, "map[db:3]", 1},
		{"another database", "127.0.1.1:5432", []netip.Addr{other}, nil, "map[]", 1},
		{"DNS fails", "127.0.1.1:5432", nil, os.ErrDeadlineExceeded, "map[db:0]", 2},
		{"DNS may have more", "127.0.1.1:5432", slices.Repeat([]netip.Addr{other}, maxRecords), nil, "map[db:0]", 2},
	} {
		s, _ := testNameServer(t, "127.255.0.1 api api.shop\n")
		lookups := 0
		s.lookup = func(context.Context, string) ([]netip.Addr, error) { lookups++; return tc.dns, tc.err }
		r := &oldPathReporter{names: s, connections: func() (map[netip.AddrPort]int, error) {
			return map[netip.AddrPort]int{netip.MustParseAddrPort(tc.remote): 3}, nil
		}}
		for range 2 {
			if got, err := r.measure(t.Context(), table); err != nil || fmt.Sprint(got.Connections) != tc.want {
				t.Errorf("%s: measure() = %v, %v, want %s", tc.name, got, err, tc.want)
			}
		}
		if lookups != tc.lookups {
			t.Errorf("%s: %d lookups, want %d", tc.name, lookups, tc.lookups)
		}
	}
}

// Java connects to IPv4 addresses with IPv6 sockets.
func TestParseProcAddress_MappedIPv4(t *testing.T) {
	if got, err := parseProcAddress("0000000000000000FFFF00000100FF7F:1F90"); err != nil || got.String() != "127.255.0.1:8080" {
		t.Errorf("parseProcAddress() = %v, %v, want 127.255.0.1:8080", got, err)
	}
}

func TestLookup_SearchDomains(t *testing.T) {
	server, err := net.ListenPacket("udp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	defer server.Close()
	go func() {
		for packet := make([]byte, maxQuery); ; {
			var m dnsmessage.Message
			n, client, err := server.ReadFrom(packet)
			if err != nil || m.Unpack(packet[:n]) != nil {
				return
			}
			switch q := m.Questions[0]; {
			case q.Name.String() == "broken.shop.":
				m.RCode = dnsmessage.RCodeServerFailure
			case q.Name.String() != "db.shop.":
				m.RCode = dnsmessage.RCodeNameError
			case q.Type == dnsmessage.TypeA:
				header := dnsmessage.ResourceHeader{Name: q.Name, Class: q.Class}
				m.Answers = []dnsmessage.Resource{{Header: header, Body: &dnsmessage.AResource{A: [4]byte{127, 0, 1, 1}}}}
			}
			m.Response = true
			response, _ := m.Pack()
			_, _ = server.WriteTo(response, client)
		}
	}()
	for name, want := range map[string]string{"db.shop": "[127.0.1.1]", "db": "[127.0.1.1]", "gone": "[]", "broken": "[]"} {
		got, err := lookupAt(t.Context(), []string{server.LocalAddr().String()}, searchNames("search . ec2.internal shop.\n", name))
		if fmt.Sprint(got) != want || (err != nil) != (name == "broken") {
			t.Errorf("lookupAt(%s) = %v, %v, want %s", name, got, err, want)
		}
	}
}
