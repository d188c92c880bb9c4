//go:build ci || release

package main

import (
	"encoding/xml"
	"io"
	"strings"
	"testing"

	"github.com/lictor/lictor/test/support/tier"
)

func TestParseFlags_Invalid(t *testing.T) {
	tier.In(t, "release:benchmarks")
	for args, want := range map[string]string{
		"-n 130":           "multiples of 20",
		"-large 80":        "from 100",
		"-replace 0":       "must be positive",
		"-rounds 0":        "must be positive",
		"-only fleet,slow": `unknown phase "slow"`,
		"old/consul":       "unexpected argument",
	} {
		if _, err := parseFlags(strings.Fields(args), io.Discard); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("parseFlags(%q) = %v, want %q", args, err, want)
		}
	}
}

func exampleBuilds() []*build {
	return []*build{
		{name: "new", results: results{{"ordinary.cpu", 100}: {2.5}, {"ordinary.cpu", 1000}: {90, 30, 20}, {"start.elections", 1000}: {0}}},
		{name: "old", results: results{{"ordinary.cpu", 1000}: {1200}, {"start.elections", 1000}: {0}}},
	}
}

func TestTable_MediansAndRatios(t *testing.T) {
	tier.In(t, "release:benchmarks")
	o := &options{tasks: 1000, large: 4000, phases: phases}
	const want = `| figure | new | old | ratio |
| --- | --- | --- | --- |
| for a simulated task (100; 1,000; 4,000 tasks) | 2.5; 30; – ms | –; 1,200; – ms | –; 0.025; – |
| elections meanwhile | –; 0; – | –; 0; – | – |
`
	if got := table(o.rows(), exampleBuilds()); got != want {
		t.Errorf("table() =\n%swant\n%s", got, want)
	}
}

// A median would hide the elections and failed calls of a minority of rounds.
func TestTable_WorstRound(t *testing.T) {
	tier.In(t, "release:benchmarks")
	o := &options{tasks: 1000, large: 4000, phases: phases}
	b := &build{name: "new", results: results{
		{"start.elections", 1000}: {0, 2, 0},
		{"large.elections", 4000}: {1, 0, 0}, {"large.failed", 4000}: {0, 0, 7}, {"large.calls", 4000}: {10, 30, 20},
	}}
	const want = `| figure | new |
| --- | --- |
| elections meanwhile | –; 2; – |
| elections; failed calls; calls meanwhile | 1; 7; 20 |
`
	if got := table(o.rows(), []*build{b}); got != want {
		t.Errorf("table() =\n%swant\n%s", got, want)
	}
}

func TestPlot_MissingFigures(t *testing.T) {
	tier.In(t, "release:benchmarks")
	svg := plot([]int{100, 1000, 4000}, exampleBuilds())
	var image struct {
		Points []struct{} `xml:"g>circle"`
	}
	if err := xml.Unmarshal([]byte(svg), &image); err != nil || len(image.Points) != 3 || strings.Contains(svg, "NaN") {
		t.Errorf("plot() has %d points and the error %v, want 3 points:\n%s", len(image.Points), err, svg)
	}
}

func TestCallTable_AddedLatencyAndRatios(t *testing.T) {
	tier.In(t, "release:benchmarks")
	b := &build{name: "new", results: results{}}
	if got := callTable(b); got != "" {
		t.Errorf("callTable() without figures = %q, want none", got)
	}
	for path, micros := range map[string]float64{direct: 40, haproxyPair: 140, "built-in": 120, "built-in" + byName: 160} {
		for _, load := range callLoads {
			b.results[figure{callFigure(path, load), smallFleet}] = []float64{micros}
		}
	}
	const want = `| HAProxy | 100 µs | 140 µs | 140 µs | 140 µs |
| built-in | 80 µs (0.80 ×) | 120 µs (0.86 ×) | 120 µs (0.86 ×) | 120 µs (0.86 ×) |
| built-in, by name | 120 µs (1.50 ×) | 160 µs (1.33 ×) | 160 µs (1.33 ×) | 160 µs (1.33 ×) |
`
	if got := callTable(b); !strings.Contains(got, want) {
		t.Errorf("callTable() =\n%swant the rows\n%s", got, want)
	}
}

func TestProxyTable_Ratios(t *testing.T) {
	tier.In(t, "release:benchmarks")
	b := &build{name: "new", results: results{}}
	figures := map[string]float64{direct: 40, haproxyPair: 160, haproxyPair + oneThread: 140, "built-in": 120, baselinePair.label: 240}
	for path, micros := range figures {
		for _, load := range proxyLoads {
			b.results[figure{proxyFigure(path, load), smallFleet}] = []float64{micros}
		}
	}
	const want = `| built-in | 80 µs | 120 µs | 120 µs | 120 µs | 120 µs | 120 µs | 120 µs |
| against HAProxy | 0.80 × 100 µs | 0.86 × 140 µs | 0.86 × 140 µs | 0.86 × 140 µs | 0.86 × 140 µs | 0.86 × 140 µs | 0.86 × 140 µs |
| against the baseline | 0.40 × 200 µs | 0.50 × 240 µs | 0.50 × 240 µs | 0.50 × 240 µs | 0.50 × 240 µs | 0.50 × 240 µs | 0.50 × 240 µs |
`
	if got := proxyTable(b); !strings.HasSuffix(got, want) {
		t.Errorf("proxyTable() =\n%swant the rows\n%s", got, want)
	}
}

func TestNamesTable_RatiosToCheaperReference(t *testing.T) {
	tier.In(t, "release:benchmarks")
	b := &build{name: "new", results: results{}}
	figures := map[string]float64{bareTCP: 60, bareTCP + oneThread: 50, "Envoy, tcp" + byName: 80, "Envoy, tcp, baseline" + byName: 95}
	for path, micros := range figures {
		b.results[figure{nameFigure(path, wrkLoads[0]), smallFleet}] = []float64{micros}
	}
	const want = "| tcp: a call | 50 µs | 80 µs (1.60 ×) | 95 µs (1.90 ×) |\n"
	if got := namesTable(b); !strings.HasSuffix(got, want) {
		t.Errorf("namesTable() =\n%swant the row\n%s", got, want)
	}
}
