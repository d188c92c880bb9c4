package traffic

import (
	"cmp"
	"fmt"
	"math"
	"net/url"
	"strings"
	"time"

	"github.com/lictor/lictor/internal/agent/ui/frame"
	"github.com/lictor/lictor/internal/diagnosis/judge"
	"github.com/lictor/lictor/internal/mesh/callstats"
	"github.com/lictor/lictor/internal/model/finding"
)

// History is the traffic of the last hour or day, as returned by /v1/connect/traffic/history.
type History struct {
	Start   time.Time
	Minutes []*callstats.Traffic // the points of the graphs; nil is an unknown one
	Step    int                  // minutes in a point of the day; 0 for the hour
	Hidden  bool

	Changes      []finding.Change // of a single service, the newest first
	ChangesSince time.Time

	HourLink, DayLink string `json:"-"` // addresses of the page with each period

	current *callstats.Traffic // of the last 60 seconds; may be nil
}

// ReadHistory returns the traffic to a service, or without a name to all services of the page's partition. The period is in the
// page's address, so that updates and reloads keep it.
func ReadHistory(r *frame.Request, service string) (*History, error) {
	path := "/v1/connect/traffic/history"
	if service != "" {
		path += "/" + frame.Segment(service)
	}
	query := r.Once()
	if r.Get("period") == "day" {
		query = frame.WithQuery(query, url.Values{"day": {""}})
	}
	found := History{HourLink: r.Relink("period", "hour") + "#traffic", DayLink: r.Relink("period", "day") + "#traffic"}
	_, err := r.Client.Raw().Query(path, &found, query)
	if err != nil {
		return nil, err
	}

	for len(found.Minutes) > 0 && found.Minutes[0] == nil { // the graphs of a new cluster would be almost empty
		found.Start, found.Minutes = found.timeOf(1), found.Minutes[1:]
	}
	return &found, nil
}

// IsDay reports whether h has the last day.
func (h *History) IsDay() bool { return h.Step > 0 }

// Period returns "hour" or "day". h may be nil.
func (h *History) Period() string {
	if h != nil && h.IsDay() {
		return "day"
	}
	return "hour"
}

// step returns the length of a point.
func (h *History) step() time.Duration { return time.Duration(max(h.Step, 1)) * time.Minute }

// timeOf returns the start of a point.
func (h *History) timeOf(point int) time.Time { return h.Start.Add(time.Duration(point) * h.step()) }

// span returns the time from the point first up to, and without, the point end.
func (h *History) span(first, end int) string {
	start := clock(h.timeOf(first))
	if h.IsDay() {
		start = h.timeOf(first).UTC().Format("Jan 2, ") + start
	}
	if end == len(h.Minutes) {
		return "since " + start + " UTC"
	}
	return start + "–" + clock(h.timeOf(end)) + " UTC"
}

// lacksData reports whether some minutes of a point are unknown. The first and last point of a day are short for other reasons.
func (h *History) lacksData(point int) bool {
	t := h.Minutes[point]
	if t == nil {
		return true
	}
	inner := point > 0 && point < len(h.Minutes)-1
	return inner && t.Seconds < h.step().Seconds()
}

// AddCurrent adds the traffic of the last 60 seconds, which the servers have not recorded yet. In the day it is only the latest value,
// and no point. h may be nil.
func (h *History) AddCurrent(t callstats.Traffic) {
	if h == nil || t.Seconds == 0 {
		return
	}
	h.current = &t
	if !h.IsDay() {
		h.Minutes = append(h.Minutes, h.current)
	}
}

// Graph is a value over time. It is drawn with a unit for each point horizontally, and graphHeight units vertically.
type Graph struct {
	Name        string
	Now, Peak   string   // formatted values; Peak has its time
	Line, Area  string   // data of SVG paths
	Layers      []Layer  // replace Line and Area in the graph of requests
	Description string   // text alternative
	Scale       []string // labels of the grid lines, from the top
	Points      []Point
}

// Point is the value of a point in words.
type Point struct {
	Minute int
	Text   string
}

// Class returns the CSS class of the graph.
func (g Graph) Class() string { return strings.ToLower(g.Name) }

// roundUp returns the upper end of a scale for values up to n: a round number whose half is round too.
func roundUp(n float64) float64 {
	unit := math.Pow(10, math.Floor(math.Log10(n)))
	for _, step := range []float64{1, 2, 3, 4, 6, 8} {
		if n <= step*unit {
			return step * unit
		}
	}
	return 10 * unit
}

// Gap is a number of points that lack data.
type Gap struct{ Start, Minutes int }

const graphHeight = 40

// graphY returns the vertical position of a value on a scale up to top.
func graphY(value, top float64) float64 { return graphHeight - 1 - value/top*(graphHeight-4) }

// Note describes what is missing, or says why there are no graphs. It may be empty.
func (h *History) Note() string {
	known, used := 0, false
	for _, m := range h.Minutes {
		if m != nil {
			known += max(1, int(m.Seconds/60))
			used = used || m.Requests+m.Connections > 0
		}
	}
	complete := len(h.Gaps()) == 0
	switch {
	case known == 0:
		return "There are no metrics for the last " + h.Period() + " yet. The servers record them every minute."
	case !used && complete && h.IsDay():
		return "No calls " + h.span(0, len(h.Minutes)) + "."
	case !used && complete:
		return "No calls in the last hour."
	case !used && known == 1:
		return "Only one minute of the last " + h.Period() + " has metrics, and it had no calls."
	case !used:
		return fmt.Sprintf("Only %d minutes of the last %s have metrics, and they had no calls.", known, h.Period())
	case !complete && h.IsDay():
		return "Shaded periods have no data for some or all of their minutes: no server was running, or proxies did not report."
	case !complete:
		return "Shaded periods have no data: no server was running, or proxies did not report."
	}
	return ""
}

// Gaps returns the points that lack data.
func (h *History) Gaps() (gaps []Gap) {
	for i := range h.Minutes {
		switch {
		case !h.lacksData(i):
		case i > 0 && h.lacksData(i-1):
			gaps[len(gaps)-1].Minutes++
		default:
			gaps = append(gaps, Gap{i, 1})
		}
	}
	return gaps
}

// Mark is a change in the time of the graphs.
type Mark struct {
	finding.Change
	Minute float64 // points since their start
}

// Marks returns the changes in the time of the graphs, the newest first.
func (h *History) Marks() (marks []Mark) {
	for _, c := range h.Changes {
		if minute := c.Time.Sub(h.Start).Minutes() / h.step().Minutes(); minute >= 0 {
			// The last unit is the last 60 seconds, and a line on the border would be cut off.
			marks = append(marks, Mark{Change: c, Minute: min(minute, 0.995*float64(len(h.Minutes)))})
		}
	}
	return marks
}

// EarlierChanges returns the changes before the graphs begin.
func (h *History) EarlierChanges() []finding.Change { return h.Changes[len(h.Marks()):] }

// Times returns the labels of the time axis.
func (h *History) Times() []string {
	length := time.Duration(len(h.Minutes)) * h.step()
	if length < 10*time.Minute {
		return []string{clock(h.Start) + " UTC", "now"}
	}
	quarter := func(n time.Duration) string { return clock(h.Start.Add(n * length / 4)) }
	if h.IsDay() {
		return []string{clock(h.Start) + " UTC", quarter(1), quarter(2), quarter(3), "now"}
	}
	return []string{clock(h.Start) + " UTC", quarter(2), "now"}
}

func clock(t time.Time) string { return t.UTC().Format("15:04") }

// metric is what a graph shows.
type metric struct {
	name    string
	value   func(*callstats.Traffic) (n float64, ok bool)
	format  func(float64) string
	top     float64 // lowest upper end of the axis
	stacked bool
}

var metrics = []metric{
	{name: "Requests", value: callRate, format: func(n float64) string { return FormatRate(n) + "/s" }, stacked: true},
	{name: "Errors", value: errorShare, format: FormatShare, top: 0.05},
	{name: "Latency", value: func(t *callstats.Traffic) (float64, bool) { return t.Latency.Quantile(0.95) }, format: FormatLatency, top: 10},
}

func callRate(t *callstats.Traffic) (float64, bool) {
	return float64(t.Requests+t.Connections) / t.Seconds, true
}

func errorShare(t *callstats.Traffic) (float64, bool) {
	if share, ok := judge.Success(t); ok {
		return 1 - share, true
	}
	return float64(t.Errors) / float64(max(t.Requests+t.Connections, 1)), t.Errors > 0 || t.Connections+t.Waiting == 0
}

// Graphs returns the graphs of requests, errors and latency, without those that have no values. Without calls there are
// none.
func (h *History) Graphs() (graphs []Graph) {
	used := false
	for _, one := range metrics {
		values := make([]float64, len(h.Minutes))
		peak := -1
		for i, m := range h.Minutes {
			values[i] = math.NaN()
			if m == nil {
				continue
			}
			if n, ok := one.value(m); ok {
				values[i] = n
				if peak < 0 || n > values[peak] {
					peak = i
				}
			}
		}
		if used = used || peak >= 0 && values[peak] > 0; !used || peak < 0 {
			continue
		}
		graphs = append(graphs, h.graph(one, values, peak))
	}
	return graphs
}

func (h *History) graph(m metric, values []float64, peak int) Graph {
	top := roundUp(max(m.top, values[peak]))
	g := Graph{Name: m.name, Now: "no data", Scale: []string{m.format(top), m.format(top / 2), "0"}}
	g.Peak = "highest " + m.format(values[peak]) + " at " + clock(h.timeOf(peak))
	if h.IsDay() { // the latest value is that of a minute, and can be higher
		g.Peak = fmt.Sprintf("highest %d minutes: %s at %s", h.Step, m.format(values[peak]), clock(h.timeOf(peak)))
	}
	if latest := cmp.Or(h.current, h.Minutes[len(h.Minutes)-1]); latest != nil {
		if value, ok := m.value(latest); ok {
			g.Now = m.format(value)
		}
	}

	for i, value := range values {
		if math.IsNaN(value) {
			continue
		}
		text := h.span(i, i+1) + ": " + m.format(value)
		if codes := describeCodes(h.Minutes[i]); m.stacked && codes != "" {
			text += ", with " + codes
		}
		g.Points = append(g.Points, Point{i, text})
	}
	if m.stacked {
		g.Layers = h.layers(top)
	} else {
		g.Line, g.Area = linePaths(values, top)
	}

	g.Description = fmt.Sprintf("%s in the last %s: latest value %s, %s UTC", m.name, h.Period(), g.Now, g.Peak)
	if marks := len(h.Marks()); marks > 0 {
		g.Description += fmt.Sprintf(". Marked changes: %d, listed below the graphs", marks)
	}
	return g
}

// linePaths returns a line through the known values, and the area below it.
func linePaths(values []float64, top float64) (string, string) {
	var line, area strings.Builder
	y := func(i int) float64 { return graphY(values[i], top) }
	for i := 0; i < len(values); i++ {
		if math.IsNaN(values[i]) {
			continue
		}
		fmt.Fprintf(&line, "M%d %.1f", i, y(i))
		fmt.Fprintf(&area, "M%d %dL%d %.1f", i, graphHeight, i, y(i))
		for ; i < len(values) && !math.IsNaN(values[i]); i++ {
			fmt.Fprintf(&line, "L%d.5 %.1f", i, y(i))
			fmt.Fprintf(&area, "L%d.5 %.1f", i, y(i))
		}
		fmt.Fprintf(&line, "H%d", i)
		fmt.Fprintf(&area, "H%dV%dZ", i, graphHeight)
	}
	return line.String(), area.String()
}
