package catalogapi

import (
	"fmt"
	"strings"
	"testing"

	"github.com/lictor/lictor/internal/lib/telemetry"
)

func TestQueryCounts_Labels(t *testing.T) {
	var e Catalog
	e.queries.add(catalogService, &Find{Name: "Web", Tags: []string{"v1"}}, true)
	e.queries.add(catalogService, &Find{Name: "web"}, true)
	e.queries.add(healthConnect, &Find{Name: "api", Connect: true}, false)
	m := telemetry.New(telemetry.Config{})
	e.ObserveQueries(m)
	got := map[string]float64{}
	for _, c := range m.Summary().Counters {
		got[c.Name+" "+fmt.Sprint(c.Labels)] = c.Sum
	}
	want := map[string]float64{
		"consul.catalog.service.query map[service:web]":             2,
		"consul.catalog.service.query-tag map[service:web tag:v1]":  1,
		"consul.catalog.service.query-tags map[service:web tag:v1]": 1,
		"consul.health.connect.query map[service:api]":              1,
		"consul.health.connect.not-found map[service:api]":          1,
	}
	for name, n := range want {
		if got[name] != n {
			t.Errorf("%s is %v, not %v", name, got[name], n)
		}
	}
	if len(got) != len(want) {
		t.Errorf("got %v", got)
	}
}

func TestQueryCounts_ManyMissingServices(t *testing.T) {
	var c queryCounts
	for i := range 10 * maxMissingCounters {
		c.add(catalogService, &Find{Name: fmt.Sprint("missing", i)}, false)
	}
	c.add(catalogService, &Find{Name: "web"}, true)
	if n := len(c.missing.counters()); n != maxMissingCounters {
		t.Errorf("%d counters of missing services, not %d", n, maxMissingCounters)
	}
	if n := c.found.counters()[counterKey{catalogService.query, "web", ""}]; n == nil || n.Load() != 1 {
		t.Error("a query for an existing service is not counted")
	}
}

func TestQueryCounts_ServiceMissingForSomeTime(t *testing.T) {
	var e Catalog
	for _, found := range []bool{true, true, false, false, false, true} {
		e.queries.add(healthService, &Find{Name: "web"}, found)
	}
	m := telemetry.New(telemetry.Config{})
	e.ObserveQueries(m)
	for _, c := range m.Summary().Counters {
		if want := map[string]float64{"consul.health.service.query": 6, "consul.health.service.not-found": 3}[c.Name]; c.Sum != want {
			t.Errorf("%s is %v, not %v", c.Name, c.Sum, want)
		}
	}
}

func TestQueryCounts_LongNames(t *testing.T) {
	var c queryCounts
	long := strings.Repeat("x", maxCounterLabels+1)
	c.add(catalogService, &Find{Name: long}, false)
	c.add(catalogService, &Find{Name: "web", Tags: []string{long}}, false)
	if all := c.missing.counters(); len(all) != 2 { // the query for web, without its tag
		t.Errorf("%d counters", len(all))
	}
}
