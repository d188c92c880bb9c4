package catalogapi

import (
	"maps"
	"strings"
	"sync"
	"sync/atomic"

	"github.com/lictor/lictor/internal/lib/telemetry"
	"github.com/lictor/lictor/internal/model/tenancy"
)

// Limits for the counters of queries. Callers choose the names of missing services, so these must not take the place of
// the others.
const (
	maxFoundCounters   = 1024
	maxMissingCounters = 128
	maxCounterLabels   = 512 // bytes of a service name and a tag
)

// queryCounts counts the queries for each service. The zero value is empty.
type queryCounts struct{ found, missing counterTable }

// queryMetrics are the names of the counters for a route.
type queryMetrics struct{ query, tag, tags, notFound string }

var (
	catalogService = &queryMetrics{"catalog.service.query", "catalog.service.query-tag", "catalog.service.query-tags", "catalog.service.not-found"}
	catalogConnect = &queryMetrics{"catalog.connect.query", "catalog.connect.query-tag", "catalog.connect.query-tags", "catalog.connect.not-found"}
	healthService  = &queryMetrics{"health.service.query", "health.service.query-tag", "health.service.query-tags", "health.service.not-found"}
	healthConnect  = &queryMetrics{"health.connect.query", "health.connect.query-tag", "health.connect.query-tags", "health.connect.not-found"}
)

// counterKey is a metric with its labels; tag is "" without this label.
type counterKey struct{ metric, service, tag string }

// add counts a successful query.
func (c *queryCounts) add(names *queryMetrics, f *Find, found bool) {
	table, limit, service := &c.found, maxFoundCounters, tenancy.Fold(f.Name)
	if !found {
		table, limit = &c.missing, maxMissingCounters
		table.add(counterKey{names.notFound, service, ""}, limit)
	}
	table.add(counterKey{names.query, service, ""}, limit)
	for _, tag := range f.Tags {
		table.add(counterKey{names.tags, service, tenancy.Fold(tag)}, limit)
	}
	if len(f.Tags) == 1 {
		table.add(counterKey{names.tag, service, tenancy.Fold(f.Tags[0])}, limit)
	}
}

// ObserveQueries updates the counters of queries in m.
func (e *Catalog) ObserveQueries(m *telemetry.Metrics) {
	totals := map[counterKey]uint64{} // both tables have counters of a service that was missing for some time
	for _, table := range []*counterTable{&e.queries.found, &e.queries.missing} {
		for key, n := range table.counters() {
			totals[key] += n.Load()
		}
	}
	for key, n := range totals {
		labels := []telemetry.Label{{Name: "service", Value: key.service}, {Name: "tag", Value: key.tag}}
		if key.tag == "" {
			labels = labels[:1]
		}
		m.CountTo(key.metric, float64(n), labels...)
	}
}

// counterTable has counters by key. Counting a known key takes no lock.
type counterTable struct {
	mu  sync.Mutex // held while a key is added
	all atomic.Pointer[map[counterKey]*atomic.Uint64]
}

func (t *counterTable) counters() map[counterKey]*atomic.Uint64 {
	if all := t.all.Load(); all != nil {
		return *all
	}
	return nil
}

// add adds one to a counter. A new key above a limit is ignored.
func (t *counterTable) add(key counterKey, limit int) {
	if n := t.counters()[key]; n != nil {
		n.Add(1)
		return
	}
	t.mu.Lock()
	defer t.mu.Unlock()
	old := t.counters()
	n := old[key]
	if n == nil {
		if len(old) >= limit || len(key.service)+len(key.tag) > maxCounterLabels {
			return
		}
		key.service, key.tag = strings.Clone(key.service), strings.Clone(key.tag) // they are parts of the request's text
		n = new(atomic.Uint64)
		next := make(map[counterKey]*atomic.Uint64, len(old)+1)
		maps.Copy(next, old)
		next[key] = n
		t.all.Store(&next)
	}
	n.Add(1)
}
