package judge_test

import (
	"reflect"
	"testing"

	"github.com/lictor/lictor/internal/diagnosis/judge"
	"github.com/lictor/lictor/internal/mesh/callstats"
	"github.com/lictor/lictor/internal/mesh/requeststats"
	"github.com/lictor/lictor/internal/model/configentry"
	"github.com/lictor/lictor/internal/model/tenancy"
)

func TestWithExactCounts_Pairs(t *testing.T) {
	service := func(name string) configentry.Service { return configentry.Service{Name: name, Scope: tenancy.Default} }
	pair := func(source, destination string, code callstats.Code) callstats.Counts {
		c := callstats.Counts{Pair: callstats.Pair{Source: service(source), Destination: service(destination)}}
		c.Traffic = callstats.Traffic{Seconds: 60, Requests: 100}
		c.Traffic.AddCode(code, 1)
		return c
	}
	responses := func() []callstats.AgentCounts {
		return []callstats.AgentCounts{
			{Figures: []callstats.Counts{pair("web", "api", callstats.CodeAbandoned), pair("web", "db", callstats.CodeAbandoned)}},
			{Figures: []callstats.Counts{
				pair("web", "api", callstats.CodeTruncated), pair("job", "api", callstats.CodeAbandoned), pair("odd", "api", callstats.CodeAbandoned),
			}},
		}
	}
	report := func(source, id string, counts requeststats.Counts) requeststats.Known {
		outbound := []requeststats.Upstream{{Service: service("api"), Counts: counts}}
		return requeststats.Known{Service: service(source), Report: requeststats.Report{ID: id, Outbound: outbound}}
	}
	reports := []requeststats.Known{
		report("web", "1", requeststats.Counts{requeststats.HTTP(200): 80, requeststats.HTTP(404): 5, requeststats.HTTP(502): 7}),
		report("web", "2", requeststats.Counts{requeststats.GRPC(0): 90, requeststats.GRPC(14): 3, requeststats.NoConnection: 2}),
		report("odd", "3", requeststats.Counts{requeststats.Unknown: 9}),
	}

	before := responses()
	after := judge.WithExactCounts(before, reports, service("api"))
	if !reflect.DeepEqual(before, responses()) {
		t.Error("the responses were changed")
	}
	got := map[string][2]uint64{}
	for _, c := range callstats.Merge(after[0].Figures, after[1].Figures) {
		got[c.Source.Name+">"+c.Destination.Name] = [2]uint64{c.Traffic.Requests, c.Traffic.Errors}
	}
	want := map[string][2]uint64{
		"web>api": {187, 7 + 3 + 2 + 1}, // a truncated response has the status 200
		"web>db":  {100, 1}, "job>api": {100, 1}, "odd>api": {100, 1},
	}
	if !reflect.DeepEqual(got, want) {
		t.Errorf("requests and errors: got %v, want %v", got, want)
	}
}
