package traffic

import (
	"cmp"
	"fmt"
	"slices"
	"strconv"
	"strings"

	"github.com/lictor/lictor/internal/mesh/callstats"
)

// Layer is one class of results in the graph of requests.
type Layer struct {
	Name  string
	Class string // of CSS
	Area  string // data of an SVG path
}

// stackOrder has the layers from the bottom. The failures come first, since a small one is easier to see on the axis.
var stackOrder = []struct {
	name, class string
	count       func(callstats.Classes) uint64
}{
	{"no response", "unanswered", func(c callstats.Classes) uint64 { return c.Unanswered }},
	{"server error", "server-error", func(c callstats.Classes) uint64 { return c.ServerErrors }},
	{"client error", "client-error", func(c callstats.Classes) uint64 { return c.ClientErrors }},
	{"redirect", "redirect", func(c callstats.Classes) uint64 { return c.Redirects }},
	{"success", "success", func(c callstats.Classes) uint64 { return c.Successes }},
	{"TCP connection", "connection", func(c callstats.Classes) uint64 { return c.Connections }},
}

// layers returns the classes that occur, from the top, on a scale up to top calls a second.
func (h *History) layers(top float64) (layers []Layer) {
	below := make([]float64, len(h.Minutes))
	for _, kind := range stackOrder {
		var area strings.Builder
		for i, t := range h.Minutes {
			if t == nil {
				continue
			}
			if rate := float64(kind.count(t.Classes())) / t.Seconds; rate > 0 {
				fmt.Fprintf(&area, "M%d %.1fh1V%.1fh-1Z", i, graphY(below[i], top), graphY(below[i]+rate, top))
				below[i] += rate
			}
		}
		if area.Len() > 0 {
			layers = append(layers, Layer{Name: kind.name, Class: kind.class, Area: area.String()})
		}
	}
	slices.Reverse(layers)
	return layers
}

// describeCodes returns the most frequent results other than success, as in "502 × 1,400, 404 × 12".
func describeCodes(t *callstats.Traffic) string {
	const maxCodes = 5
	codes := append(t.Codes.Sorted(), t.Codes.ClientErrors()...)
	codes = append(codes,
		callstats.CodeCount{Name: "3xx", Count: uint32(t.Redirects())}, callstats.CodeCount{Name: "hanging", Count: uint32(t.Waiting)})
	slices.SortStableFunc(codes, func(a, b callstats.CodeCount) int { return cmp.Compare(b.Count, a.Count) })

	var parts []string
	for _, c := range codes {
		if c.Count > 0 && len(parts) < maxCodes {
			parts = append(parts, c.Name+" × "+formatCount(uint64(c.Count)))
		}
	}
	return strings.Join(parts, ", ")
}

func formatCount(n uint64) string { return groupThousands(strconv.FormatUint(n, 10)) }

// failedCalls returns the number of calls that have failed or hang. t may be nil.
func failedCalls(t *callstats.Traffic) uint64 {
	if t == nil {
		return 0
	}
	return t.Errors + t.Waiting
}

// Peak is a run of points with many failed calls. It is listed as text, since a tooltip needs a mouse.
type Peak struct {
	Time, Text string

	weight float64 // the number of failed calls times their share
}

// Peaks returns the times with the most failed calls, the worst first.
func (h *History) Peaks() (peaks []Peak) {
	const (
		maxPeaks  = 3
		minFailed = 5   // in a peak
		maxRatio  = 5   // between the failed calls of the worst point and of any other in a peak
		highShare = 0.1 // makes a peak of fewer failed calls too, as at night
	)
	var worst uint64
	for _, t := range h.Minutes {
		worst = max(worst, failedCalls(t))
	}
	inPeak := func(t *callstats.Traffic) bool {
		if failedCalls(t) == 0 {
			return false
		}
		share, _ := errorShare(t)
		return failedCalls(t) >= worst/maxRatio || share >= highShare
	}

	for i := 0; i < len(h.Minutes); i++ {
		first := i
		var sum callstats.Traffic
		for ; i < len(h.Minutes) && inPeak(h.Minutes[i]); i++ {
			if i == first || h.Minutes[i] != h.current { // the last 60 seconds overlap with the last minute
				sum.Add(h.Minutes[i])
			}
		}
		failed := failedCalls(&sum)
		if failed < minFailed {
			continue
		}
		share, known := errorShare(&sum)
		if !known { // calls hang, and none has ended with an error
			share = float64(failed) / float64(sum.Connections+failed)
		}
		text := FormatShare(share) + " of the calls failed"
		if codes := describeCodes(&sum); codes != "" && (h.Minutes[first] != h.current || hasAllCodes(&sum)) {
			text += ". Statuses: " + codes
		}
		peaks = append(peaks, Peak{Time: h.span(first, i), Text: text, weight: float64(failed) * share})
	}
	slices.SortStableFunc(peaks, func(a, b Peak) int { return cmp.Compare(b.weight, a.weight) })
	return peaks[:min(len(peaks), maxPeaks)]
}

// hasAllCodes reports whether each error has a code. Those that Findings.CatchUp has added have none.
func hasAllCodes(t *callstats.Traffic) bool {
	counted := t.Rejected() + t.Redirects()
	for _, c := range t.Codes.Sorted() {
		counted += uint64(c.Count) + 1 // each is rounded to the minute
	}
	return counted >= t.Errors
}
