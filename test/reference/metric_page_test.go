//go:build ci || release

package reference

import (
	"go/ast"
	"maps"
	"path"
	"strings"
	"testing"

	"github.com/lictor/lictor/internal/agent/routes"
	"github.com/lictor/lictor/test/support/refdoc"
	"github.com/lictor/lictor/test/support/tier"
)

const metricsFile = "internal/agent/metrics.txt"

// metric is a name in metricsFile.
type metric struct {
	name   string // as in the source, with * for any text
	kind   string
	labels []string
}

// readMetrics returns the metrics of metricsFile, and their page.
func readMetrics(t *testing.T) (all []metric, text string) {
	t.Helper()
	var page refdoc.Page
	page.Block("# Metrics")
	page.Block("The metrics of servers and client agents, by their names in Prometheus. Names and labels match Consul's dashboards. " +
		"Summaries have the quantiles 0.5, 0.9 and 0.99 of the last one to two minutes, or NaN without a value in that time. " +
		"Durations are in milliseconds. " +
		"[Monitoring](../operate/monitoring.md) shows how to scrape them, and the [telemetry settings](settings/telemetry.md) how to " +
		"filter them.")
	for _, fields := range lines(t, "../../../"+metricsFile) {
		if heading, ok := strings.CutPrefix(fields[0], "== "); ok {
			page.Block("## %s", heading)
			continue
		}
		head, description, _ := strings.Cut(fields[0], ": ")
		words := strings.Fields(head)
		if len(words) < 2 || description == "" {
			t.Fatalf("%s: %q needs a type, names and a description", metricsFile, fields[0])
		}
		var names []string
		for _, word := range words[1:] {
			name, labels, _ := strings.Cut(strings.TrimSuffix(word, "}"), "{")
			all = append(all, metric{name, words[0], strings.Split(labels, ",")})
			names = append(names, "consul_"+prometheus.Replace(word))
		}
		page.Item("%s (%s): %s", refdoc.Code(names...), words[0], description)
	}
	page.Block("%s", strings.TrimSpace(readFile(t, "testdata/pages/metrics.txt")))
	return all, page.String()
}

// findMetric returns the first metric that describes a name of a kind, or nil. An empty kind is any.
func findMetric(all []metric, name, kind string) *metric {
	for i, m := range all {
		matches, err := path.Match(prometheus.Replace(m.name), prometheus.Replace(name))
		if matches && err == nil && (kind == "" || m.kind == kind || m.kind == "various") {
			return &all[i]
		}
	}
	return nil
}

func TestReference_Metrics(t *testing.T) {
	tier.In(t, "ci:long")
	all, page := readMetrics(t)
	refdoc.Check(t, ".", "`"+metricsFile+"`", map[string]string{"metrics.md": page})

	recorded := recordedMetrics(t)
	for name, kind := range recorded {
		if findMetric(all, name, kind) == nil {
			t.Errorf("the %s %s has no description in %s", kind, name, metricsFile)
		}
	}
	source := readSource(t)
	for _, m := range all {
		if !strings.Contains(m.name, "*") && recorded[m.name] == "" && !source.hasMetric(m.name) {
			t.Errorf("%s has %s, which is not in the source", metricsFile, m.name)
		}
	}
}

// recorders are the functions of package telemetry, with the kind of metric that each records.
var recorders = map[string]string{
	"Gauge": "gauge", "Count": "counter", "CountTo": "counter",
	"Sample": "summary", "Since": "summary",
}

// recordedMetrics returns the kinds of the metrics with a literal name in the source, or with a name in a route table.
// TestServer_MatchesReference sees those with computed names.
func recordedMetrics(t *testing.T) map[string]string {
	t.Helper()
	kinds := maps.Clone(readSource(t).recorded)
	for _, subject := range (&routes.All{}).Subjects() {
		for _, names := range subject.Metrics {
			for name := range strings.FieldsSeq(names) {
				kinds[name] = "summary"
			}
		}
	}
	if len(kinds) < 100 {
		t.Fatalf("found only %d metrics in the source", len(kinds))
	}
	return kinds
}

// recordedMetric returns the metric of a call such as m.Gauge("name", 1). kind is "" for any other node.
func recordedMetric(node ast.Node) (name, kind string) {
	call, ok := node.(*ast.CallExpr)
	if !ok || len(call.Args) == 0 {
		return "", ""
	}
	function, ok := call.Fun.(*ast.SelectorExpr)
	if names := stringsOf(call.Args[0]); ok && len(names) == 1 {
		return names[0], recorders[function.Sel.Name]
	}
	return "", ""
}
