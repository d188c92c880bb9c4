package routes_test

import (
	"bytes"
	"compress/gzip"
	"encoding/json"
	"fmt"
	"net/http"
	"net/http/httptest"
	"reflect"
	"strings"
	"testing"
	"time"

	"github.com/hashicorp/consul/api"

	"github.com/lictor/lictor/internal/agent/routes/routestest"
	"github.com/lictor/lictor/internal/cluster/serverport"
	"github.com/lictor/lictor/internal/model/acl"
	"github.com/lictor/lictor/internal/model/tenancy"
)

const registerWeb = `{"ID":"aaaaaaaa-0000-4000-8000-000000000001","Node":"n/1","Address":"10.0.0.1","Datacenter":"dc1",
	"TaggedAddresses":{"lan":"10.0.0.1"},"NodeMeta":{"rack":"<1>"},
	"Service":{"ID":"web-1","Service":"web","Tags":["v1"],"Address":"10.0.0.2","Port":8080,"Meta":{"a":"b"},
		"TaggedAddresses":{"wan":{"Address":"1.2.3.4","Port":80}}},
	"Checks":[{"CheckID":"serfHealth","Name":"Serf Health Status","Status":"passing","Output":"Agent alive and reachable"},
		{"Name":"web","ServiceID":"web-1","Status":"passing","Notes":"\"ü\"","Type":"http",
		 "Definition":{"HTTP":"http://x/","Interval":"10s","Timeout":1000000000,"Header":{"A":["b"]}}}]}`

const (
	nodeJSON = `{"ID":"aaaaaaaa-0000-4000-8000-000000000001","Node":"n/1","Address":"10.0.0.1","Datacenter":"dc1",` +
		`"TaggedAddresses":{"lan":"10.0.0.1"},"Meta":{"rack":"\u003c1\u003e"},"CreateIndex":12,"ModifyIndex":12}`
	serviceJSON = `{"ID":"web-1","Service":"web","Tags":["v1"],"Address":"10.0.0.2","TaggedAddresses":{"wan":{"Address":"1.2.3.4","Port":80}},` +
		`"Meta":{"a":"b"},"Port":8080,"Weights":{"Passing":1,"Warning":1},"EnableTagOverride":false,` +
		`"Proxy":{"Mode":"","MeshGateway":{},"Expose":{}},"Connect":{},"PeerName":"","CreateIndex":12,"ModifyIndex":12}`
	nodeCheckJSON = `{"Node":"n/1","CheckID":"serfHealth","Name":"Serf Health Status","Status":"passing","Notes":"","Output":"Agent alive and reachable",` +
		`"ServiceID":"","ServiceName":"","ServiceTags":[],"Type":"","Interval":"","Timeout":"","ExposedPort":0,"Definition":{},"CreateIndex":12,"ModifyIndex":12}`
	webCheckJSON = `{"Node":"n/1","CheckID":"web","Name":"web","Status":"passing","Notes":"\"ü\"","Output":"","ServiceID":"web-1","ServiceName":"web",` +
		`"ServiceTags":["v1"],"Type":"http","Interval":"","Timeout":"","ExposedPort":0,` +
		`"Definition":{"HTTP":"http://x/","Header":{"A":["b"]},"Interval":"10s","Timeout":"1s"},"CreateIndex":12,"ModifyIndex":12}`
	serviceNodeJSON = `{"ID":"aaaaaaaa-0000-4000-8000-000000000001","Node":"n/1","Address":"10.0.0.1","Datacenter":"dc1","TaggedAddresses":{"lan":"10.0.0.1"},` +
		`"NodeMeta":{"rack":"\u003c1\u003e"},"ServiceKind":"","ServiceID":"web-1","ServiceName":"web","ServiceTags":["v1"],"ServiceAddress":"10.0.0.2",` +
		`"ServiceTaggedAddresses":{"wan":{"Address":"1.2.3.4","Port":80}},"ServiceWeights":{"Passing":1,"Warning":1},"ServiceMeta":{"a":"b"},"ServicePort":8080,` +
		`"ServiceSocketPath":"","ServiceEnableTagOverride":false,"ServiceProxy":{"Mode":"","MeshGateway":{},"Expose":{}},"ServiceConnect":{},` +
		`"ServiceLocality":null,"CreateIndex":12,"ModifyIndex":12}`
)

func TestCatalogRoutes_JSON(t *testing.T) {
	w := routestest.NewWorld(t)
	w.Must("PUT", "/v1/catalog/register", registerWeb, nil)
	for target, want := range map[string]string{
		"/v1/catalog/nodes":                             "[" + nodeJSON + "]",
		"/v1/catalog/services":                          `{"web":["v1"]}`,
		"/v1/catalog/service/web":                       "[" + serviceNodeJSON + "]",
		"/v1/catalog/service/nosuch":                    "[]",
		"/v1/catalog/connect/web":                       "[]",
		"/v1/catalog/node/n/1":                          `{"Node":` + nodeJSON + `,"Services":{"web-1":` + serviceJSON + `}}`,
		"/v1/catalog/node/n%2F1":                        `{"Node":` + nodeJSON + `,"Services":{"web-1":` + serviceJSON + `}}`,
		"/v1/catalog/node/nosuch":                       "null",
		"/v1/catalog/node-services/n%2f1":               `{"Node":` + nodeJSON + `,"Services":[` + serviceJSON + `]}`,
		"/v1/catalog/node-services/n/1?ns=*":            `{"Node":` + nodeJSON + `,"Services":[` + serviceJSON + `]}`,
		"/v1/catalog/node-services/nosuch":              `{"Node":null,"Services":null}`,
		"/v1/catalog/gateway-services/gw":               "[]",
		"/v1/health/node/n/1":                           "[" + nodeCheckJSON + "," + webCheckJSON + "]",
		"/v1/health/checks/web":                         "[" + webCheckJSON + "]",
		"/v1/health/service/web":                        `[{"Node":` + nodeJSON + `,"Service":` + serviceJSON + `,"Checks":[` + nodeCheckJSON + "," + webCheckJSON + `]}]`,
		"/v1/health/service/web?passing=false":          `[{"Node":` + nodeJSON + `,"Service":` + serviceJSON + `,"Checks":[` + nodeCheckJSON + "," + webCheckJSON + `]}]`,
		"/v1/health/service/web?tag=v1&tag=v2":          "[]",
		"/v1/health/service/web?filter=Service.Port==1": "[]",
		"/v1/health/service/web?merge-central-config&passing&node-meta=rack:2": "[]",
		"/v1/health/connect/web":   "[]",
		"/v1/health/ingress/web":   "[]",
		"/v1/health/state/passing": "[" + nodeCheckJSON + "," + webCheckJSON + "]",
		"/v1/health/state/bogus":   "[]",
	} {
		rec := w.Call("GET", target, "", routestest.AsManagement)
		if rec.Code != 200 || rec.Body.String() != want {
			t.Errorf("%s:\ngot  %d %s\nwant %s", target, rec.Code, rec.Body, want)
		}
		if rec.Header().Get("X-Consul-Effective-Consistency") != "leader" || rec.Header().Get("X-Consul-Index") == "" || rec.Header().Get("X-Cache") != "" {
			t.Errorf("%s: headers %v", target, rec.Header())
		}
	}
	rec := w.Call("GET", "/v1/operator/usage", "", routestest.AsManagement)
	if !strings.HasPrefix(rec.Body.String(), `{"Usage":{"dc1":{"Nodes":1,"Services":1,"ServiceInstances":1,"ConnectServiceInstances":{"api-gateway":0,"connect-native":0,`) {
		t.Errorf("usage: %s", rec.Body)
	}
}

func TestCatalogRoutes_Headers(t *testing.T) {
	w := routestest.NewWorld(t)
	for query, want := range map[string][2]string{
		"?stale": {"stale", ""}, "?consistent": {"consistent", ""}, "?cached": {"stale", "HIT"}, "?stale&cached": {"stale", "HIT"},
	} {
		rec := w.Call("GET", "/v1/health/service/web"+query, "", routestest.AsManagement)
		if got := [2]string{rec.Header().Get("X-Consul-Effective-Consistency"), rec.Header().Get("X-Cache")}; got != want {
			t.Errorf("%s: %v", query, got)
		}
	}
	rec := w.Call("GET", "/v1/catalog/datacenters", "")
	if _, told := rec.Header()["X-Consul-Effective-Consistency"]; told {
		t.Errorf("datacenters: headers %v", rec.Header())
	}
}

func TestCatalogRoutes_DiscoveryMaxStale(t *testing.T) {
	w := routestest.NewWorld(t, func(s *routestest.Served) { s.Config.DiscoveryMaxStale = time.Minute })
	for target, want := range map[string]string{
		"/v1/health/service/web": "stale", "/v1/catalog/services": "stale", "/v1/catalog/nodes?consistent": "consistent",
	} {
		if got := w.Call("GET", target, "", routestest.AsManagement).Header().Get("X-Consul-Effective-Consistency"); got != want {
			t.Errorf("%s: %q, want %q", target, got, want)
		}
	}
}

// A query for an unknown peer returns nothing, as in Consul.
func TestCatalogRoutes_UnknownPeer(t *testing.T) {
	w := routestest.NewWorld(t)
	w.Must("PUT", "/v1/catalog/register", `{"Node":"n","Address":"10.0.0.1","Service":{"Service":"web"},"Check":{"Name":"c","Status":"critical"}}`, nil)
	for target, want := range map[string]string{
		"/v1/health/service/web": "[]", "/v1/health/connect/web": "[]", "/v1/health/checks/web": "[]", "/v1/health/state/any": "[]", "/v1/health/node/n": "[]",
		"/v1/catalog/service/web": "[]", "/v1/catalog/nodes": "[]", "/v1/catalog/services": "{}", "/v1/catalog/node/n": "null",
	} {
		rec := w.Call("GET", target+"?peer=x", "", routestest.AsManagement)
		if rec.Code != 200 || rec.Body.String() != want || rec.Header().Get("X-Consul-Index") == "" || rec.Header().Get("X-Consul-Results-Filtered-By-ACLs") != "" {
			t.Errorf("%s: %d %s, headers %v", target, rec.Code, rec.Body, rec.Header())
		}
	}
}

// A blocking query for a sameness group follows the service from one member to the next.
func TestHealth_SamenessGroup(t *testing.T) {
	w := routestest.NewWorld(t)
	register := func(partition, status string) {
		w.Must("PUT", "/v1/catalog/register?partition="+partition, `{"Node":"`+partition+`","Address":"10.0.0.1","Service":{"Service":"web"},"Check":{"Name":"c","ServiceID":"web","Status":"`+status+`"}}`, nil)
	}
	group := func(members string) func() {
		return func() {
			w.Must("PUT", "/v1/config", `{"Kind":"sameness-group","Name":"all","IncludeLocal":true,"Members":[`+members+`]}`, nil)
		}
	}
	if rec := w.Call("GET", "/v1/health/service/web?sg=all", "", routestest.AsManagement); rec.Code != 400 || !strings.Contains(rec.Body.String(), `there is no sameness-group "all"`) {
		t.Errorf("an unknown group: %d %s", rec.Code, rec.Body)
	}
	w.Must("PUT", "/v1/partition", `{"Name":"east"}`, nil)
	group(`{"Partition":"east"},{"Peer":"west"}`)()
	register("default", "passing")
	register("east", "passing")
	last := "0"
	for _, step := range []struct {
		name string
		do   func()
		want string
	}{
		{"both are healthy", func() {}, "default"},
		{"the local instance is critical", func() { register("default", "critical") }, "east"},
		{"a member is removed", group(`{"Peer":"west"}`), "default"},
		{"and added", group(`{"Partition":"east"}`), "east"},
		{"both are critical", func() { register("east", "critical") }, "default"},
		{"the local instance passes", func() { register("default", "passing") }, "default"},
	} {
		answered := make(chan *httptest.ResponseRecorder)
		go func() {
			answered <- w.Call("GET", "/v1/health/service/web?sameness-group=ALL&wait=30s&index="+last, "", routestest.AsManagement)
		}()
		step.do()
		rec := <-answered
		var rows []struct{ Node struct{ Node string } }
		if err := json.Unmarshal(rec.Body.Bytes(), &rows); err != nil || len(rows) != 1 || rows[0].Node.Node != step.want {
			t.Errorf("%s: got %s, want %s", step.name, rec.Body, step.want)
		}
		last = rec.Header().Get("X-Consul-Index")
	}
	if rec := w.Call("GET", "/v1/health/service/web?sg=all&default-group", "", routestest.AsManagement); rec.Code != 400 || !strings.Contains(rec.Body.String(), "does not have DefaultForFailover") {
		t.Errorf("for DNS: %d %s", rec.Code, rec.Body)
	}
	if rec := w.Call("GET", "/v1/health/service/web?sg=all&peer=west", "", routestest.AsManagement); rec.Code != 400 {
		t.Errorf("a group and a peer: %d", rec.Code)
	}
}

// Missing maps of a node or service are null, as in Consul.
func TestHealth_MissingMaps(t *testing.T) {
	w := routestest.NewWorld(t)
	w.Must("PUT", "/v1/catalog/register", `{"Node":"n","Address":"10.0.0.1","Service":{"Service":"web"}}`, nil)
	w.Must("PUT", "/v1/catalog/register", `{"Node":"m","Address":"10.0.0.1","TaggedAddresses":{},"NodeMeta":{},"Service":{"Service":"api","Meta":{}}}`, nil)
	for target, want := range map[string]int{"/v1/health/service/web": 3, "/v1/health/service/api": 0, "/v1/catalog/service/web": 2, "/v1/catalog/node/n": 3} {
		body := w.Call("GET", target, "", routestest.AsManagement).Body.String()
		got := 0
		for _, name := range []string{"TaggedAddresses", "Meta", "NodeMeta", "ServiceMeta"} {
			got += strings.Count(body, `"`+name+`":null`)
		}
		if got != want {
			t.Errorf("%s: %d maps are null, want %d: %s", target, got, want, body)
		}
	}
}

func TestCatalogRoutes_Invalid(t *testing.T) {
	w := routestest.NewWorld(t)
	for _, c := range []struct{ method, target, body, want string }{
		{"GET", "/v1/health/service/web?passing=maybe", "", "400 Invalid value for ?passing: use true or false"},
		{"GET", "/v1/health/service/web?filter=Bogus==1", "",
			`400 Failed to create boolean expression evaluator: Selector "Bogus" is not valid: the fields are Node.*, Service.*, Checks.*`},
		{"GET", "/v1/health/service/", "", "400 Missing service name"},
		{"GET", "/v1/catalog/node/", "", "400 Missing node name"},
		{"GET", "/v1/health/state/", "", "400 Missing check state"},
		{"GET", "/v1/catalog/nodes?dc=dc2", "", "500 No path to datacenter"},
		{"PUT", "/v1/catalog/register", `{"Address":"x"}`, "400 Must provide node"},
		{"PUT", "/v1/catalog/register", `{"Node":"n","Bogus":1}`, `400 Request decode failed: json: unknown field "Bogus"`},
		{"PUT", "/v1/catalog/register", `{"Node":"n","Address":"x","Datacenter":"dc2"}`, "500 No path to datacenter"},
		{"PUT", "/v1/catalog/register", `{"Node":"n","Address":"x","Service":{"Service":"s","Namespace":"a"},"Check":{"Name":"c","Namespace":"b"}}`, "400 Mismatched partition/namespace"},
		{"PUT", "/v1/catalog/register?ns=a", `{"Node":"n","Address":"x","Service":{"Service":"s","Namespace":"b"}}`, "400 Mismatched partition/namespace"},
		{"PUT", "/v1/catalog/register", `{"Node":"n","Address":"x","Check":{"Name":"c","Definition":{"Interval":"soon"}}}`,
			`400 Request decode failed: Check.Definition.Interval: time: invalid duration "soon": use the units ms, s, m and h, ` +
				`such as 10s or 1h30m`},
		{"PUT", "/v1/catalog/deregister", `{}`, "400 Must provide node"},
		{"PUT", "/v1/catalog/deregister", `{"Node":"nosuch","ServiceID":"x"}`, "200 true"},
	} {
		rec := w.Call(c.method, c.target, c.body, routestest.AsManagement)
		if got := fmt.Sprint(rec.Code, " ", rec.Body); got != c.want {
			t.Errorf("%s %s %s:\ngot  %s\nwant %s", c.method, c.target, c.body, got, c.want)
		}
	}
}

func TestCatalogRoutes_PublishedClient(t *testing.T) {
	c := routestest.NewWorld(t).Client(routestest.Management)
	sent := &api.CatalogRegistration{
		Node: "ext", Address: "10.0.0.1", NodeMeta: map[string]string{"external-node": "true"}, Locality: &api.Locality{Region: "r", Zone: "z"},
		Service: &api.AgentService{
			Service: "web", Kind: api.ServiceKindConnectProxy, Port: 20000, Weights: api.AgentWeights{Passing: 3, Warning: 1},
			Proxy: &api.AgentServiceConnectProxyConfig{
				DestinationServiceName: "app", LocalServicePort: 80, Mode: api.ProxyModeTransparent,
				TransparentProxy: &api.TransparentProxyConfig{OutboundListenerPort: 15001},
				Config:           map[string]any{"protocol": "http", "deep": map[string]any{"n": float64(1)}},
				Upstreams:        []api.Upstream{{DestinationType: "service", DestinationName: "db", LocalBindPort: 9000, MeshGateway: api.MeshGatewayConfig{Mode: "local"}}},
				Expose:           api.ExposeConfig{Paths: []api.ExposePath{{Path: "/health", ListenerPort: 21500, LocalPathPort: 80}}},
				AccessLogs:       &api.AccessLogsConfig{Enabled: true},
			},
			Connect: &api.AgentServiceConnect{}, Locality: &api.Locality{Region: "r", Zone: "z"},
		},
		Checks: api.HealthChecks{
			{Node: "ext", CheckID: "c", Name: "c", Status: api.HealthPassing, ServiceID: "web",
				Definition: api.HealthCheckDefinition{TCP: "x:1", IntervalDuration: 5 * time.Second, DeregisterCriticalServiceAfterDuration: time.Minute}},
		},
		Check: &api.AgentCheck{Node: "ext", CheckID: "n", Name: "n", Status: api.HealthPassing},
	}
	_, err := c.Catalog().Register(sent, nil)
	routestest.Check(t, err)
	list, meta, err := c.Health().Connect("app", "", true, nil)
	routestest.Check(t, err)
	if len(list) != 1 || meta.LastIndex == 0 || len(list[0].Checks) != 2 || list[0].Node.Locality == nil {
		t.Fatalf("%+v %+v", list, meta)
	}
	got := list[0].Service
	if !reflect.DeepEqual(got.Proxy, sent.Service.Proxy) || got.Weights.Passing != 3 || *got.Locality != *sent.Service.Locality ||
		got.TaggedAddresses["consul-virtual"].Address != "240.0.0.1" {
		t.Errorf("service %+v, proxy %+v", got, got.Proxy)
	}
	if d := list[0].Checks[0].Definition; d.TCP != "x:1" || d.IntervalDuration != 5*time.Second || d.DeregisterCriticalServiceAfterDuration != time.Minute {
		t.Errorf("definition %+v", d)
	}
	node, _, err := c.Catalog().Node("ext", nil)
	routestest.Check(t, err)
	if node == nil || node.Services["web"] == nil {
		t.Errorf("%+v", node)
	}
	// An entry can be written back as it was read.
	entries, _, err := c.Catalog().Service("web", "", nil)
	routestest.Check(t, err)
	sent.Service, sent.Checks = got, list[0].Checks
	sent.Check = nil
	_, err = c.Catalog().Register(sent, nil)
	routestest.Check(t, err)
	again, _, err := c.Catalog().Service("web", "", nil)
	routestest.Check(t, err)
	if len(entries) != 1 || !reflect.DeepEqual(entries, again) {
		t.Errorf("%+v is not %+v", again, entries)
	}
	_, err = c.Catalog().Deregister(&api.CatalogDeregistration{Node: "ext"}, nil)
	routestest.Check(t, err)
	if node, _, err = c.Catalog().Node("ext", nil); err != nil || node != nil {
		t.Errorf("%+v, %v", node, err)
	}
}

func TestCatalogRegister_Scope(t *testing.T) {
	w := routestest.NewWorld(t)
	w.Must("PUT", "/v1/partition/pay", "{}", nil)
	w.Must("PUT", "/v1/namespace?partition=pay", `{"Name":"team"}`, nil)
	for _, c := range []struct{ target, body string }{
		{"?partition=pay&ns=team", `{"Node":"a","Address":"x","Service":{"Service":"s"}}`},
		{"", `{"Node":"b","Address":"x","Partition":"pay","Service":{"Service":"s","Namespace":"team"}}`},
		{"?ns=team", `{"Node":"c","Address":"x","Service":{"Service":"s","Namespace":"team","Partition":"pay"},"Check":{"Name":"c","ServiceID":"s","Namespace":"team","Partition":"pay"}}`},
	} {
		w.Must("PUT", "/v1/catalog/register"+c.target, c.body, nil)
	}
	var list []api.CatalogService
	w.Must("GET", "/v1/catalog/service/s?partition=pay&ns=team", "", &list)
	if got := routestest.Names(list, func(s api.CatalogService) string { return s.Node + s.Namespace + s.Partition }); got != "ateampay bteampay cteampay" {
		t.Errorf("got %s", got)
	}
	if rec := w.Call("GET", "/v1/catalog/nodes?partition=pay", "", routestest.AsManagement); strings.Count(rec.Body.String(), `"Partition":"pay"`) != 3 || strings.Contains(rec.Body.String(), "Namespace") {
		t.Errorf("nodes: %s", rec.Body)
	}
}

func TestHealth_NearAgent(t *testing.T) {
	g := routestest.SomeCluster()
	w := routestest.NewWorld(t, routestest.WithGossip(g), routestest.OnServer, func(a *routestest.Served) { a.NodeName = "srv2" })
	for _, name := range []string{"srv1", "srv2", "web1"} {
		w.Must("PUT", "/v1/catalog/register", `{"Node":"`+name+`","Address":"x"}`, nil)
	}
	g.Coords[0].Coord.Vec[0], g.Coords[1].Coord.Vec[0], g.Coords[2].Coord.Vec[0] = 9, 0, 1
	var list []api.Node
	w.Must("GET", "/v1/catalog/nodes?near=_agent", "", &list)
	if got := routestest.Names(list, func(n api.Node) string { return n.Node }); got != "srv2 web1 srv1" {
		t.Errorf("got %s", got)
	}
	forwarded := httptest.NewRequest("GET", "/v1/catalog/nodes?near=_agent", nil)
	forwarded.Header.Set("X-Consul-Token", routestest.Management)
	forwarded.Header.Set("X-Lictor-Agent", "web1")
	rec := httptest.NewRecorder()
	w.API.PeerHandler().ServeHTTP(rec, routestest.OnPort(forwarded, serverport.Agent))
	routestest.Check(t, json.Unmarshal(rec.Body.Bytes(), &list))
	if got := routestest.Names(list, func(n api.Node) string { return n.Node }); got != "web1 srv2 srv1" {
		t.Errorf("from a client agent: %s", got)
	}
}

func TestHealth_Encodings(t *testing.T) {
	w := routestest.NewWorld(t)
	w.Must("PUT", "/v1/catalog/register", `{"Node":"n","Address":"127.0.0.1","Service":{"Service":"web","Tags":["`+
		strings.Repeat("long", 1024)+`"]}}`, nil)
	plain := w.Call("GET", "/v1/health/service/web", "", routestest.AsManagement)
	for range 2 {
		zipped := w.Call("GET", "/v1/health/service/web", "", routestest.AsManagement, "Accept-Encoding: gzip")
		z, err := gzip.NewReader(zipped.Body)
		routestest.Check(t, err)
		if got := routestest.Text(z); got != plain.Body.String() || zipped.Header().Get("Content-Encoding") != "gzip" {
			t.Errorf("%v %s", zipped.Header(), got)
		}
	}
	var compact bytes.Buffer
	routestest.Check(t, json.Compact(&compact, w.Call("GET", "/v1/health/service/web?pretty", "", routestest.AsManagement).Body.Bytes()))
	if compact.String() != plain.Body.String() {
		t.Errorf("pretty: %s", &compact)
	}
}

func TestCatalogRegister_TokenInBody(t *testing.T) {
	w := routestest.NewWorld(t)
	body := `{"Node":"n1","Address":"10.0.0.1","WriteRequest":{"Token":"` + routestest.Management + `"}}`
	for _, path := range []string{"/v1/catalog/register", "/v1/catalog/deregister"} {
		if rec := w.Call("PUT", path, body); rec.Code != 403 {
			t.Errorf("%s with a token in the body alone: %d %s", path, rec.Code, rec.Body)
		}
		if rec := w.Call("PUT", path, body, routestest.AsManagement); rec.Code != 200 {
			t.Errorf("%s: %d %s", path, rec.Code, rec.Body)
		}
	}
}

// An agent registers a service with all checks, each with up to 4 KiB of output.
func TestCatalogRegister_ServiceWithManyOutputs(t *testing.T) {
	w := routestest.NewWorld(t)
	checks := make([]string, 64)
	for i := range checks {
		checks[i] = fmt.Sprintf(`{"CheckID":"c%d","ServiceID":"web","Status":"passing","Output":%q}`, i, strings.Repeat("x", 4096))
	}
	w.Must("PUT", "/v1/catalog/register", `{"Node":"n1","Address":"10.0.0.1","Service":{"Service":"web"},"Checks":[`+strings.Join(checks, ",")+`]}`, nil)
	var got []struct{ Output string }
	if w.Must("GET", "/v1/health/checks/web", "", &got); len(got) != len(checks) || len(got[0].Output) != 4096 {
		t.Errorf("got %d checks", len(got))
	}
}

func TestCatalogRegister_WarnsOfAnotherTask(t *testing.T) {
	w := routestest.NewEmptyWorld(t)
	w.Init(true, acl.Token{
		AccessorID: routestest.ManagementAccessor, SecretID: routestest.Management, Scope: tenancy.Default,
		Policies: []acl.Link{{ID: acl.GlobalManagementID}}, ProvenTask: "ab",
	})
	for task, warns := range map[string]bool{"ab": false, "AB": false, "": false, "cd": true} {
		body := `{"Node":"n1","Address":"10.0.0.1","Service":{"Service":"web","Meta":{"task-id":"` + task + `"}}}`
		rec := w.Call("PUT", "/v1/catalog/register", body, routestest.AsManagement)
		if rec.Code != http.StatusOK || strings.Contains(rec.Header().Get("Warning"), "task-id in Meta is not ab") != warns {
			t.Errorf("task-id %q: %d %v, want 200 and a warning: %t", task, rec.Code, rec.Header(), warns)
		}
	}
}

// A name that is too long for DNS is accepted for existing services; see fsm.FSM.Precheck.
func TestCatalogRegister_WarnsOfLongNames(t *testing.T) {
	w := routestest.NewWorld(t)
	for _, n := range []int{63, 64} {
		body := `{"Node":"n1","Address":"10.0.0.1","Service":{"Service":"` + strings.Repeat("n", n) + `"}}`
		rec := w.Call("PUT", "/v1/catalog/register", body, routestest.AsManagement)
		if rec.Code != http.StatusOK || strings.Contains(rec.Header().Get("Warning"), "at most 63") != (n > 63) {
			t.Errorf("%d bytes: %d %s %v", n, rec.Code, rec.Body, rec.Header())
		}
	}
}
