package registration

import (
	"encoding/json"
	"errors"
	"net/http"
	"slices"
	"strings"
	"testing"

	"github.com/hashicorp/consul/api"

	"github.com/lictor/lictor/internal/lib/apiclient"
	"github.com/lictor/lictor/internal/lib/taskmeta"
	"github.com/lictor/lictor/internal/task/tasktest"
)

// The servers exempt a task with a static token from the wait for their bucket only by the header.
func TestCatalog_WritesDoNotWaitForBucket(t *testing.T) {
	w := tasktest.New(t)
	var got []string
	w.Answer = func(r *http.Request, _ string) (int, any) {
		if r.Method == http.MethodGet {
			return 404, "Config entry not found"
		}
		got = append(got, r.URL.Path+" "+r.Header.Get(apiclient.UnsavedHeader))
		return 200, true
	}
	c := newCatalog(w, w.DataplaneConfig(`,"service":{"port":0,"networkResilienceConfig":{"enabled":true}}`))

	err := errors.Join(c.Register(t.Context()), c.Report(t.Context(), Health{Proxy: taskmeta.Healthy}), c.Deregister(t.Context()))
	want := []string{"/v1/txn repeated", "/v1/config result", "/v1/catalog/register repeated", "/v1/txn repeated"}
	if err != nil || !slices.Equal(got, want) {
		t.Errorf("the task sent %q, %v, want %q", got, err, want)
	}
}

// A recovery can keep the first registration of a task, and lose a later one.
func TestCatalog_LostAmendment(t *testing.T) {
	for name, health := range map[string]Health{
		"the application's address": {Proxy: taskmeta.Healthy, LocalHost: "127.0.0.3"},
		"unused ports":              {Proxy: taskmeta.Healthy, UnusedPorts: []int{9000}},
	} {
		t.Run(name, func(t *testing.T) {
			w := tasktest.New(t)
			var registrations []api.TxnResponse // what the servers have after each
			var stored api.TxnResponse
			w.Answer = func(_ *http.Request, body string) (int, any) {
				var ops []struct{ Service *api.ServiceTxnOp }
				_ = json.Unmarshal([]byte(body), &ops) // an update of checks is no list
				switch {
				case tasktest.IsRead(body) && strings.Contains(body, `"Service":{`):
					text, _ := json.Marshal(stored)
					return 200, string(text)
				case tasktest.IsRead(body) || len(ops) == 0:
					return 200, true
				}
				stored = api.TxnResponse{}
				for _, op := range ops {
					if op.Service != nil {
						stored.Results = append(stored.Results, &api.TxnResult{Service: &op.Service.Service})
					}
				}
				registrations = append(registrations, stored)
				return 200, true
			}
			c := newCatalog(w, w.DataplaneConfig(`,"service":{"name":"shop","port":0}`))
			round := func(want int) {
				t.Helper()
				if err := errors.Join(c.Restore(t.Context()), c.Report(t.Context(), health)); err != nil || len(registrations) != want {
					t.Fatalf("%d registrations, %v, want %d", len(registrations), err, want)
				}
			}
			if err := c.Register(t.Context()); err != nil {
				t.Fatal(err)
			}

			round(2)
			round(2)
			stored = registrations[0]
			round(3)
			round(3)
		})
	}
}
