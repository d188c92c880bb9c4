package audit

import (
	"bytes"
	"net/http"
	"slices"
	"testing"
)

// A prepared query can have a token, and its routes ignore the parameter redact.
func TestIsMandatory_Queries(t *testing.T) {
	for action, want := range map[string]bool{"query.list": true, "query.read": true, "query.explain": true, "query.execute": false} {
		r := &Request{Method: http.MethodGet, Action: action, Query: map[string][]string{"redact": {""}}}
		if got := isMandatory(r, &Auth{Person: true}); got != want {
			t.Errorf("isMandatory(%s) of a person = %t, want %t", action, got, want)
		}
		if isMandatory(r, &Auth{}) || isMandatory(r, nil) {
			t.Errorf("isMandatory(%s) without a person = true, want false", action)
		}
	}
}

func TestExclude_AcceptedReports(t *testing.T) {
	both, second := []string{stageStart, stageComplete}, []string{stageComplete}
	accepted, denied := Result{Status: http.StatusOK}, Result{Status: http.StatusForbidden, Error: "Permission denied"}
	for _, c := range []struct {
		name, action string
		alsoExcluded []string
		result       Result
		want         []string
	}{
		{name: "accepted", action: "proxy.report", result: accepted},
		{name: "accepted over HTTP", action: "agent.connect.calls", result: accepted},
		{name: "accepted from a controller", action: "controller.addresses.report", result: accepted},
		{name: "denied", action: "proxy.report", result: denied, want: second},
		{name: "failed", action: "controller.services.report", result: Result{Status: http.StatusInternalServerError}, want: second},
		{name: "connection closed", action: "agent.connect.calls", want: second},
		{name: "gRPC call canceled", action: "proxy.report", result: Result{Status: http.StatusOK, Error: "canceled"}, want: second},
		{name: "denied, but excluded by name", action: "proxy.report", alsoExcluded: []string{"proxy.report"}, result: denied},
		{name: "a report that is stored", action: "controller.deployments.report", result: accepted, want: both},
		{name: "another write", action: "kv.write", result: accepted, want: both},
	} {
		t.Run(c.name, func(t *testing.T) {
			var filtered, complete bytes.Buffer
			l := open(t, Config{Stdout: &filtered, Stderr: &complete, Sinks: []Sink{
				{Name: "filtered", Type: TypeFile, Path: "/dev/stdout", Exclude: append(c.alsoExcluded, "accepted-reports")},
				{Name: "complete", Type: TypeFile, Path: "/dev/stderr"},
			}})
			rec, err := l.Begin(&Request{Method: http.MethodPut, Action: c.action}, nil)
			if err != nil {
				t.Fatal(err)
			}
			if err := rec.Complete(c.result); err != nil {
				t.Fatal(err)
			}
			l.Close()

			if got := loggedStages(t, filtered.Bytes()); !slices.Equal(got, c.want) {
				t.Errorf("the sink without accepted reports has %q, want %q", got, c.want)
			}
			if got := loggedStages(t, complete.Bytes()); !slices.Equal(got, both) {
				t.Errorf("the other sink has %q, want %q", got, both)
			}
		})
	}
}

func loggedStages(t *testing.T, log []byte) []string {
	t.Helper()
	var stages []string
	for _, e := range readEvents(t, log) {
		stages = append(stages, e.Payload.Stage)
	}
	return stages
}
