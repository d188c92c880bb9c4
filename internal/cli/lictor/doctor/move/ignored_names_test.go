package move

import (
	"strings"
	"testing"

	"github.com/lictor/lictor/internal/cli/lictor/doctor/inspect"
	"github.com/lictor/lictor/internal/mesh/proxycfg"
	"github.com/lictor/lictor/internal/model/configentry"
	"github.com/lictor/lictor/internal/model/observed"
)

// scraper has the name of api, and finds its tasks in DNS. The table was written at index 10.
func TestMove_IgnoredNames(t *testing.T) {
	const stays, restart = "api 6: its old path has to stay: scraper has its names, and calls it past the mesh", "--force-new-deployment"
	table, err := inspect.DecodeEntry([]byte(`{"Kind": "proxy-defaults", "Name": "global", "ModifyIndex": 10}`))
	if err != nil {
		t.Fatal(err)
	}
	for _, tc := range []struct {
		name                   string
		started, healthySince  uint64
		open                   int
		recent, audit          bool
		serviceConnect, inMesh bool
		want, none             string
	}{
		{name: "a pool from before the switch", started: 9, open: 1, want: restart, none: "has to stay"},
		{name: "a connection of a new task", started: 11, open: 1, want: stays, none: restart},
		{name: "the same in audit mode", started: 11, healthySince: 5, open: 1, audit: true, want: "api 4", none: restart},
		{name: "a possible fallback", started: 11, healthySince: 12, open: 1, audit: true, want: restart, none: "has to stay"},
		{name: "a new task of an enforced service", started: 11, healthySince: 12, open: 1, want: stays, none: restart},
		{name: "short connections", started: 11, recent: true, want: stays, none: restart},
		{name: "short connections of an older task", started: 9, recent: true, want: "if it ignores /etc/hosts", none: restart},
		{name: "an idle pool", started: 11, healthySince: 12, recent: true, serviceConnect: true, want: restart, none: "has to stay"},
		{name: "the same after a restart", started: 13, healthySince: 12, recent: true, serviceConnect: true, want: stays, none: restart},
		{name: "only calls of an earlier task", started: 11, inMesh: true, want: "api 6: it can be called past the mesh", none: "has to stay"},
		{name: "a rare job", started: 11, want: "api 6: not observed yet: the calls of scraper", none: "sg-api"},
		{name: "a rare job in audit mode", started: 11, audit: true, want: "api 4: not observed yet: the calls of scraper", none: "enforce"},
	} {
		m := &moveState{tableIndex: table.ModifyIndex}
		m.add("api", 8000)
		report := m.add("scraper", 9090, callTo("api", 8000))
		api, scraper := m.services[0], m.services[1]
		api.healthySince = tc.healthySince
		scraper.proxies[0].CreateIndex = tc.started
		scraper.proxies[0].Proxy.Config = map[string]any{proxycfg.NamePortsKey: []int{8000}}
		if tc.open > 0 {
			m.observed.OldPaths = []observed.OldPath{{Source: scraper.id, Destination: api.id, Connections: tc.open}}
		}
		if tc.serviceConnect {
			scraper.addServiceConnect()
		}
		if tc.inMesh {
			m.addMeshCalls(scraper.id, report.Calls)
		}
		if tc.recent {
			report.Recent = report.Calls
		}
		if tc.audit {
			m.intentions = []*configentry.Entry{(*configentry.Entry)(nil).WithMode(api.id, configentry.Audit)}
		}
		if got := m.text(); !strings.Contains(got, tc.want) || strings.Contains(got, tc.none) {
			t.Errorf("%s: the doctor shows\n%swant %q, and not %q", tc.name, got, tc.want, tc.none)
		}
	}
}
