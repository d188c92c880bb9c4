package requesttable

import (
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/lictor/lictor/internal/mesh/callstats"
	"github.com/lictor/lictor/internal/mesh/requeststats"
	"github.com/lictor/lictor/internal/model/acl"
	"github.com/lictor/lictor/internal/model/configentry"
	"github.com/lictor/lictor/internal/model/tenancy"
)

var builtAt = time.Date(2026, 1, 1, 9, 0, 0, 0, time.UTC)

func named(name string) configentry.Service {
	return configentry.Service{Name: name, Scope: tenancy.Default}
}

func factsOf(reports ...requeststats.Known) *Facts {
	return &Facts{
		Now: builtAt, Service: named("shop"), Reader: acl.Caller{Authorizer: acl.AllowAll()}, MayReadPaths: true, PathsOn: true,
		Reports: reports, Complete: true,
	}
}

func taskWith(task, revision string, failures ...requeststats.Failure) requeststats.Known {
	return requeststats.Known{Service: named("shop"), Task: task, Revision: revision, Report: requeststats.Report{Failures: failures}}
}

func failed(path string, status requeststats.Status, recent, count uint64) requeststats.Failure {
	request := requeststats.Request{Method: "GET", Path: path, Status: status}
	return requeststats.Failure{Request: request, Recent: recent, Count: count, Last: builtAt}
}

func TestBuild_ScannerHidesNothing(t *testing.T) {
	stopped := taskWith("gone", "6", failed("/night", 500, 90, 4000), failed("/upload", 502, 1, 1))
	stopped.Age = 8 * time.Hour
	scanned := taskWith("a", "7", failed("/cart", 404, 3, 3), failed("/upload", 502, 10, 10))
	for n := range 1000 {
		scanned.Failures = append(scanned.Failures, failed(fmt.Sprint("/scan", n), 404, 1, 1))
	}
	rows := Build(factsOf(stopped, scanned, taskWith("b", "7", failed("/upload", 502, 5, 5)))).Failing

	var got []string
	var sum uint64
	for _, r := range rows {
		got = append(got, fmt.Sprint(r.Request(), " ", r.Status, " ", r.Recent, r.Count, " ", r.At))
		sum += r.Count
	}
	want := []string{
		"GET /upload 502 15 16 2 tasks (revision 7)", "other paths 404 903 903 a (revision 7)", "GET /cart 404 3 3 a (revision 7)",
		"GET /night 500 0 4000 gone (revision 6)",
	}
	if !slices.Equal(got[:4], want) || len(rows) != maxFailing+1 || sum != 5019 {
		t.Errorf("%d rows with %d requests begin with %q, want 101 with 5019, and %q", len(rows), sum, got[:4], want)
	}
}

func TestBuild_SaysWhatIsMissing(t *testing.T) {
	caller := func(calls callstats.Traffic) []callstats.Counts {
		return []callstats.Counts{{Pair: callstats.Pair{Source: named("web")}, Traffic: calls, Last: builtAt}}
	}
	sidecar := func(calls callstats.Traffic) []Sidecar {
		return []Sidecar{{Status: &callstats.Status{Proxy: callstats.EnvoyProxy, Inbound: calls}}}
	}
	requests, connections := callstats.Traffic{Requests: 5}, callstats.Traffic{Connections: 5}
	for want, change := range map[string]func(*Facts){
		"a server did not respond":          func(f *Facts) { f.Complete = false },
		"add request_paths = true":          func(f *Facts) { f.PathsOn = false },
		"may not read paths":                func(f *Facts) { f.MayReadPaths = false },
		"from web are counted only as":      func(f *Facts) { f.Callers = caller(connections) },
		"reported for the calls from web":   func(f *Facts) { f.Callers = caller(requests) },
		"are missing from the revisions":    func(f *Facts) { f.Sidecars = sidecar(requests) },
		"Paths are not recorded at 1 of 1":  func(f *Facts) { f.Sidecars = sidecar(requests) },
		"with the protocol tcp":             func(f *Facts) { f.Sidecars = sidecar(connections) },
		"Only requests that reach a task":   func(f *Facts) { f.Reports[0].Inbound[503] = 1 },
		"Redirects are not listed":          func(f *Facts) { f.Reports[0].Inbound[308] = 1 },
		"No proxy has counted a finished r": func(f *Facts) { f.Reports[0].Age = time.Minute },
		"service-alarm * declares some": func(f *Facts) {
			f.ExpectedBy = "*"
			f.Reports[0].Inbound[503] = 1
		},
	} {
		f := factsOf(taskWith("a", "7"))
		f.Reports[0].Inbound = requeststats.Counts{200: 5}
		before := fmt.Sprint(Build(f))
		change(f)
		if after := fmt.Sprint(Build(f)); strings.Contains(before, want) || !strings.Contains(after, want) {
			t.Errorf("want %q only in the second of\n%s\n%s", want, before, after)
		}
	}
}
