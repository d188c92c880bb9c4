package consul

import (
	"bytes"
	"context"
	"encoding/json"
	"fmt"
	"net/http"
	"net/http/httptest"
	"strings"
	"sync/atomic"
	"testing"

	"github.com/lictor/lictor/internal/cli/clitest"
	"github.com/lictor/lictor/internal/lib/command"
)

const (
	nodeList = `[{"ID":"b6a0f713-a3c3-1724-385b-5512df1962ea","Node":"n2","Address":"10.0.0.2","Datacenter":"dc1","TaggedAddresses":{"wan":"192.0.2.2","lan":"10.0.0.2"},"Meta":{"team":"a","env":"x"}},` +
		`{"ID":"","Node":"external","Address":"example.com","Datacenter":"dc1","TaggedAddresses":null,"Meta":null}]`

	instanceList = `[{"ID":"b6a0f713-a3c3-1724-385b-5512df1962ea","Node":"n2","Address":"10.0.0.2","Datacenter":"dc1","ServiceID":"web-1","ServiceName":"web"},` +
		`{"ID":"b6a0f713-a3c3-1724-385b-5512df1962ea","Node":"n2","Address":"10.0.0.2","Datacenter":"dc1","ServiceID":"web-2","ServiceName":"web"}]`

	serviceTags = `{"web":["v2","v1"],"consul":[],"db":["primary"]}`

	nodeServices = `{"Node":{"Node":"n2"},"Services":{"web-1":{"ID":"web-1","Service":"web","Tags":["v2","a"]},"web-2":{"ID":"web-2","Service":"web","Tags":["a"]}}}`

	maintenanceChecks = `{"_service_maintenance:web":{"Node":"n1","CheckID":"_service_maintenance:web","ServiceID":"web","Notes":"new disk"},` +
		`"_node_maintenance":{"Node":"n1","CheckID":"_node_maintenance","Notes":"why"},"other":{"Node":"n1","CheckID":"other"}}`
)

func TestCatalogOutput(t *testing.T) {
	tests := []struct {
		golden, command string
		play            clitest.Answers
	}{
		{"catalog_datacenters", "catalog datacenters", clitest.Answers{"GET /v1/catalog/datacenters": `["dc2","dc1"]`}},
		{"catalog_nodes", "catalog nodes", clitest.Answers{"GET /v1/catalog/nodes": nodeList}},
		{"catalog_nodes_detailed", "catalog nodes -detailed -near _agent -node-meta team=a -partition ecs",
			clitest.Answers{"GET /v1/catalog/nodes?near=_agent&node-meta=team%3Aa&partition=ecs": nodeList}},
		{"catalog_nodes_service", "catalog nodes -service web -filter ServicePort==80", clitest.Answers{"GET /v1/catalog/service/web?filter=ServicePort%3D%3D80": instanceList}},
		{"catalog_services", "catalog services -namespace team", clitest.Answers{"GET /v1/catalog/services?ns=team": serviceTags}},
		{"catalog_services_tags", "catalog services -tags -stale", clitest.Answers{"GET /v1/catalog/services?stale=": serviceTags}},
		{"catalog_services_node", "catalog services -tags -node n2", clitest.Answers{"GET /v1/catalog/node/n2": nodeServices}},
		{"maint", "maint", clitest.Answers{"GET /v1/agent/checks": maintenanceChecks}},
	}
	for _, tc := range tests {
		t.Run(tc.golden, func(t *testing.T) {
			got := clitest.NewAPI(t, tc.play).Run(t, strings.Fields(tc.command)...)
			if got.Code != 0 || got.Err != "" {
				t.Fatalf("exit code %d: %s", got.Code, got.Err)
			}
			clitest.Golden(t, tc.golden, got.Out)
			clitest.CheckOutput(t, tc.play, strings.Fields(tc.command)...)
		})
	}
}

// TestFormatJSON_FieldsOfTheAPI compares the JSON output with the response of the API.
func TestFormatJSON_FieldsOfTheAPI(t *testing.T) {
	const (
		member    = `{"Name":"n1","Addr":"10.0.0.1","Port":8301,"Tags":{"dc":"dc1","role":"node"},"Status":1,"ProtocolMin":1,"ProtocolMax":5,"ProtocolCur":2,"DelegateMin":2,"DelegateMax":5,"DelegateCur":4}`
		pair      = `{"Key":"a/b","CreateIndex":7,"ModifyIndex":8,"LockIndex":0,"Flags":0,"Value":"PHg+","Session":""}`
		intention = `{"SourceNS":"default","SourceName":"web","DestinationNS":"default","DestinationName":"api","SourceType":"consul","Action":"allow","Precedence":9,"CreatedAt":"2026-01-02T03:04:05Z","UpdatedAt":"2026-01-02T03:04:05Z","CreateIndex":5,"ModifyIndex":5}`
		peers     = `{"Servers":[{"ID":"b6a0","Node":"s1","Address":"10.0.0.1:8300","Leader":true,"ProtocolVersion":"3","Voter":true,"LastIndex":12}],"Index":3}`
		services  = `{"consul":[],"web":["v1"]}`
		node      = `{"ID":"b6a0","Node":"n1","Address":"10.0.0.1","Datacenter":"dc1","TaggedAddresses":null,"Meta":null,"CreateIndex":5,"ModifyIndex":6}`
	)
	tests := []struct {
		command, line, answer, want string
		code                        int
	}{
		{"members -format=json", "GET /v1/agent/members?segment=_all", "[" + member + "]", "[" + member + "]", 0},
		{"members -format=json -status left", "GET /v1/agent/members?segment=_all", "[" + member + "]", "[]", 2},
		{"catalog datacenters -format=json", "GET /v1/catalog/datacenters", `["dc1"]`, `["dc1"]`, 0},
		{"catalog nodes -format=json", "GET /v1/catalog/nodes", "[" + node + "]", "[" + node + "]", 0},
		{"catalog nodes -format=json -service x", "GET /v1/catalog/service/x", "[]", "[]", 0},
		{"catalog services -format=json", "GET /v1/catalog/services", services, services, 0},
		{"catalog services -format=json -node x", "GET /v1/catalog/node/x", "null", "{}", 0},
		{"intention list -format=json", "GET /v1/connect/intentions", "[" + intention + "]", "[" + intention + "]", 0},
		{"intention list -format=json", "GET /v1/connect/intentions", "null", "[]", 0},
		{"kv get -format=json a/b", "GET /v1/kv/a/b", "[" + pair + "]", pair, 0},
		{"kv get -format=json -recurse a", "GET /v1/kv/a?recurse=", "[" + pair + "]", "[" + pair + "]", 0},
		{"kv get -format=json -keys a", "GET /v1/kv/a?keys=&separator=%2F", `["a/b"]`, `["a/b"]`, 0},
		{"operator raft list-peers -format=json", "GET /v1/operator/raft/configuration", peers, peers, 0},
	}
	for _, tc := range tests {
		t.Run(tc.command, func(t *testing.T) {
			api := clitest.NewAPI(t, clitest.Answers{tc.line: tc.answer})
			got := api.Run(t, strings.Fields(tc.command)...)
			var compact bytes.Buffer
			if err := json.Compact(&compact, []byte(got.Out)); err != nil {
				t.Fatalf("%v: %+v, asked %v", err, got, api.Lines())
			}
			if out := strings.NewReplacer(`\u003c`, "<", `\u003e`, ">").Replace(compact.String()); out != tc.want || got.Code != tc.code || got.Err != "" {
				t.Errorf("exit code %d, %s\n got %s\nwant %s", got.Code, got.Err, out, tc.want)
			}
			wrong := api.Run(t, strings.Fields(strings.Replace(tc.command, "json", "yaml", 1))...)
			if wrong.Code != 1 || wrong.Err != "Unknown format: yaml\nUse pretty or json.\n" {
				t.Errorf("another format: %+v", wrong)
			}
		})
	}
}

// An empty list is no error. The note goes to stderr, out of the way of scripts.
func TestCatalog_WithoutMatch(t *testing.T) {
	tests := []struct{ command, line, answer, err string }{
		{"catalog nodes", "GET /v1/catalog/nodes", "[]", "No nodes match the given query - try expanding your search.\n"},
		{"catalog nodes -service x", "GET /v1/catalog/service/x", "[]", "No nodes match the given query - try expanding your search.\n"},
		{"catalog services", "GET /v1/catalog/services", "{}", "No services match the given query - try expanding your search.\n"},
		{"catalog services -node x", "GET /v1/catalog/node/x", "null", "No services match the given query - try expanding your search.\n"},
		{"maint", "GET /v1/agent/checks", "{}", ""},
	}
	for _, tc := range tests {
		t.Run(tc.command, func(t *testing.T) {
			got := clitest.NewAPI(t, clitest.Answers{tc.line: tc.answer}).Run(t, strings.Fields(tc.command)...)
			if got.Code != 0 || got.Out != "" || got.Err != tc.err {
				t.Errorf("%+v", got)
			}
		})
	}
}

func TestMaintenance(t *testing.T) {
	tests := []struct{ command, line, out string }{
		{"maint -enable -reason why", "PUT /v1/agent/maintenance?enable=true&reason=why", "Node maintenance is now enabled\n"},
		{"maint -disable", "PUT /v1/agent/maintenance?enable=false", "Node maintenance is now disabled\n"},
		{"maint -enable -service web", "PUT /v1/agent/service/maintenance/web?enable=true&reason=", `Service maintenance is now enabled for "web"` + "\n"},
		{"maint -disable -service web", "PUT /v1/agent/service/maintenance/web?enable=false", `Service maintenance is now disabled for "web"` + "\n"},
	}
	for _, tc := range tests {
		t.Run(tc.command, func(t *testing.T) {
			got := clitest.NewAPI(t, clitest.Answers{tc.line: ""}).Run(t, strings.Fields(tc.command)...)
			if got.Code != 0 || got.Err != "" || got.Out != tc.out {
				t.Errorf("%+v", got)
			}
		})
	}
}

func TestMonitor_StreamsLines(t *testing.T) {
	api := clitest.NewAPI(t, clitest.Answers{
		"GET /v1/agent/monitor?loglevel=INFO":               "one\n\ntwo\n",
		"GET /v1/agent/monitor?logjson=true&loglevel=DEBUG": `{"@level":"debug"}` + "\n",
		"GET /v1/agent/monitor?loglevel=bogus":              "400 Unknown log level: bogus",
	})
	if got := api.Run(t, "monitor"); got.Code != 0 || got.Out != "one\n\ntwo\n" {
		t.Errorf("%+v", got)
	}
	if got := api.Run(t, "monitor", "-log-json", "-log-level", "DEBUG"); got.Code != 0 || got.Out != `{"@level":"debug"}`+"\n" {
		t.Errorf("%+v", got)
	}
	if got := api.Run(t, "monitor", "-log-level", "bogus"); got.Code != 1 ||
		got.Err != "Error starting monitor: Unexpected response code: 400 (Unknown log level: bogus)\n" {
		t.Errorf("%+v", got)
	}
}

func TestServices_Errors(t *testing.T) {
	tests := []struct {
		name, command string
		play          clitest.Answers
		err           string
	}{
		{"datacenters with an argument", "catalog datacenters x", nil, "Too many arguments (expected 0, got 1)"},
		{"nodes denied", "catalog nodes", clitest.Answers{"GET /v1/catalog/nodes": "403 no"}, "Error listing nodes: Unexpected response code: 403 (no)"},
		{"services of a bad filter", "catalog services", clitest.Answers{"GET /v1/catalog/services": "400 no"}, "Error listing services: Unexpected response code: 400 (no)"},
		{"maint both ways", "maint -enable -disable", nil, "Only one of -enable or -disable may be provided"},
		{"maint with a reason alone", "maint -reason x", nil, "-reason can be used only with -enable"},
		{"maint of a service alone", "maint -service x", nil, "-service requires either -enable or -disable"},
		{"maint of an unknown service", "maint -enable -service x", clitest.Answers{"PUT /v1/agent/service/maintenance/x?enable=true&reason=": "404 Unknown service ID"},
			"Error enabling service maintenance: Unexpected response code: 404 (Unknown service ID)"},
		{"register nothing", "services register", nil,
			"Service registration requires at least one argument or flags. Pass a service definition file, or -name."},
		{"register a file and options", "services register -id x file.hcl", nil,
			"Service registration requires arguments or -id, not both. Pass either files or flags such as -name and -id."},
		{"register a missing file", "services register nosuch.hcl", nil, "Failed to load data: Failed to read file: open nosuch.hcl: no such file or directory"},
		{"register a bad address", "services register -name a -tagged-address lan=here", nil,
			"-tagged-address must be name=address:port: address here: missing port in address"},
		{"register refused", "services register -name a", clitest.Answers{"PUT /v1/agent/service/register": "400 Invalid service address"},
			`Error registering service "a": Unexpected response code: 400 (Invalid service address)`},
		{"deregister nothing", "services deregister", nil,
			"Service deregistration requires at least one argument or -id. Each argument is a service definition file."},
		{"deregister an unknown service", "services deregister -id x", clitest.Answers{
			"PUT /v1/agent/service/deregister/x": `404 Unknown service ID "x". Ensure that the service ID is passed, not the service name.`},
			`Error deregistering service "": Unexpected response code: 404 (Unknown service ID "x". Ensure that the service ID is passed, not the service name.)`},
		{"watch nothing", "watch", nil, "Watch type must be specified"},
		{"watch an unknown type", "watch -type bogus", nil, "Unsupported watch type: bogus"},
		{"watch no key", "watch -type key", nil, "Must specify a single key to watch"},
		{"watch denied", "watch -type nodes", clitest.Answers{"GET /v1/catalog/nodes": "403 no"}, "Error querying Consul agent: Unexpected response code: 403 (no)"},
	}
	for _, tc := range tests {
		t.Run(tc.name, func(t *testing.T) {
			got := clitest.NewAPI(t, tc.play).Run(t, strings.Fields(tc.command)...)
			if got.Code != 1 || got.Out != "" || got.Err != tc.err+"\n" {
				t.Errorf("exit code %d, stdout %q\ngot  %q\nwant %q", got.Code, got.Out, got.Err, tc.err)
			}
		})
	}
}

func TestWatch_EndsAfterCommandError(t *testing.T) {
	api := clitest.NewAPI(t, clitest.Answers{"GET /v1/catalog/services?wait=60000ms": `{"web":["a"]}`})
	if got := api.Run(t, "watch", "-type", "services", "cat; exit 3"); got.Code != 1 || got.Out != `{"web":["a"]}`+"\n" || got.Err != "Error executing handler: exit status 3\n" {
		t.Errorf("%+v", got)
	}
}

func TestWatch_ContinuesAfterWebhookError(t *testing.T) {
	var asked, told atomic.Int32
	ctx, stop := context.WithCancel(t.Context())
	defer stop()
	server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if r.Method == http.MethodPost {
			if told.Add(1) > 1 {
				stop()
			}
			http.Error(w, "not now", http.StatusBadGateway)
			return
		}
		n := asked.Add(1)
		w.Header().Set("X-Consul-Index", fmt.Sprint(n))
		fmt.Fprintf(w, `{"web":["%d"]}`, n)
	}))
	defer server.Close()
	var out, errs bytes.Buffer
	env := &command.Env{In: strings.NewReader(""), Out: &out, Err: &errs, Getenv: func(string) string { return "" }}
	if code := command.Run(ctx, env, Root(), []string{"watch", "-http-addr", server.URL, "-type", "services", server.URL}); code != 0 || told.Load() < 2 {
		t.Errorf("exit code %d after %d changes: %s", code, told.Load(), errs.String())
	}
}

func TestWatch_PrintsCurrentState(t *testing.T) {
	api := clitest.NewAPI(t, clitest.Answers{"GET /v1/catalog/services?dc=dc1": `{"web":["a"]}`, "GET /v1/kv/x": "404 "})
	if got := api.Run(t, "watch", "-type", "services", "-datacenter", "dc1"); got.Code != 0 || got.Out != "{\n    \"web\": [\n        \"a\"\n    ]\n}\n" {
		t.Errorf("%+v", got)
	}
	if got := api.Run(t, "watch", "-type", "key", "-key", "x"); got.Code != 0 || got.Out != "null\n" {
		t.Errorf("%+v", got)
	}
}
