package objects

import (
	"cmp"
	"net/http"
	"slices"
	"strconv"

	"github.com/lictor/lictor/internal/agent/ui/traffic"
	"github.com/lictor/lictor/internal/mesh/callstats"
	"github.com/lictor/lictor/internal/mesh/loadbalancer"
	"github.com/lictor/lictor/internal/model/configentry"
)

// pairFigures are the calls from or to another service in the last minute.
type pairFigures struct {
	Service configentry.Service
	Traffic callstats.Traffic
	Health  callstats.Health
}

// pairTable has the traffic of a service by caller or by upstream.
type pairTable struct {
	Title string
	Rows  []pairRow
}

type pairRow struct {
	Name, Link string // a peer's service and the load balancer have no link
	Note       string
	Figures    traffic.Figures
	Errors     []errorCount
}

// errorCount is the calls that have failed in one way.
type errorCount struct {
	Name, Note   string
	Count, Calls uint64
}

// Share returns the percentage of all calls.
func (e errorCount) Share() string { return traffic.FormatErrors(e.Count, e.Calls) }

var errorNotes = map[string]string{
	"abandoned": "the caller gave up waiting", "no response": "the connection ended early", "no connection": "no instance accepted it",
	"truncated": "the end of the response is missing", "invalid request": "the caller did not send valid HTTP",
}

// errorsOf returns the errors by status code, the most frequent first.
func errorsOf(t *callstats.Traffic) (all []errorCount) {
	calls, rest := t.Requests+t.Connections+t.Waiting, t.Errors
	for _, c := range t.Codes.Sorted() {
		status, _ := strconv.Atoi(c.Name)
		all = append(all, errorCount{c.Name, cmp.Or(errorNotes[c.Name], http.StatusText(status)), uint64(c.Count), calls})
		rest -= min(rest, uint64(c.Count))
	}
	if n := min(rest, t.Rejected()+t.Redirects()); n > uint64(len(all)) {
		all = append(all, errorCount{"3xx or 4xx", "in place of the usual successes", n, calls})
		rest -= n
	}
	if rest > uint64(len(all)) { // each count is rounded to the minute
		all = append(all, errorCount{"unknown", "the proxy reported no code", rest, calls})
	}
	if t.Waiting > 0 {
		all = append(all, errorCount{"hanging", "still without a response", t.Waiting, calls})
	}
	return all
}

// Pairs returns the tables of callers and of upstreams that have rows.
func (p servicePage) Pairs() []pairTable {
	callers := p.pairRows(p.Details.Callers)
	if c := p.Details.LoadBalancer; c != nil {
		callers = slices.Insert(callers, 0, loadBalancerRow(c))
	}
	tables := []pairTable{{"caller", callers}, {"upstream", p.pairRows(p.Details.Called)}}
	return slices.DeleteFunc(tables, func(t pairTable) bool { return len(t.Rows) == 0 })
}

func loadBalancerRow(c *loadbalancer.Calls) pairRow {
	row := pairRow{
		Name: traffic.LoadBalancerName, Note: "outside the mesh", Figures: traffic.FiguresOf(c.Traffic), Errors: errorsOf(&c.Traffic),
	}
	if c.NotMeasured != "" { // otherwise no figures mean no calls
		row.Figures = row.Figures.Rated(c.Health)
	}
	return row
}

func (p servicePage) pairRows(pairs []pairFigures) (rows []pairRow) {
	for i := range pairs {
		pair, s := &pairs[i], pairs[i].Service
		line := pairRow{
			Name: p.r.ShortName(s), Link: p.r.ServiceLink("service", s),
			Figures: traffic.FiguresOf(pair.Traffic).Rated(pair.Health), Errors: errorsOf(&pair.Traffic),
		}
		rows = append(rows, line)
	}
	return rows
}
