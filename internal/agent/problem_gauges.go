package agent

import (
	"fmt"
	"math"
	"sync"
	"time"

	"github.com/lictor/lictor/internal/api/v1/attentionapi"
	"github.com/lictor/lictor/internal/diagnosis/view"
	"github.com/lictor/lictor/internal/lib/telemetry"
)

// problemGauges has the series about problems, and removes each when its problem ends or changes.
type problemGauges struct {
	mu      sync.Mutex // guards current
	current map[string]series
}

// series is one series of a gauge.
type series struct {
	name   string
	labels []telemetry.Label
}

// leaderlessAlarms is how long a server without a leader repeats the last known alarms, which would otherwise end and notify again. It is
// limited, since only this server may be cut off.
const leaderlessAlarms = 15 * time.Minute

// observeProblems updates the gauges of findings and lasting errors, which the leader has.
func (s *server) observeProblems() {
	var problems attentionapi.Gauges
	count := math.NaN()
	leader, _ := s.raft.Leader()
	switch api := s.problems.API; {
	case s.raft.IsLeader() && api.HasCaughtUp():
		problems = api.Gauges()
		count = float64(problems.Count)
	case s.raft.IsLeader(), leader == "":
		if last := api.Gauges(); last.Count > 0 && last.Age < leaderlessAlarms {
			problems.Errors = last.Errors
			count = float64(last.Count)
		}
	}
	s.metrics.Gauge("lasting_errors", count)
	s.problemGauges.set(s.metrics, &problems)
}

func (g *problemGauges) set(metrics *telemetry.Metrics, problems *attentionapi.Gauges) {
	g.mu.Lock()
	defer g.mu.Unlock()
	before := g.current
	g.current = map[string]series{}
	add := func(name string, value int, labels ...telemetry.Label) {
		metrics.Gauge(name, float64(value), labels...)
		g.current[fmt.Sprintf("%s%q", name, labels)] = series{name: name, labels: labels}
	}
	label := func(name, value string) telemetry.Label { return telemetry.Label{Name: name, Value: value} }

	for name, counts := range map[string]view.Counts{"findings": problems.Findings, "muted_findings": problems.Muted} {
		for code, bySeverity := range counts {
			for severity, n := range bySeverity {
				if code != "" { // The leader's failure to compute the findings is only a lasting error.
					add(name, n, label("code", string(code)), label("severity", string(severity)))
				}
			}
		}
	}
	for _, e := range problems.Errors {
		add("lasting_error", 1, label("subject", e.Subject), label("code", string(e.Code)), label("headline", e.Headline))
		add("lasting_error_rule", 1, label("subject", e.Subject), label("rule", e.Rule))
	}
	for _, e := range problems.Exempt {
		add("exempt_service", 1,
			label("service", e.Name), label("namespace", e.Namespace), label("partition", e.Partition), label("reason", string(e.Reason)))
	}

	for key, ended := range before {
		if _, goesOn := g.current[key]; !goesOn {
			metrics.Gauge(ended.name, math.NaN(), ended.labels...)
		}
	}
}
