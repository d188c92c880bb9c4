package main

import (
	"fmt"
	"math"
	"slices"
	"strconv"
	"strings"
)

// figure identifies a result by its name and the number of tasks.
type figure struct {
	name  string
	tasks int
}

// results has the value of each round.
type results map[figure][]float64

// get returns the median, NaN for a figure that was not measured. For elections and failed calls it returns the worst round.
func (r results) get(name string, tasks int) float64 {
	values := r[figure{name, tasks}]
	if len(values) > 0 && (strings.HasSuffix(name, ".elections") || strings.HasSuffix(name, ".failed")) {
		return slices.Max(values)
	}
	return median(values)
}

func median(values []float64) float64 {
	if len(values) == 0 {
		return math.NaN()
	}
	sorted := slices.Sorted(slices.Values(values))
	return (sorted[(len(sorted)-1)/2] + sorted[len(sorted)/2]) / 2
}

// row is a line of the table, with one or more values.
type row struct {
	label, unit string
	values      func(results) []float64
}

func (o *options) rows() []row {
	figures := func(tasks int, names ...string) func(results) []float64 {
		return func(r results) (values []float64) {
			for _, name := range names {
				values = append(values, r.get(name, tasks))
			}
			return values
		}
	}
	bySize := func(name string) func(results) []float64 {
		return func(r results) (values []float64) {
			for _, tasks := range o.sizes() {
				values = append(values, r.get(name, tasks))
			}
			return values
		}
	}
	var counts []string
	for _, tasks := range o.sizes() {
		counts = append(counts, number(float64(tasks)))
	}
	sizes, large := " ("+strings.Join(counts, "; ")+" tasks)", number(float64(o.large))+" tasks"
	taskMemory := func(proxy string) func(results) []float64 {
		return figures(smallFleet, proxy+".memory.0", proxy+".memory.100", proxy+".memory.1000")
	}
	return append([]row{
		{"servers' CPU for a replaced real task", "ms", figures(o.tasks, "real.cpu")},
		{"for a simulated task" + sizes, "ms", bySize("ordinary.cpu")},
		{"for a task of the common service", "ms", figures(o.tasks, "common.cpu")},
		{"raft entries; logins for a replaced real task", "", figures(o.tasks, "real.entries", "real.logins")},
		{"bytes to proxies for a replaced task: xDS", "KiB", figures(o.tasks, "ordinary.bytes")},
		{"the same: built-in proxy", "KiB", figures(smallFleet, "builtin.bytes")},
		{"from passing until the last caller has it, p50: ordinary; common service", "ms", figures(o.tasks, "ordinary.delay", "common.delay")},
		{"from a real task's start until it gets calls, p50", "s", figures(o.tasks, "real.delay")},
		{"servers' idle CPU" + sizes, "ms/s", bySize("idle.cpu")},
		{"leader's peak memory" + sizes, "MiB", bySize("leader.memory")},
		{"servers' CPU for each task when all start" + sizes, "ms", bySize("start.cpu")},
		{"elections meanwhile", "", bySize("start.elections")},
		{"time to start; to replace " + large, "s", figures(o.large, "start.seconds", "replace.seconds")},
		{"elections; failed calls; calls meanwhile", "", figures(o.large, "large.elections", "large.failed", "large.calls")},
		{"the same with two leaders killed", "", figures(o.large, "failover.elections", "failover.failed", "failover.calls")},
		{"called task's memory (0; 100; 1,000 connections): built-in proxy", "MiB", taskMemory("builtin")},
		{"the same: Envoy", "MiB", taskMemory("envoy")},
		{"from the start of two sidecars to their first call, p50", "ms", figures(smallFleet, "sidecar.delay")},
		{"called sidecar's memory, p50", "MiB", figures(smallFleet, "sidecar.memory")},
		{"time to start; to replace " + number(float64(o.tasks)) + " sidecars", "s", figures(o.tasks, "sidecars.start", "sidecars.replace")},
		{"their elections; failed calls; calls", "", figures(o.tasks, "sidecars.elections", "sidecars.failed", "sidecars.calls")},
		{"servers' CPU while they call each other", "ms/s", figures(o.tasks, "sidecars.steady")},
		{"servers' CPU for a replaced sidecar", "ms", figures(o.tasks, "sidecars.cpu")},
		{"raft entries; logins for it", "", figures(o.tasks, "sidecars.entries", "sidecars.logins")},
		{"leader's peak memory with sidecars", "MiB", figures(o.tasks, "sidecars.memory")},
		{"servers' CPU while all tasks report failing paths", "ms/s", figures(o.tasks, "outage.cpu")},
		{"leader's peak memory with those", "MiB", figures(o.tasks, "outage.memory")},
	}, waitRows()...)
}

// table returns the rows that were measured, in Markdown. With two builds it has the ratio of the first to the second.
func table(rows []row, builds []*build) string {
	header := []string{"figure"}
	for _, b := range builds {
		header = append(header, b.name)
	}
	if len(builds) == 2 {
		header = append(header, "ratio")
	}
	text := ""
	for _, r := range rows {
		cells, measured := []string{r.label}, false
		for _, b := range builds {
			values := r.values(b.results)
			cells, measured = append(cells, cell(values, r.unit)), measured || slices.ContainsFunc(values, isFinite)
		}
		if len(builds) == 2 {
			ratios := r.values(builds[0].results)
			for i, baseline := range r.values(builds[1].results) {
				ratios[i] /= baseline
			}
			cells = append(cells, cell(ratios, ""))
		}
		if measured {
			text += tableLine(cells)
		}
	}
	if text == "" {
		return ""
	}
	return tableHeader(header) + text
}

func tableLine(cells []string) string { return "| " + strings.Join(cells, " | ") + " |\n" }

func tableHeader(cells []string) string {
	return tableLine(cells) + tableLine(slices.Repeat([]string{"---"}, len(cells)))
}

func isFinite(v float64) bool { return !math.IsNaN(v) && !math.IsInf(v, 0) }

func cell(values []float64, unit string) string {
	if !slices.ContainsFunc(values, isFinite) {
		return "–"
	}
	var texts []string
	for _, v := range values {
		texts = append(texts, number(v))
	}
	return strings.TrimSpace(strings.Join(texts, "; ") + " " + unit)
}

// number rounds to two significant digits, but never to the left of the decimal point.
func number(v float64) string {
	switch rounded := int(math.Round(v)); {
	case !isFinite(v):
		return "–"
	case rounded >= 1000:
		return fmt.Sprintf("%d,%03d", rounded/1000, rounded%1000)
	case math.Abs(v) >= 10:
		return strconv.Itoa(rounded)
	}
	return strconv.FormatFloat(v, 'g', 2, 64)
}
