package trafficapi_test

import (
	"context"
	"encoding/json"
	"fmt"
	"net/http"
	"strconv"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/lictor/lictor/internal/agent/routes/routestest"
	"github.com/lictor/lictor/internal/api/apitest"
	"github.com/lictor/lictor/internal/api/operation"
	"github.com/lictor/lictor/internal/cluster/fsm"
	"github.com/lictor/lictor/internal/cluster/serverport"
	"github.com/lictor/lictor/internal/diagnosis/requesttable"
	"github.com/lictor/lictor/internal/mesh/callstats"
	"github.com/lictor/lictor/internal/mesh/requeststats"
	"github.com/lictor/lictor/internal/model/acl"
	"github.com/lictor/lictor/internal/model/catalog"
	"github.com/lictor/lictor/internal/model/tenancy"
)

const (
	pathsOn     = `{"Kind":"proxy-defaults","Name":"global","Config":{"request_paths":true}}`
	shopSidecar = `{"Node":"tasks","Address":"127.0.0.1","Service":{"Kind":"connect-proxy","ID":"proxy","Service":"shop-sidecar-proxy",` +
		`"Port":20000,"Meta":{"task-id":"a1","task-revision":"7"},"Proxy":{"DestinationServiceName":"Shop"}}}`
)

func uploadFails() *requeststats.Report {
	request := requeststats.Request{Caller: requeststats.Caller{Service: named("web")}, Method: "POST", Path: "/upload", Status: 502}
	return &requeststats.Report{
		ID: "proxy", Node: "tasks", Inbound: requeststats.Counts{200: 9, 502: 3}, Paths: true,
		Failures: []requeststats.Failure{{Request: request, Count: 3, Recent: 3, Last: time.Now()}},
	}
}

func reportRequests(t *testing.T, w *routestest.World, service string, r *requeststats.Report) {
	w.Must("PUT", "/v1/agent/connect/calls", apitest.AsJSON(t, callstats.Report{Service: service, Requests: r}), nil)
}

func TestRequests_WhoReadsPaths(t *testing.T) {
	w := routestest.NewWorld(t)
	w.Must("PUT", "/v1/config", pathsOn, nil)
	reportRequests(t, w, "shop", uploadFails())
	const readsAll = `service_prefix "" { policy = "read" } node_prefix "" { policy = "read" } `
	tokens := map[string]string{
		"viewer":     w.Token("a-viewer", acl.ViewerRules()),
		"operator":   w.Token("an-operator", acl.OperatorRules(nil)),
		"own policy": w.Token("reads-all", readsAll),
		"own task":   w.Token("shop", readsAll+`service "shop" { policy = "write" }`),
		"other task": w.Token("web", readsAll+`service "web" { policy = "write" }`),
		"gateway":    w.Token("edge", readsAll+`service "edge" { policy = "write" } mesh = "write"`),
		"agent":      w.Token("agent", readsAll+`node "n2" { policy = "write" }`),
		"anonymous":  "",
	}
	w.Must("PUT", "/v1/acl/token/"+acl.AnonymousAccessor, `{"Policies":[{"Name":"reads-all"}]}`, nil)
	reads := map[string]bool{"viewer": true, "operator": true, "own policy": true, "own task": true}
	for name, token := range tokens {
		body := w.Call("GET", "/v1/connect/requests/shop", "", "X-Consul-Token: "+token).Body.String()
		if strings.Contains(body, "/upload") != reads[name] || !strings.Contains(body, `"502"`) {
			t.Errorf("%s gets %s, want the statuses, and the path: %t", name, body, reads[name])
		}
	}

	onlyShop := w.Token("only-shop", `service "shop" { policy = "read" }`)
	body := w.Call("GET", "/v1/connect/requests/shop", "", "X-Consul-Token: "+onlyShop).Body.String()
	if !strings.Contains(body, "/upload") || strings.Contains(body, "web") || strings.Contains(body, `"proxy"`) {
		t.Errorf("a token for one service gets %s, want the path without its caller and its task", body)
	}
}

func TestRequests_OutliveTheirTask(t *testing.T) {
	w := routestest.NewWorld(t)
	w.Must("PUT", "/v1/config", pathsOn, nil)
	w.Must("PUT", "/v1/catalog/register", shopSidecar, nil)
	reportRequests(t, w, "Shop", uploadFails())
	w.Must("PUT", "/v1/catalog/deregister", `{"Node":"tasks"}`, nil)
	reportRequests(t, w, "Shop", uploadFails())
	caller := uploadFails() // Its own failures are not those of shop.
	for _, upstream := range []string{"SHOP", "shop", "other.shop", "cart"} {
		caller.Outbound = append(caller.Outbound, requeststats.Upstream{Service: named(upstream), Counts: requeststats.Counts{200: 6}})
	}
	reportRequests(t, w, "web", caller)

	var tables requesttable.Tables
	w.Must("GET", "/v1/connect/requests/sHop", "", &tables)
	var got []string
	for _, r := range tables.Statuses {
		got = append(got, fmt.Sprint(r.Name, ": ", r.Requests))
	}
	for _, r := range tables.Failing {
		got = append(got, fmt.Sprint(r.Request(), " from ", r.From, " at ", r.At, ": ", r.Count))
	}
	if want := "from web: 12; to revision 7: 12; POST /upload from web at a1 (revision 7): 3"; strings.Join(got, "; ") != want {
		t.Errorf("the tables have %q, want %s", got, want)
	}

	w.Must("DELETE", "/v1/config/proxy-defaults/global", "", nil)
	w.Must("GET", "/v1/connect/requests/shop", "", &tables)
	if tables.Paths != requesttable.PathsOff || len(tables.Failing) > 0 {
		t.Errorf("without the setting the tables are %+v, want no paths", tables)
	}
}

func TestRequests_DeletedWithoutTheSetting(t *testing.T) {
	for on, want := range map[bool]int{true: 1, false: 0} {
		synctest.Test(t, func(t *testing.T) {
			w := newBalanced(t, "", nil)
			w.Now = time.Now
			apitest.WithEntries(w.World).Set(tenancy.Default, strings.Replace(pathsOn, "true", strconv.FormatBool(on), 1))
			w.Calls.History.SetRequests(named("shop"), uploadFails())
			ctx, cancel := context.WithTimeout(t.Context(), 90*time.Second)
			defer cancel()
			w.Graph.RecordTraffic(ctx, w.Calls, func(context.Context) bool { return true })
			if got := w.Calls.History.Requests()[0].Failures; len(got) != want {
				t.Errorf("with request_paths = %t the server keeps %+v, want %d paths", on, got, want)
			}
		})
	}
}

// registerSidecar registers a sidecar of a service on the node tasks.
func (w balanced) registerSidecar(service, id string, config map[string]any) {
	sidecar := registered("tasks", id)
	sidecar.Instance.Kind = catalog.KindConnectProxy
	sidecar.Instance.Proxy = catalog.Proxy{DestinationServiceName: service, Config: config}
	w.Propose(sidecar)
}

func (w balanced) setProxyDefaults(t *testing.T, config map[string]any) {
	entry := map[string]any{"Kind": "proxy-defaults", "Name": "global", "Config": config}
	apitest.WithEntries(w.World).Set(tenancy.Default, apitest.AsJSON(t, entry))
}

// expectPaths returns the notes of the failing requests.
func (w balanced) expectPaths(t *testing.T, service string, want bool) string {
	t.Helper()
	tables, err := w.Requests(t.Context(), w.Root, named(service), operation.Read{})
	if err != nil {
		t.Fatal(err)
	}
	if got := len(tables.Failing) > 0; got != want {
		t.Errorf("the failing requests of %s are %+v, want some: %t", service, tables.Failing, want)
	}
	return strings.Join(tables.FailingNotes, " ")
}

// The paths are those of a task that has stopped. Its successors decide whether they are shown and kept.
func TestRequests_SettingOfOneService(t *testing.T) {
	type config = map[string]any
	on, off := config{"request_paths": true}, config{"request_paths": false}
	for _, tc := range []struct {
		name     string
		defaults config
		sidecars []config
		native   bool
		wantNote string // "" if the paths stay
	}{
		{name: "off for the service", defaults: on, sidecars: []config{off, off}, wantNote: "sidecars of shop"},
		{name: "in another spelling", defaults: on, sidecars: []config{{"RequestPaths": "false"}}, wantNote: "sidecars of shop"},
		{name: "beside an instance without a proxy", defaults: on, sidecars: []config{off}, native: true, wantNote: "sidecars of shop"},
		{name: "off for the mesh", defaults: off, sidecars: []config{nil}, wantNote: "Config of proxy-defaults"},
		{name: "removed from the mesh", wantNote: "Config of proxy-defaults"},
		{name: "a task still records", defaults: on, sidecars: []config{off, nil}},
		{name: "on for the service", defaults: off, sidecars: []config{on}},
		{name: "no task runs", defaults: on},
	} {
		t.Run(tc.name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				w := newBalanced(t, "", nil)
				w.Now = time.Now
				w.Calls.History.SetRequests(named("shop"), uploadFails())
				w.Calls.History.SetRequests(named("cart"), uploadFails())
				w.registerSidecar("cart", "cart", on)

				w.setProxyDefaults(t, tc.defaults)
				for i, config := range tc.sidecars {
					w.registerSidecar("Shop", strconv.Itoa(i), config)
				}
				if tc.native {
					native := registered("tasks", "shop")
					native.Instance.Connect.Native = true
					w.Propose(native)
				}
				kept := tc.wantNote == ""
				if notes := w.expectPaths(t, "shop", kept); !strings.Contains(notes, tc.wantNote) {
					t.Errorf("the notes are %q, want %q", notes, tc.wantNote)
				}

				ctx, cancel := context.WithTimeout(t.Context(), 2*time.Minute)
				defer cancel()
				w.Graph.RecordTraffic(ctx, w.Calls, func(context.Context) bool { return true })
				w.setProxyDefaults(t, on)
				w.Propose(fsm.Deregister{Scope: tenancy.Default, Node: "tasks"})
				w.expectPaths(t, "shop", kept)
				w.expectPaths(t, "cart", true)
			})
		})
	}
}

func TestRequests_OfClientAgents(t *testing.T) {
	w, _, port := routestest.NewPort(t)
	w.Must("PUT", "/v1/config", pathsOn, nil)
	var agent callstats.History
	agent.SetRequests(named("shop"), uploadFails())
	routestest.CallPort(port, serverport.Agent, "POST", "/internal/connect/calls", apitest.AsJSON(t, agent.Final("tasks").Limited()))

	var body json.RawMessage
	w.Must("GET", "/v1/connect/requests/shop", "", &body)
	if !strings.Contains(string(body), "/upload") {
		t.Errorf("the tables are %s, want the agent's path", body)
	}
	const reports = "/internal/connect/requests?service=shop&in=default/default"
	if got := routestest.CallPort(port, serverport.Server, http.MethodGet, reports, "").Body.String(); !strings.Contains(got, "/upload") {
		t.Errorf("another server gets %s, want the path", got)
	}
	for _, target := range []string{reports, "/internal/connect/calls"} {
		if got := routestest.CallPort(port, serverport.Agent, http.MethodGet, target, "").Body.String(); strings.Contains(got, "/upload") {
			t.Errorf("another agent gets a path from %s: %s", target, got)
		}
	}
}
