package httpserver

import (
	"net/http"
	"strconv"
	"strings"
	"time"

	"github.com/lictor/lictor/internal/lib/telemetry"
)

// measure records the metrics of a request. The path label is the fixed part of the route's path; outcome is "ok",
// "forwarded" or the kind of an error. forwarded can be nil.
func (a *API) measure(row *Route, begun time.Time, outcome string, forwarded *forwardedWriter) {
	m := a.Metrics
	if m == nil {
		return
	}
	leader := "unreported"
	if a.Leads != nil {
		leader = strconv.FormatBool(a.Leads())
	}
	succeeded := outcome == "ok" || outcome == "forwarded" && (forwarded == nil || !forwarded.failed)
	if !succeeded || row.succeeded == nil {
		m.AllSince(begun, a.series(row, outcome, leader, succeeded)...)
	} else {
		known := row.succeeded.Load()
		if known == nil || known.outcome != outcome || known.leader != leader {
			known = &okSeries{outcome, leader, a.series(row, outcome, leader, true)}
			row.succeeded.Store(known)
		}
		m.AllSince(begun, known.all...)
	}
	a.countRPC(m, row, outcome)
}

// okSeries are the metrics of successful requests of a route. They are built again when this agent begins or ceases to
// serve the route itself.
type okSeries struct {
	outcome, leader string
	all             []*telemetry.Series
}

// series returns the metrics of a request.
func (a *API) series(row *Route, outcome, leader string, succeeded bool) []*telemetry.Series {
	var all []*telemetry.Series
	if !a.peer {
		all = a.clientCounters(row, succeeded)
		path, _, _ := strings.Cut(strings.TrimPrefix(row.Path, "/"), "{")
		all = append(all, telemetry.NewSeries("api.http",
			telemetry.Label{Name: "method", Value: row.Method}, telemetry.Label{Name: "path", Value: strings.ReplaceAll(path, "/", "_")}))
	}
	all = append(all, telemetry.NewSeries("http.operation",
		telemetry.Label{Name: "operation", Value: row.Operation}, telemetry.Label{Name: "outcome", Value: outcome}))
	if outcome != "forwarded" {
		for name := range strings.FieldsSeq(row.metric) {
			all = append(all, telemetry.NewSeries(name))
		}
	}
	if a.Server && outcome != "forwarded" {
		all = append(all, telemetry.NewSeries("rpc.server.call", a.callLabels(row, outcome, leader)...))
	}
	return all
}

// clientCounters returns the counters of a request to the catalog on the agent that received it.
func (a *API) clientCounters(row *Route, succeeded bool) []*telemetry.Series {
	if row.counter == "" {
		return nil
	}
	result := "client.rpc.error." + row.counter
	if succeeded {
		result = "client.api.success." + row.counter
	}
	node := telemetry.Label{Name: "node", Value: a.NodeName}
	return []*telemetry.Series{telemetry.NewCounter("client.api."+row.counter, node), telemetry.NewCounter(result, node)}
}

// callLabels returns the labels of a request served by a server. Requests on the server port come over the network, all
// others from this process.
func (a *API) callLabels(row *Route, outcome, leader string) []telemetry.Label {
	kind, from := "write", "internal"
	if row.Method == http.MethodGet {
		kind = "read"
	}
	if a.peer {
		from = "net/rpc"
	}
	return []telemetry.Label{
		{Name: "method", Value: row.Operation}, {Name: "errored", Value: strconv.FormatBool(outcome != "ok")},
		{Name: "request_type", Value: kind}, {Name: "rpc_type", Value: from}, {Name: "leader", Value: leader},
	}
}

// countRPC counts requests of other agents on a server, and forwarded requests on a client agent.
func (a *API) countRPC(m *telemetry.Metrics, row *Route, outcome string) {
	failed := outcome == "internal" || outcome == "unavailable"
	switch {
	case a.peer:
		m.Count("rpc.request", 1)
		if row.Method == http.MethodGet {
			m.Count("rpc.query", 1)
		}
		if failed {
			m.Count("rpc.request_error", 1)
		}
	case !a.Server && row.Target != Local:
		m.Count("client.rpc", 1)
		if failed {
			m.Count("client.rpc.failed", 1)
		}
	}
}
