package overview

import (
	"cmp"
	"strings"

	"github.com/lictor/lictor/internal/agent/ui/traffic"
	"github.com/lictor/lictor/internal/diagnosis/judge"
	"github.com/lictor/lictor/internal/mesh/callstats"
)

// trafficText describes the traffic of the last minute.
type trafficText struct {
	Traffic string  // in words; "" if there were no calls in the last hour
	Label   string  // rate and latency, for the line on the map; may be empty
	Errors  string  // for the line on the map; "" without errors
	Rate    float64 // calls per second
	Failing string  // from lineClasses

	succeeded bool // some requests have
}

// lineClasses has the CSS class of a line whose calls are not known to be healthy.
var lineClasses = map[callstats.Health]string{callstats.Degraded: "some", callstats.Failing: "many", callstats.NotMeasured: "unmeasured"}

// describeTraffic describes t. Used is whether there were calls in the last hour.
func describeTraffic(t *callstats.Traffic, used bool) trafficText {
	total := t.Requests + t.Connections
	switch {
	case t.Seconds == 0 && used:
		return trafficText{Traffic: "no metrics from this proxy", Label: "not measured", Failing: lineClasses[callstats.NotMeasured]}
	case t.Seconds == 0:
		return trafficText{}
	case total+t.Waiting == 0:
		return trafficText{Traffic: "no requests or new connections in the last minute", Failing: lineClasses[callstats.NotMeasured]}
	}
	text := trafficText{Rate: float64(total) / t.Seconds, Failing: lineClasses[judge.Health(t)], succeeded: judge.Succeeded(t) > 0}
	var parts []string
	for _, p := range []struct {
		n    uint64
		what string
	}{{t.Requests, "requests/s"}, {t.Connections, "connections/s"}} {
		if p.n > 0 {
			parts = append(parts, traffic.FormatRate(float64(p.n)/t.Seconds)+" "+p.what)
		}
	}
	text.Label = traffic.FormatRate(text.Rate) + "/s"
	if parts = append(parts, describeErrors(t)); t.Errors+t.Waiting > 0 {
		text.Errors = describeErrors(t)
	}
	if half, some := t.Latency.Quantile(.5); some {
		most, _ := t.Latency.Quantile(.95)
		parts = append(parts, "median "+traffic.FormatLatency(half)+", P95 "+traffic.FormatLatency(most))
		text.Label += " · " + traffic.FormatLatency(most)
	} else {
		parts = append(parts, "latency is not measured")
	}
	text.Traffic = strings.Join(parts, ", ")
	return text
}

// describeErrors describes the result of some calls in a few words.
func describeErrors(t *callstats.Traffic) string {
	switch share, measured := judge.Success(t); {
	case measured && share == 1:
		return cmp.Or(traffic.OnlyOthers(t), "no errors")
	case measured:
		return traffic.FormatShare(1-share) + " errors"
	case t.Waiting > 0:
		return "calls hang"
	case t.Errors > 0:
		return traffic.FormatErrors(t.Errors, t.Requests+t.Connections) + " errors"
	}
	return "success not measured"
}
