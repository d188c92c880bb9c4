//go:build ci || release

package httpserver_test

import (
	"net/http"
	"strings"
	"testing"

	"github.com/lictor/lictor/internal/agent/routes/routestest"
	"github.com/lictor/lictor/internal/api/httpserver"
	"github.com/lictor/lictor/test/support/tier"
)

// noOps are requests about missing objects or without effect, in addition to the expectation of each row.
var noOps = []expectation{
	{row: "PUT /v1/acl/bootstrap", body: `{"BootstrapSecret":"bbbbbbbb-0000-4000-8000-00000000000b"}`},
	{row: "PUT /v1/catalog/register", body: `{"Node":"web1","SkipNodeUpdate":true,"Check":{"CheckID":"c","ServiceID":"next","Status":"critical"}}`},
	{row: "PUT /v1/catalog/register", body: `{"Node":"web1","Address":"10.0.0.1","Check":{"CheckID":"c","ServiceID":"next","Status":"critical"}}`},
	{row: "PUT /v1/catalog/register", body: `{"Node":"web1","Address":"10.0.0.1"}`},
	{row: "PUT /v1/catalog/register", body: `{"Node":"nosuch","SkipNodeUpdate":true,"Check":{"CheckID":"c","ServiceID":"next"}}`},
	{row: "PUT /v1/catalog/deregister", body: `{"Node":"nosuch"}`},
	{row: "PUT /v1/catalog/deregister", body: `{"Node":"web1","ServiceID":"nosuch"}`},
	{row: "PUT /v1/catalog/deregister", body: `{"Node":"web1","CheckID":"nosuch"}`},
	{row: "PUT /v1/txn", body: `[]`},
	{row: "PUT /v1/txn", body: `[{"Session":{"Verb":"delete","Session":{"ID":"aaaaaaaa-0000-4000-8000-00000000000a"}}}]`},
	{row: "PUT /v1/txn", body: `[{"KV":{"Verb":"get-tree","Key":""}},{"Session":{"Verb":"delete","Session":{"ID":"aaaaaaaa-0000-4000-8000-00000000000a"}}}]`},
	{row: "PUT /v1/txn", body: `[{"Session":{"Verb":"delete","Session":{"ID":"<session>"}}}]`},
	{row: "PUT /v1/txn", body: `[{"KV":{"Verb":"delete","Key":"nosuch"}}]`},
	{row: "PUT /v1/txn", body: `[{"KV":{"Verb":"delete-tree","Key":"nosuch"}}]`},
	{row: "PUT /v1/txn", body: `[{"Check":{"Verb":"set","Check":{"Node":"web1","CheckID":"c","ServiceID":"next","Status":"critical"}}}]`},
	{row: "PUT /v1/txn", body: `[{"Check":{"Verb":"cas","Check":{"Node":"web1","CheckID":"c","ServiceID":"next","Status":"critical"}}}]`},
	{row: "PUT /v1/txn", body: `[{"Check":{"Verb":"delete","Check":{"Node":"web1","CheckID":"nosuch"}}}]`},
	{row: "PUT /v1/txn", body: `[{"Service":{"Verb":"delete","Node":"web1","Service":{"ID":"nosuch"}}}]`},
	{row: "PUT /v1/txn", body: `[{"Node":{"Verb":"delete","Node":{"ID":"aaaaaaaa-0000-4000-8000-00000000000a"}}}]`},
	{row: "PUT /v1/txn", body: `[{"Node":{"Verb":"delete-cas","Node":{"Node":"nosuch"}}}]`},
}

// A caller without permissions must not add entries to the log: each entry costs every server time, even if applying it
// changes nothing.
func TestAttack_WritesWithoutPermission(t *testing.T) {
	tier.In(t, "ci:long")
	c := newFixture(t, "")
	ask := func(row *httpserver.Route, e expectation) {
		t.Helper()
		for _, who := range []caller{nobody, unknown, unrelated} {
			before := c.Raft.Index
			got := c.request(c.port, *row, e, who, "partition=default&ns=default")
			if c.Raft.Index != before {
				t.Errorf("%s %s %s with %s is in the log: %s", row.Method, row.Path, e.body, callerNames[who], got)
			}
			if strings.HasPrefix(got, "500") {
				t.Errorf("%s %s %s with %s: %s", row.Method, row.Path, e.body, callerNames[who], got)
			}
		}
	}
	rows := map[string]*httpserver.Route{}
	for row, e := range expected(t) {
		rows[row.Method+" "+row.Path] = row
		betweenServers := row.Path == "/internal/acl/last-uses" || row.Path == "/internal/acl/people"
		if row.Method != http.MethodGet && !betweenServers { // sent as a server; see TestRoutes_OnlyServers in reviewapi
			ask(row, e)
		}
	}
	for _, e := range noOps {
		ask(rows[e.row], e)
	}
}

// Whoever may know is told why.
func TestTxn_CheckOfAnUnknownService(t *testing.T) {
	tier.In(t, "ci:long")
	c := newFixture(t, "")
	got := c.Call("PUT", "/v1/txn", `[{"Check":{"Verb":"set","Check":{"Node":"web1","CheckID":"c","ServiceID":"next"}}}]`, routestest.AsManagement)
	if want := `{"Results":null,"Errors":[{"OpIndex":0,"What":"Unknown service ID 'next' for check ID 'c'"}]}`; got.Code != http.StatusConflict || got.Body.String() != want {
		t.Errorf("%d %s", got.Code, got.Body)
	}
	got = c.Call("PUT", "/v1/txn", `[{"Service":{"Verb":"set","Node":"web1","Service":{"ID":"next","Service":"next"}}},
		{"Check":{"Verb":"set","Check":{"Node":"web1","CheckID":"c","ServiceID":"next"}}}]`, routestest.AsManagement)
	if got.Code != http.StatusOK {
		t.Errorf("with the service before it: %d %s", got.Code, got.Body)
	}
}

// What is wrong with an operation is the caller's to know, and no fault of the server.
func TestTxn_InvalidOperations(t *testing.T) {
	tier.In(t, "ci:long")
	c := newFixture(t, "")
	const id = `"ID":"aaaaaaaa-0000-4000-8000-00000000000a"`
	for _, op := range []string{
		`"KV":{"Verb":"VERB","Key":"nosuch","Session":"nosuch","Index":9}`, `"KV":{"Verb":"VERB","Key":"k1","Session":"nosuch","Index":9}`, `"KV":{"Verb":"VERB","Key":""}`,
		`"KV":{"Verb":"VERB","Key":"k","Namespace":"nosuch"}`, `"KV":{"Verb":"VERB","Key":"k","Partition":"nosuch"}`,
		`"Node":{"Verb":"VERB","Node":{"Node":"nosuch"}}`, `"Node":{"Verb":"VERB","Node":{"Node":"other","Address":"x","ModifyIndex":9}}`, `"Node":{"Verb":"VERB","Node":{}}`,
		`"Node":{"Verb":"VERB","Node":{` + id + `}}`, `"Node":{"Verb":"VERB","Node":{"ID":"x","Node":"web1","Address":"x"}}`, `"Node":{"Verb":"VERB","Node":{"Node":"n","Partition":"nosuch","Address":"x"}}`,
		`"Service":{"Verb":"VERB","Node":"nosuch","Service":{"Service":"web"}}`, `"Service":{"Verb":"VERB","Node":"web1","Service":{"ID":"x"}}`, `"Service":{"Verb":"VERB","Node":"web1","Service":{}}`,
		`"Service":{"Verb":"VERB","Node":"web1","Service":{"Service":"web","Namespace":"nosuch"}}`, `"Service":{"Verb":"VERB","Service":{"Service":"web"}}`,
		`"Check":{"Verb":"VERB","Check":{"Node":"nosuch","CheckID":"c"}}`, `"Check":{"Verb":"VERB","Check":{"Node":"web1","CheckID":"c","ServiceID":"nosuch"}}`, `"Check":{"Verb":"VERB","Check":{"Node":"web1"}}`,
		`"Check":{"Verb":"VERB","Check":{"Node":"web1","CheckID":"c","Status":"odd"}}`, `"Check":{"Verb":"VERB","Check":{"Node":"web1","CheckID":"c","ServiceID":"web","Namespace":"nosuch"}}`,
		`"Session":{"Verb":"VERB","Session":{` + id + `}}`, `"Session":{"Verb":"VERB","Session":{}}`, `"Session":{"Verb":"VERB","Session":{` + id + `,"Namespace":"nosuch"}}`,
	} {
		for _, verb := range strings.Fields("set cas lock unlock get get-tree get-or-empty check-index check-session check-not-exists delete delete-tree delete-cas odd") {
			body := "[{" + strings.Replace(op, "VERB", verb, 1) + "}]"
			if got := c.Call("PUT", "/v1/txn", body, routestest.AsManagement); got.Code >= http.StatusInternalServerError {
				t.Errorf("%s: %d %s", body, got.Code, got.Body)
			}
		}
	}
}
