package callstats

import (
	"context"
	"encoding/json"
	"fmt"
	"io"
	"net/http"
	"net/http/httptest"
	"net/netip"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/lictor/lictor/internal/model/configentry"
	"github.com/lictor/lictor/internal/model/tenancy"
)

func TestLimited_KeepsPairsOfOthers(t *testing.T) {
	var h History
	report := func(accessor string, scope tenancy.Scope, from, to string, last time.Time) {
		c := call(from, to, 0, 1)
		c.Destination.Scope, c.Last, c.Reason = scope, last, strings.Repeat("<", maxReason)
		h.AddReport(&Report{Service: to, Scope: scope, Calls: []Counts{c}}, accessor)
	}
	report("shop", tenancy.Default, "web", "shop", time.Now())
	for i := range 3000 { // a namespace with many tokens and services, and later times
		report(fmt.Sprint(i), tenancy.Scope{Partition: "default", Namespace: "blog"}, "web", fmt.Sprint("s", i), time.Now().Add(time.Hour))
	}
	sent := h.AgentCounts("n1").Limited()
	text, err := json.Marshal(sent)
	kept := slices.ContainsFunc(sent.Figures, func(c Counts) bool { return c.Destination.Name == "shop" })
	if err != nil || len(text) > 512<<10 || !kept || len(sent.Gaps) == 0 {
		t.Errorf("Limited() has %d bytes, %d gaps, shop = %v, %v; want at most 512 KiB, gaps and shop", len(text), len(sent.Gaps), kept, err)
	}
}

func TestCounter_TooManyCallersLeaveAGap(t *testing.T) {
	counter := NewCounter()
	for i := range maxPending + 5 {
		counter.Add(call(fmt.Sprint("s", i), "api", 1, 0))
	}
	var h History
	reported, _ := counter.take()
	h.Add(reported...)
	if got := h.Final("n1"); len(got.Figures) != maxPending || len(got.Gaps) != 1 || got.Gaps[0].Destination.Name != "api" {
		t.Errorf("%d pairs and gaps %+v, want %d and a gap for api", len(got.Figures), got.Gaps, maxPending)
	}
}

func TestCollector_TooManyAgentsLeaveAGap(t *testing.T) {
	c := Collector{}
	for i := range maxFinal + 1 {
		c.Receive(AgentCounts{Node: fmt.Sprint(i), Final: true})
	}
	if !slices.ContainsFunc(c.Collect(t.Context()), func(a AgentCounts) bool { return len(a.Gaps) > 0 }) {
		t.Error("Collect() has no gap for the dropped counts")
	}
}

func TestChecks_CallersOfEnvoy(t *testing.T) {
	const prefix = auditPrefix + "rules.7.result."
	const web, gateway = ".caller.spiffe://a.consul/ns/team/dc/dc1/svc/v1.web", ".caller.spiffe://a.consul/gateway/mesh/dc/dc1"
	before := map[string]uint64{prefix + "allowed" + web: 2}
	now := map[string]uint64{prefix + "allowed" + web: 5, prefix + "denied" + web: 1, prefix + "denied" + gateway: 4}
	got := map[string]Check{}
	for _, c := range checks(call("web", "api", 0, 0).Destination, now, before, time.Now()) {
		got[c.Source.String()] = c.Checks[0]
	}
	if len(got) != 2 || got["team/v1.web"] != (Check{7, 4, 1}) || got[Unidentified.String()] != (Check{7, 4, 4}) {
		t.Errorf("checks() = %v, want 1 of 4 denied for team/v1.web, and the gateway's as unidentified", got)
	}
}

// The calls of an Envoy that has just started count from its start, and are kept until a report succeeds.
func TestEnvoy_LosesNoCalls(t *testing.T) {
	admin := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) {
		_, _ = io.WriteString(w, `{"stats": [{"name": "server.uptime", "value": 1},
			{"name": "cluster.api.default.dc1.internal.x.consul.upstream_rq_total", "value": 3}]}`)
	}))
	defer admin.Close()
	e := &Envoy{Admin: netip.MustParseAddrPort(admin.Listener.Addr().String())}
	e.Own = func() (configentry.Service, bool) { return call("web", "api", 0, 0).Source, true }
	ctx, stop := context.WithTimeout(t.Context(), time.Minute)
	defer stop()
	var made []uint64
	e.Run(ctx, func(all []Counts) error {
		if made = append(made, all[0].Made); len(made) == 2 {
			stop()
		}
		return io.ErrUnexpectedEOF
	})
	if !slices.Equal(made, []uint64{3, 3}) {
		t.Errorf("Run() reported %v calls, want 3 in each attempt", made)
	}
}
