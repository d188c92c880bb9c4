package callstats

import (
	"fmt"
	"net/http"
	"net/http/httptest"
	"net/netip"
	"strings"
	"testing"
	"time"

	"github.com/lictor/lictor/internal/model/configentry"
	"github.com/lictor/lictor/internal/model/tenancy"
)

func TestEnvoy_CountsCalls(t *testing.T) {
	const td = "d9a1a5c4-0000-4000-8000-000000000001.consul"
	counts, buckets := map[string]uint64{}, ""
	envoy := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		var all []string
		for name, n := range counts {
			all = append(all, fmt.Sprintf(`{"name": %q, "value": %d}`, "cluster."+name, n))
		}
		if buckets != "" {
			all = append(all, buckets)
		}
		_, _ = fmt.Fprintf(w, `{"stats": [%s]}`, strings.Join(all, ","))
	}))
	defer envoy.Close()
	e := &Envoy{Admin: netip.MustParseAddrPort(envoy.Listener.Addr().String()), client: envoy.Client()}
	look := func() []string {
		found, err := e.poll(t.Context(), configentry.Service{Name: "web", Scope: tenancy.Default})
		if err != nil {
			t.Fatal(err)
		}
		for i := range found {
			found[i].Allowed = found[i].Made
		}
		return countsText(found)
	}
	counts["api.default.dc1.internal."+td+".upstream_rq_total"] = 7
	if got := look(); len(got) != 0 {
		t.Errorf("what was counted before: %q", got)
	}
	counts["api.default.dc1.internal."+td+".upstream_rq_total"] = 9
	counts["failover~v2.db.team.dc1.internal."+td+".upstream_rq_total"] = 1
	counts["cache.default.pay.dc1.internal-v1."+td+".upstream_rq_active"] = 1
	counts["v1+api.default.dc1.internal."+td+".upstream_rq_total"] = 3
	counts["local_app.upstream_rq_total"] = 5
	if got := strings.Join(look(), ", "); got != "web=>api 2 0, web=>pay/default/cache 0 0, web=>team/db 1 0, web=>v1.api 3 0" {
		t.Error(got)
	}
	e.polled = e.polled.Add(-2 * time.Second)
	api, raw := "api.default.dc1.internal."+td, "raw.default.dc1.internal."+td
	for name, n := range map[string]uint64{".upstream_rq_total": 17, ".upstream_rq_completed": 10, ".upstream_rq_5xx": 3} {
		counts[api+name] = n
	}
	counts[raw+".upstream_rq_total"], counts[raw+".upstream_cx_none_healthy"] = 4, 2
	buckets = fmt.Sprintf(`{"histograms": [{"name": "cluster.%s.upstream_rq_time", "buckets": [
		{"upper_bound": 0.5, "cumulative": 1}, {"upper_bound": 1, "cumulative": 2}, {"upper_bound": 5, "cumulative": 9}, {"upper_bound": 3600000, "cumulative": 10}]}]}`, api)
	found, err := e.poll(t.Context(), configentry.Service{Name: "web", Scope: tenancy.Default})
	if err != nil {
		t.Fatal(err)
	}
	measured := map[string]Traffic{}
	for _, f := range found {
		if f.Traffic.Seconds < 2 || f.Traffic.Seconds > 60 {
			t.Errorf("%v seconds", f.Traffic.Seconds)
		}
		f.Traffic.Seconds = 0
		measured[f.Destination.Name] = f.Traffic
	}
	if want := (Traffic{Requests: 10, Errors: 3, Codes: Codes{http5xx: 3}, Latency: Latencies{0: 2, 1: 7, 12: 1}}); measured["api"] != want {
		t.Errorf("got %+v", measured["api"])
	}
	if want := (Traffic{Connections: 6, Errors: 2, Codes: Codes{CodeNoConnection: 2}}); measured["raw"] != want {
		t.Errorf("got %+v", measured["raw"])
	}
	// After a restart all counters start again, also counters with a higher value than before.
	counts[api+".upstream_rq_total"], counts[api+".upstream_rq_completed"], counts[api+".upstream_rq_5xx"] = 12, 12, 1
	if found, err = e.poll(t.Context(), configentry.Service{Name: "web", Scope: tenancy.Default}); err != nil {
		t.Fatal(err)
	}
	for _, f := range found {
		if f.Destination.Name == "api" && (f.Made != 12 || f.Traffic.Requests != 12 || f.Traffic.Errors != 1) {
			t.Errorf("after a restart: %+v", f)
		}
	}
	buckets = `{"histograms": {"supported_quantiles": [0, 25]}}` // the format of earlier releases
	delete(counts, "cache.default.pay.dc1.internal-v1."+td+".upstream_rq_active")
	if got := look(); len(got) != 0 {
		t.Errorf("nothing new: %q", got)
	}
}
