package traffic

import (
	"fmt"
	"math"
	"strings"
	"time"

	"github.com/lictor/lictor/internal/agent/ui/frame"
	"github.com/lictor/lictor/internal/diagnosis/judge"
	"github.com/lictor/lictor/internal/mesh/callstats"
	"github.com/lictor/lictor/internal/model/finding"
)

// History is the traffic of the last hour, as returned by /v1/connect/traffic/history.
type History struct {
	Start   time.Time
	Minutes []*callstats.Traffic // nil is an unknown minute
	Hidden  bool

	Changes      []finding.Change // of a single service, the newest first
	ChangesSince time.Time
}

// ReadHistory returns the traffic to a service, or without a name to all services of the page's partition.
func ReadHistory(r *frame.Request, service string) (*History, error) {
	path := "/v1/connect/traffic/history"
	if service != "" {
		path += "/" + frame.Segment(service)
	}
	var found History
	_, err := r.Client.Raw().Query(path, &found, r.Once())
	if err != nil {
		return nil, err
	}
	for len(found.Minutes) > 0 && found.Minutes[0] == nil { // the graphs of a new cluster would be almost empty
		found.Start, found.Minutes = found.Start.Add(time.Minute), found.Minutes[1:]
	}
	return &found, nil
}

// AddCurrent appends the traffic of the last 60 seconds, which the servers have not recorded yet. h may be nil.
func (h *History) AddCurrent(t callstats.Traffic) {
	if h != nil && t.Seconds > 0 {
		h.Minutes = append(h.Minutes, &t)
	}
}

// Graph is a value over time. It is drawn with a unit for each minute horizontally, and graphHeight units vertically.
type Graph struct {
	Name        string
	Now, Peak   string   // formatted values; Peak has its time
	Line, Area  string   // data of SVG paths
	Description string   // text alternative
	Scale       []string // labels of the grid lines, from the top
	Points      []Point
}

// Point is the value of a minute in words.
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

// Gap is a number of unknown minutes.
type Gap struct{ Start, Minutes int }

const graphHeight = 40

// Note describes what is missing, or says why there are no graphs. It may be empty.
func (h *History) Note() string {
	known, used := 0, false
	for _, m := range h.Minutes {
		if m != nil {
			known++
			used = used || m.Requests+m.Connections > 0
		}
	}
	switch {
	case known == 0:
		return "There are no metrics for the last hour yet. The servers record them every minute. " +
			"Proxies of an earlier release report none."
	case !used && known == len(h.Minutes):
		return "No calls in the last hour."
	case !used && known == 1:
		return "Only one minute of the last hour has metrics, and it had no calls."
	case !used:
		return fmt.Sprintf("Only %d minutes of the last hour have metrics, and they had no calls.", known)
	case known < len(h.Minutes):
		return "Shaded periods have no data: no server was running, or proxies did not report."
	}
	return ""
}

// Gaps returns the unknown minutes.
func (h *History) Gaps() (gaps []Gap) {
	for i, m := range h.Minutes {
		switch {
		case m != nil:
		case i > 0 && h.Minutes[i-1] == nil:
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
	Minute float64 // since their start
}

// Marks returns the changes in the time of the graphs, the newest first.
func (h *History) Marks() (marks []Mark) {
	for _, c := range h.Changes {
		if minute := c.Time.Sub(h.Start).Minutes(); minute >= 0 {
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
	length := time.Duration(len(h.Minutes)) * time.Minute
	if length < 10*time.Minute {
		return []string{clock(h.Start) + " UTC", "now"}
	}
	return []string{clock(h.Start) + " UTC", clock(h.Start.Add(length / 2)), "now"}
}

func clock(t time.Time) string { return t.UTC().Format("15:04") }

// Graphs returns the graphs of requests, errors and latency, without those that have no values. Without calls there are
// none.
func (h *History) Graphs() (graphs []Graph) {
	used := false
	for _, one := range []struct {
		name   string
		value  func(*callstats.Traffic) (n float64, ok bool)
		format func(float64) string
		top    float64 // lowest upper end of the axis
	}{
		{"Requests", func(t *callstats.Traffic) (float64, bool) {
			return float64(t.Requests+t.Connections) / t.Seconds, true
		}, func(n float64) string { return FormatRate(n) + "/s" }, 0},
		{"Errors", func(t *callstats.Traffic) (float64, bool) {
			if share, ok := judge.Success(t); ok {
				return 1 - share, true
			}
			return float64(t.Errors) / float64(max(t.Requests+t.Connections, 1)), t.Errors > 0 || t.Connections+t.Waiting == 0
		}, FormatShare, 0.05},
		{"Latency", func(t *callstats.Traffic) (float64, bool) { return t.Latency.Quantile(0.95) }, FormatLatency, 10},
	} {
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
		graphs = append(graphs, h.graph(one.name, values, peak, roundUp(max(one.top, values[peak])), one.format))
	}
	return graphs
}

func (h *History) graph(name string, values []float64, peak int, top float64, format func(float64) string) Graph {
	g := Graph{Name: name, Now: "no data"}
	g.Peak = "highest " + format(values[peak]) + " at " + clock(h.Start.Add(time.Duration(peak)*time.Minute))
	if last := values[len(values)-1]; !math.IsNaN(last) {
		g.Now = format(last)
	}
	g.Scale = []string{format(top), format(top / 2), "0"}
	for i, value := range values {
		if !math.IsNaN(value) {
			g.Points = append(g.Points, Point{i, clock(h.Start.Add(time.Duration(i)*time.Minute)) + " UTC: " + format(value)})
		}
	}
	var line, area strings.Builder
	y := func(i int) float64 { return graphHeight - 1 - values[i]/top*(graphHeight-4) }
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
	g.Line, g.Area = line.String(), area.String()
	g.Description = fmt.Sprintf("%s in the last hour: latest value %s, %s UTC", name, g.Now, g.Peak)
	if marks := len(h.Marks()); marks > 0 {
		g.Description += fmt.Sprintf(". Marked changes: %d, listed below the graphs", marks)
	}
	return g
}
