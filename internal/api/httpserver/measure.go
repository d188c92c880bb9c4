package httpserver

import (
	"net/http"
	"strconv"
	"strings"
	"time"

	"github.com/lictor/lictor/internal/lib/telemetry"
)

// measure records the metrics of a request. The path label is the fixed part of the route's path; outcome is "ok",
// "forwarded", "aborted" or the kind of an error. forwarded can be nil.
func (a *API) measure(row *Route, begun time.Time, outcome string, forwarded *forwardedWriter) {
	m := a.Metrics
	if m == nil {
		return
	}
	if !a.peer {
		a.countClient(row, outcome == "ok" || outcome == "forwarded" && (forwarded == nil || !forwarded.failed))
		path, _, _ := strings.Cut(strings.TrimPrefix(row.Path, "/"), "{")
		m.Since("api.http", begun,
			telemetry.Label{Name: "method", Value: row.Method}, telemetry.Label{Name: "path", Value: strings.ReplaceAll(path, "/", "_")})
	}
	m.Since("http.operation", begun,
		telemetry.Label{Name: "operation", Value: row.Operation}, telemetry.Label{Name: "outcome", Value: outcome})
	if outcome != "forwarded" {
		for name := range strings.FieldsSeq(row.metric) {
			m.Since(name, begun)
		}
		if a.Server {
			m.Since("rpc.server.call", begun, a.callLabels(row, outcome)...)
		}
	}
	a.countRPC(m, row, outcome)
}

// countClient counts a request to the catalog on the agent that received it.
func (a *API) countClient(row *Route, succeeded bool) {
	if row.counter == "" {
		return
	}
	result := "client.rpc.error." + row.counter
	if succeeded {
		result = "client.api.success." + row.counter
	}
	node := telemetry.Label{Name: "node", Value: a.NodeName}
	a.Metrics.Count("client.api."+row.counter, 1, node)
	a.Metrics.Count(result, 1, node)
}

// callLabels returns the labels of a request served by a server. Requests on the server port come over the network, all
// others from this process.
func (a *API) callLabels(row *Route, outcome string) []telemetry.Label {
	kind, from, leader := "write", "internal", "unreported"
	if a.Leads != nil {
		leader = strconv.FormatBool(a.Leads())
	}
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
