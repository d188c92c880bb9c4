package names

import (
	"context"
	"fmt"
	"net/netip"
	"os"
	"slices"
	"testing"

	"github.com/lictor/lictor/internal/mesh/proxycfg"
	"github.com/lictor/lictor/internal/task/sockets"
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
		r := &oldPathReporter{names: s, readSockets: func() ([]sockets.Socket, error) {
			call := sockets.Socket{Remote: netip.MustParseAddrPort(tc.remote), State: sockets.Established}
			relayed := call
			relayed.Local = netip.AddrPortFrom(call.Remote.Addr(), 61000)
			return []sockets.Socket{call, call, call, relayed}, nil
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
