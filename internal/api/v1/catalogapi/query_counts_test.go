package catalogapi

import (
	"fmt"
	"maps"
	"strings"
	"testing"
	"time"

	"github.com/lictor/lictor/internal/lib/telemetry"
)

// countingCatalog is a catalog with metrics and their clock.
type countingCatalog struct {
	Catalog
	now time.Time
}

func newCountingCatalog() *countingCatalog {
	c := &countingCatalog{now: time.Unix(1_800_000_000, 0)}
	c.Metrics = telemetry.New(telemetry.Config{Now: func() time.Time { return c.now }})
	return c
}

// counters returns the totals of the counters about queries.
func (c *countingCatalog) counters(t *testing.T) map[string]string {
	t.Helper()
	var text strings.Builder
	if err := c.Metrics.WritePrometheus(&text, telemetry.Text); err != nil {
		t.Fatal(err)
	}
	all := map[string]string{}
	for line := range strings.Lines(text.String()) {
		if name, value, _ := strings.Cut(strings.TrimSpace(line), " "); strings.Contains(name, "{service=") {
			all[strings.TrimPrefix(name, "consul_")] = value
		}
	}
	return all
}

func (c *countingCatalog) want(t *testing.T, want map[string]string) {
	t.Helper()
	if got := c.counters(t); !maps.Equal(got, want) {
		t.Errorf("counters = %v, want %v", got, want)
	}
}

func TestQueryCounts_Labels(t *testing.T) {
	c := newCountingCatalog()
	c.countQuery(catalogService, &Find{Name: "Web", Tags: []string{"v1"}}, true)
	c.countQuery(catalogService, &Find{Name: "web"}, true)
	c.countQuery(healthConnect, &Find{Name: "api", Connect: true}, false)
	c.want(t, map[string]string{
		`catalog_service_query{service="web"}`:               "2",
		`catalog_service_query_tag{service="web",tag="v1"}`:  "1",
		`catalog_service_query_tags{service="web",tag="v1"}`: "1",
		`health_connect_query{service="api"}`:                "1",
		`health_connect_not_found{service="api"}`:            "1",
	})
}

func TestQueryCounts_ManyTagsAndMissingServices(t *testing.T) {
	c := newCountingCatalog()
	c.countQuery(catalogService, &Find{Name: "old"}, false)
	c.countQuery(catalogService, &Find{Name: "old"}, true)
	c.countQuery(catalogService, &Find{Name: "old"}, false)
	for i := range 5000 {
		c.countQuery(catalogService, &Find{Name: fmt.Sprint("missing", i)}, false)
		c.countQuery(catalogService, &Find{Name: "web", Tags: []string{fmt.Sprint("task", i)}}, true)
	}
	c.countQuery(catalogService, &Find{Name: "new", Tags: []string{"v1"}}, true)
	c.countQuery(catalogService, &Find{Name: "typo"}, false)
	got := c.counters(t)
	for name, want := range map[string]string{
		`catalog_service_query{service="old"}`:               "3",
		`catalog_service_query{service="web"}`:               "5000",
		`catalog_service_query{service="new"}`:               "1",
		`catalog_service_query_tags{service="new",tag="v1"}`: "1",
		`catalog_service_not_found{service="typo"}`:          "1",
	} {
		if got[name] != want {
			t.Errorf("%s = %q, want %s", name, got[name], want)
		}
	}
	if limit := 3 + tagCounters.Max + missingCounters.Max; len(got) > limit {
		t.Errorf("%d counters, want at most %d", len(got), limit)
	}
}

func TestQueryCounts_ServiceWithoutQueries(t *testing.T) {
	c := newCountingCatalog()
	c.countQuery(healthService, &Find{Name: "deleted", Tags: []string{"v1"}}, true)
	c.countQuery(healthService, &Find{Name: "deleted"}, false)
	for range 7 {
		c.countQuery(healthService, &Find{Name: "web"}, true)
		c.now = c.now.Add(10 * time.Minute)
	}
	c.want(t, map[string]string{`health_service_query{service="web"}`: "7"})
}

func TestQueryCounts_ServiceMissingForSomeTime(t *testing.T) {
	c := newCountingCatalog()
	for _, found := range []bool{true, true, false, false, false, true} {
		c.countQuery(healthService, &Find{Name: "web"}, found)
	}
	c.want(t, map[string]string{`health_service_query{service="web"}`: "6", `health_service_not_found{service="web"}`: "3"})
}

func TestQueryCounts_LongNames(t *testing.T) {
	c, long := newCountingCatalog(), strings.Repeat("x", 1000)
	c.countQuery(catalogService, &Find{Name: long}, false)
	c.countQuery(catalogService, &Find{Name: "web", Tags: []string{long}}, true)
	c.want(t, map[string]string{`catalog_service_query{service="web"}`: "1"})
}
