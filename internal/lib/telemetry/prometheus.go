package telemetry

import (
	"bufio"
	"io"
	"runtime/debug"
	"slices"
	"strconv"
	"strings"
	"time"
)

// Format is a text format of metrics.
type Format string

// The formats, as content types.
const (
	Text        Format = "text/plain; version=0.0.4; charset=utf-8"
	OpenMetrics Format = "application/openmetrics-text; version=1.0.0; charset=utf-8"
)

// promTypes are the type names. In OpenMetrics, counters must have the suffix _total; the type unknown keeps the names
// used by dashboards.
var promTypes = map[Format]map[kind]string{
	Text:        {gauge: "gauge", counter: "counter", sample: "summary"},
	OpenMetrics: {gauge: "gauge", counter: "unknown", sample: "summary"},
}

// exposition writes metrics in a format. Flush returns the first error.
type exposition struct {
	*bufio.Writer
	format Format
}

// WritePrometheus writes all metrics in a Prometheus format: the current values of gauges, totals of counters and
// samples, and quantiles of recent samples. Names do not contain the hostname. The metrics of the Go runtime and the
// process follow.
func (m *Metrics) WritePrometheus(w io.Writer, format Format) error {
	if m == nil {
		return nil
	}
	out := exposition{bufio.NewWriter(w), format}
	_, list := m.all()
	now := m.cfg.Now()
	described := map[string]kind{}
	for i := range list {
		s := &list[i]
		if m.cfg.Retention > 0 && now.Sub(s.changed) > m.cfg.Retention {
			continue
		}
		name := promName(m.cfg.Prefix + "." + s.name)
		if before, done := described[name]; done && before != s.kind {
			continue // a name has a single type
		} else if !done {
			described[name] = s.kind
			out.describe(name, s.kind)
		}
		out.series(s, name)
	}
	for _, metric := range runtimeMetrics() {
		out.describe(metric.name, metric.kind)
		out.line(metric.name, promLabels(metric.labels...), metric.value)
	}
	out.pauses()
	if format == OpenMetrics {
		_, _ = out.WriteString("# EOF\n")
	}
	return out.Flush()
}

// describe writes the header of a metric.
func (out exposition) describe(name string, k kind) {
	_, _ = out.WriteString("# HELP " + name + " " + name + "\n# TYPE " + name + " " + promTypes[out.format][k] + "\n")
}

func (out exposition) line(name, labels string, v float64) {
	_, _ = out.WriteString(name + labels + " " + strconv.FormatFloat(v, 'g', -1, 64) + "\n")
}

// series writes the values of a series.
func (out exposition) series(s *series, name string) {
	labels := promLabels(s.labels...)
	switch s.kind {
	case gauge:
		out.line(name, labels, s.value)
	case counter:
		out.line(name, labels, s.total.sum)
	case sample:
		slices.Sort(s.recent.values)
		for _, q := range quantiles {
			with := append(s.labels[:len(s.labels):len(s.labels)], Label{"quantile", strconv.FormatFloat(q, 'g', -1, 64)})
			_, _ = out.WriteString(name + promLabels(with...) + " " + strconv.FormatFloat(quantile(s.recent.values, q), 'g', 6, 64) + "\n")
		}
		out.line(name+"_sum", labels, s.total.sum)
		out.line(name+"_count", labels, float64(s.total.count))
	}
}

// pauses writes the pauses of the garbage collector, like other Go programs.
func (out exposition) pauses() {
	const name = "go_gc_duration_seconds"
	stats := debug.GCStats{PauseQuantiles: make([]time.Duration, 5)}
	debug.ReadGCStats(&stats)
	out.describe(name, sample)
	for i, pause := range stats.PauseQuantiles {
		out.line(name, promLabels(Label{"quantile", strconv.FormatFloat(float64(i)/4, 'g', -1, 64)}), pause.Seconds())
	}
	out.line(name+"_sum", "", stats.PauseTotal.Seconds())
	out.line(name+"_count", "", float64(stats.NumGC))
}

// promName replaces invalid characters in a Prometheus name by underscores.
func promName(s string) string {
	return strings.Map(func(r rune) rune {
		if r >= 'a' && r <= 'z' || r >= 'A' && r <= 'Z' || r >= '0' && r <= '9' || r == '_' || r == ':' {
			return r
		}
		return '_'
	}, s)
}

var promEscapes = strings.NewReplacer(`\`, `\\`, `"`, `\"`, "\n", `\n`)

func promLabels(labels ...Label) string {
	if len(labels) == 0 {
		return ""
	}
	var b strings.Builder
	for i, l := range labels {
		b.WriteByte("{,"[min(i, 1)])
		b.WriteString(strings.ReplaceAll(promName(l.Name), ":", "_") + `="` + promEscapes.Replace(strings.ToValidUTF8(l.Value, "\uFFFD")) + `"`)
	}
	return b.String() + "}"
}
