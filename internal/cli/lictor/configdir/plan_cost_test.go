package configdir

import (
	"context"
	"encoding/json"
	"fmt"
	"runtime"
	"slices"
	"testing"

	"github.com/lictor/lictor/internal/model/configentry"
	"github.com/lictor/lictor/internal/model/observed"
	"github.com/lictor/lictor/internal/model/tenancy"
)

// newMovingCluster returns a cluster in which each service may call five others, and does so past the mesh. Every other one lacks the
// name port.
func newMovingCluster(t testing.TB, services int) (c *cluster, table []configentry.Name) {
	c = newCluster(t)
	name := func(i int) string { return fmt.Sprint("service-", (i+services)%services) }
	var reports []observed.Sockets
	for i := range services {
		c.ecsTask(name(i), fmt.Sprintf(`"name_ports":[%d]`, 80+i%2), "")
		table = append(table, configentry.Name{Name: name(i), Port: 80, Service: name(i)})
		report := observed.Sockets{Service: configentry.Service{Name: name(i), Scope: tenancy.Default}}
		var sources []map[string]string
		for n := 1; n <= 5; n++ {
			report.Calls = append(report.Calls, observed.DirectCall{Host: name(i + n), Port: 80})
			sources = append(sources, map[string]string{"Name": name(i - n), "Action": "allow"})
		}
		reports = append(reports, report)
		text, _ := json.Marshal(sources)
		c.Must("PUT", "/v1/config", fmt.Sprintf(`{"Kind":"service-intentions","Name":%q,"Sources":%s}`, name(i), text), nil)
	}
	c.Must("PUT", "/v1/config", tableJSON(table), nil)
	c.API.Mesh.Observed = func(context.Context) (*observed.List, error) { return &observed.List{Sockets: reports}, nil }
	c.API.Proxies.ObservedCalls = c.API.Mesh.Observed
	return c, table
}

func tableJSON(table []configentry.Name) string {
	text, _ := json.Marshal(table)
	return fmt.Sprintf(`{"Kind":"proxy-defaults","Name":"global","Names":%s}`, text)
}

// Allocated bytes stand in for CPU time, since they do not depend on the machine's load.
func TestPlan_CostIsLinear(t *testing.T) {
	allocated := func(services int) uint64 {
		c, table := newMovingCluster(t, services)
		var before, after runtime.MemStats
		runtime.ReadMemStats(&before)
		c.Must("GET", "/v1/connect/unreachable", "", nil)
		c.Must("PUT", "/v1/config-txn?dry-run", `[{"Verb":"set","Entry":`+tableJSON(table[1:])+`}]`, nil)
		c.Must("PUT", "/v1/config", tableJSON(table[:0]), nil)
		c.Must("PUT", "/v1/config-txn?dry-run", `[{"Verb":"set","Entry":`+tableJSON(table)+`}]`, nil)
		runtime.ReadMemStats(&after)
		return after.TotalAlloc - before.TotalAlloc
	}
	small, large := allocated(20), allocated(200)
	if large > 15*small {
		t.Errorf("20 services allocate %d bytes, and 200 allocate %d, want at most 15 times as much", small, large)
	}
}

// Ten times the services should cost about ten times as much.
func BenchmarkPlan_BySize(b *testing.B) {
	for _, services := range []int{50, 500} {
		c, table := newMovingCluster(b, services)
		measure := func(name, method, path, body string) {
			b.Run(fmt.Sprint(name, "/", services), func(b *testing.B) {
				b.ReportAllocs()
				for b.Loop() {
					c.Must(method, path, body, nil)
				}
			})
		}
		plan := func(name, entry string) {
			measure(name, "PUT", "/v1/config-txn?dry-run", `[{"Verb":"set","Entry":`+entry+`}]`)
		}

		measure("unreachable", "GET", "/v1/connect/unreachable", "")
		plan("one intention", `{"Kind":"service-intentions","Name":"service-0","Sources":[{"Name":"service-1","Action":"allow"}]}`)
		repointed := slices.Clone(table)
		repointed[0].Service = table[1].Service
		plan("one name", tableJSON(repointed))
		plan("all names removed", tableJSON(table[:0]))
		c.Must("PUT", "/v1/config", tableJSON(table[:0]), nil)
		plan("all names added", tableJSON(table))
	}
}
