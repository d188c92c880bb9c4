package catalogapi

import (
	"github.com/lictor/lictor/internal/lib/telemetry"
	"github.com/lictor/lictor/internal/model/tenancy"
)

// Callers choose tags and the names of missing services, so these must not take the place of services that exist.
var (
	serviceCounters = &telemetry.Group{Max: 4096}
	tagCounters     = &telemetry.Group{Max: 1024}
	missingCounters = &telemetry.Group{Max: 128}
)

// queryMetrics are the names of the counters for a route.
type queryMetrics struct{ query, tag, tags, notFound string }

var (
	catalogService = &queryMetrics{"catalog.service.query", "catalog.service.query-tag", "catalog.service.query-tags", "catalog.service.not-found"}
	catalogConnect = &queryMetrics{"catalog.connect.query", "catalog.connect.query-tag", "catalog.connect.query-tags", "catalog.connect.not-found"}
	healthService  = &queryMetrics{"health.service.query", "health.service.query-tag", "health.service.query-tags", "health.service.not-found"}
	healthConnect  = &queryMetrics{"health.connect.query", "health.connect.query-tag", "health.connect.query-tags", "health.connect.not-found"}
)

// countQuery counts a successful query.
func (e *Catalog) countQuery(names *queryMetrics, f *Find, found bool) {
	service := telemetry.Label{Name: "service", Value: tenancy.Fold(f.Name)}
	services, tags := serviceCounters, tagCounters
	if !found {
		services, tags = missingCounters, missingCounters
		e.Metrics.CountIn(missingCounters, names.notFound, 1, service)
	}
	e.Metrics.CountIn(services, names.query, 1, service)
	for _, name := range f.Tags {
		tag := telemetry.Label{Name: "tag", Value: tenancy.Fold(name)}
		e.Metrics.CountIn(tags, names.tags, 1, service, tag)
		if len(f.Tags) == 1 {
			e.Metrics.CountIn(tags, names.tag, 1, service, tag)
		}
	}
}
