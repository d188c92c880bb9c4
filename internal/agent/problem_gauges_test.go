package agent

import (
	"slices"
	"testing"

	"github.com/lictor/lictor/internal/api/v1/attentionapi"
	"github.com/lictor/lictor/internal/diagnosis/view"
	"github.com/lictor/lictor/internal/lib/telemetry"
	"github.com/lictor/lictor/internal/model/finding"
	"github.com/lictor/lictor/internal/model/lasting"
)

func TestProblemGauges(t *testing.T) {
	metrics := telemetry.New(telemetry.Config{})
	var gauges problemGauges
	for _, want := range [][]string{{"a", "b"}, {"b", "c"}, nil} {
		var current []lasting.Error
		for _, headline := range want {
			current = append(current, lasting.Error{Subject: "service api", Code: "app-errors", Headline: headline})
		}
		gauges.set(metrics, &attentionapi.Gauges{Report: lasting.Report{Errors: current}})

		var got []string
		for _, g := range metrics.Summary().Gauges {
			if g.Name == "consul.lasting_error" {
				got = append(got, g.Labels["headline"])
			}
		}
		if !slices.Equal(got, want) {
			t.Errorf("the series have the headlines %q, want %q", got, want)
		}
	}
}

// The alerts use these names.
func TestProblemGauges_Names(t *testing.T) {
	metrics := telemetry.New(telemetry.Config{})
	new(problemGauges).set(metrics, &attentionapi.Gauges{
		Report: lasting.Report{Errors: []lasting.Error{{Subject: "service api", Rule: "default"}}},
		Muted:  view.Counts{"app-errors": {finding.Error: 1}},
	})
	var got []string
	for _, g := range metrics.Summary().Gauges {
		got = append(got, g.Name)
	}
	for _, want := range []string{"consul.lasting_error", "consul.lasting_error_rule", "consul.muted_findings"} {
		if !slices.Contains(got, want) {
			t.Errorf("the gauges are %q, want %q among them", got, want)
		}
	}
}
