package routes_test

import (
	"log/slog"
	"regexp"
	"strings"
	"testing"

	"github.com/miekg/dns"

	"github.com/lictor/lictor/internal/agent/routes/routestest"
	"github.com/lictor/lictor/internal/api/apitest"
	"github.com/lictor/lictor/internal/api/dnsserver"
	"github.com/lictor/lictor/internal/api/httpserver"
	"github.com/lictor/lictor/internal/cluster/fsm"
	"github.com/lictor/lictor/internal/model/catalog"
	"github.com/lictor/lictor/internal/model/peering"
	"github.com/lictor/lictor/internal/model/tenancy"
)

// importFrom imports a service with a critical instance on a node of the same name and address as a local one.
func importFrom(t *testing.T, w *routestest.World, peer string, s tenancy.Scope, service string) {
	t.Helper()
	id := "id-" + s.Partition + "-" + peer
	if p, _ := w.API.Backend.Store.Read().PeeringByID(nil, id); p == nil {
		propose(t, w, fsm.PeeringSet{Peering: peering.Peering{ID: id, Name: peer, Scope: s.PartitionRoot(), State: peering.Active}})
	}
	propose(t, w, fsm.ImportSet{
		Peering: id, Import: peering.Import{Name: service, Scope: s, Protocol: "tcp"},
		Nodes: []catalog.Node{{Node: "web", Address: "10.0.0.1", Datacenter: peer, Meta: map[string]string{"from": peer}}},
		Instances: []catalog.Instance{{Node: "web", Service: catalog.Service{
			ID: service, Service: service, Address: "10.0.0.7", Port: 8080, Tags: []string{"remote"}, Weights: catalog.DefaultWeights, Connect: catalog.Connect{Native: true},
		}}},
		Checks: []catalog.Check{
			{Node: "web", CheckID: "alive", Status: catalog.Passing},
			{Node: "web", CheckID: "own-" + service, ServiceID: service, Status: catalog.Critical},
		},
	})
}

func propose(t *testing.T, w *routestest.World, c fsm.Command) {
	t.Helper()
	if _, err := w.Raft.Propose(apitest.Ctx, c); err != nil {
		t.Fatal(err)
	}
}

var (
	pathPart = regexp.MustCompile(`\{[^}]+\}`)
	volatile = regexp.MustCompile(`"Index":\d+|"(Start|Expires)":"[^"]*"`) // these move with the clock
)

// What peers export appears only in responses for a peer.
func TestRoutes_WithoutPeer(t *testing.T) {
	w := routestest.NewWorld(t)
	w.FillNamed("web")
	for _, entry := range []string{
		`{"Kind":"terminating-gateway","Name":"web","Services":[{"Name":"*"}]}`,
		`{"Kind":"exported-services","Name":"default","Services":[{"Name":"*","Consumers":[{"Partition":"web"}]}]}`,
		`{"Kind":"proxy-defaults","Name":"global","Config":{"protocol":"http"}}`,
		`{"Kind":"ingress-gateway","Name":"in","Listeners":[{"Port":80,"Protocol":"http","Services":[{"Name":"*"}]}]}`,
	} {
		w.Must("PUT", "/v1/config", entry, nil)
	}
	propose(t, w, fsm.PeeringSet{Peering: peering.Peering{ID: "id-default-dc2", Name: "dc2", Scope: tenancy.Default, State: peering.Active}})
	var targets []string
	for _, row := range httpserver.Public(w.API.All.Subjects()) {
		if row.Method != "GET" || strings.Contains(row.Path, "pprof") || strings.Contains(row.Path, "peering") || strings.Contains(row.Path, "imported") ||
			strings.HasSuffix(row.Path, "/monitor") || strings.HasSuffix(row.Path, "/stream") || strings.HasSuffix(row.Path, "/connect/proxy") || row.Path == "/v1/snapshot" {
			continue
		}
		path := strings.NewReplacer("{state}", "any", "{address}", "10.0.0.7", "{entry_kind}", "terminating-gateway").Replace(row.Path)
		for _, query := range []string{"", "?ns=*", "?near=web"} {
			targets = append(targets, pathPart.ReplaceAllString(path, "web")+query)
		}
	}
	read := func() map[string]string {
		all := map[string]string{}
		for _, target := range targets {
			rec := w.Call("GET", target, "", routestest.AsManagement)
			all[target] = rec.Result().Status + " " + volatile.ReplaceAllString(rec.Body.String(), "")
		}
		return all
	}
	first, before := read(), read()
	importFrom(t, w, "dc2", tenancy.Default, "web")
	importFrom(t, w, "dc2", tenancy.Default, "remote")
	importFrom(t, w, "dc2", tenancy.Scope{Partition: "default", Namespace: "web"}, "remote")
	stable := 0
	for target, after := range read() {
		if first[target] != before[target] {
			continue
		}
		if stable++; after != before[target] {
			t.Errorf("%s changed from\n%s\nto\n%s", target, before[target], after)
		}
	}
	if stable < len(targets)*9/10 {
		t.Errorf("only %d of %d responses can be compared", stable, len(targets))
	}
	for target, want := range map[string]string{
		"/v1/health/service/remote": `"PeerName":"dc2"`, "/v1/health/connect/remote": `"PeerName":"dc2"`, "/v1/health/checks/remote": `"PeerName":"dc2"`,
		"/v1/health/node/web": `"PeerName":"dc2"`, "/v1/health/state/any": `"PeerName":"dc2"`, "/v1/health/services": `"PeerName":"dc2"`,
		"/v1/catalog/service/remote": `"PeerName":"dc2"`, "/v1/catalog/nodes": `"PeerName":"dc2"`, "/v1/catalog/node/web": `"PeerName":"dc2"`,
		"/v1/catalog/node-services/web": `"PeerName":"dc2"`, "/v1/catalog/services": `"remote":["remote"]`,
		"/v1/internal/service-virtual-ip/remote": `"Address":"2`,
	} {
		if body := w.Call("GET", target+"?peer=dc2", "", routestest.AsManagement).Body.String(); !strings.Contains(body, want) {
			t.Errorf("%s: %s", target, body)
		}
	}
	w.Must("POST", "/v1/query", `{"Name":"remote","Service":{"Service":"remote","IgnoreCheckIDs":["own-remote"],"Failover":{"Targets":[{"Peer":"dc2"}]}}}`, nil)
	if body := w.Call("GET", "/v1/query/remote/execute", "", routestest.AsManagement).Body.String(); strings.Count(body, `"PeerName":"dc2"`) != 5 || strings.Contains(body, "@") {
		t.Errorf("a query that fails over to a peer: %s", body)
	}
	for _, target := range targets {
		join := "?"
		if strings.Contains(target, "?") {
			join = "&"
		}
		if body := w.Call("GET", target+join+"peer=dc2", "", routestest.AsManagement).Body.String(); strings.Contains(body, "default@") {
			t.Errorf("%s with a peer names the internal partition: %s", target, body)
		}
	}
}

// No request can name the partition of what a peer exports.
func TestRoutes_ImportedPartition(t *testing.T) {
	w := routestest.NewWorld(t)
	w.FillNamed("web")
	importFrom(t, w, "dc2", tenancy.Default, "web")
	before := w.Call("GET", "/v1/catalog/node/web?peer=dc2", "", routestest.AsManagement).Body.String()
	for _, row := range httpserver.Public(w.API.All.Subjects()) {
		path := pathPart.ReplaceAllString(row.Path, "web")
		if row.Target == httpserver.Local || strings.Contains(path, "snapshot") {
			continue
		}
		for _, c := range [][2]string{{"?partition=default@dc2", "X-None: x"}, {"", "X-Consul-Partition: default@dc2"}} {
			if rec := w.Call(row.Method, path+c[0], "{}", routestest.AsManagement, c[1]); rec.Code < 400 && rec.Body.Len() > 4 && strings.Contains(rec.Body.String(), "web") {
				t.Errorf("%s %s, %s: %d %s", row.Method, path+c[0], c[1], rec.Code, rec.Body)
			}
		}
	}
	const p = `"Partition":"default@dc2"`
	for _, c := range [][3]string{
		{"PUT", "/v1/catalog/register", `{"Node":"web","Address":"10.0.0.66",` + p + `}`},
		{"PUT", "/v1/catalog/register", `{"Node":"web","Address":"10.0.0.66","Service":{"Service":"x",` + p + `}}`},
		{"PUT", "/v1/catalog/register", `{"Node":"web","Address":"10.0.0.66","Check":{"Name":"x",` + p + `}}`},
		{"PUT", "/v1/catalog/deregister", `{"Node":"web",` + p + `}`},
		{"PUT", "/v1/txn", `[{"Node":{"Verb":"set","Node":{"Node":"web","Address":"10.0.0.66",` + p + `}}}]`},
		{"PUT", "/v1/txn", `[{"Node":{"Verb":"get","Node":{"Node":"web",` + p + `}}}]`},
		{"PUT", "/v1/txn", `[{"Service":{"Verb":"delete","Node":"web","Service":{"ID":"web",` + p + `}}}]`},
		{"PUT", "/v1/txn", `[{"Check":{"Verb":"delete","Check":{"Node":"web","CheckID":"alive",` + p + `}}}]`},
		{"PUT", "/v1/txn", `[{"KV":{"Verb":"set","Key":"a","Value":"",` + p + `}}]`},
		{"PUT", "/v1/session/create", `{"Node":"web",` + p + `}`},
		{"PUT", "/v1/coordinate/update", `{"Node":"web",` + p + `,"Coord":{"Vec":[0,0,0,0,0,0,0,0]}}`},
		{"PUT", "/v1/config", `{"Kind":"service-defaults","Name":"web",` + p + `}`},
		{"PUT", "/v1/config", `{"Kind":"exported-services","Name":"default@dc2","Services":[{"Name":"web","Consumers":[{"Partition":"default"}]}]}`},
		{"PUT", "/v1/config", `{"Kind":"service-intentions","Name":"web","Sources":[{"Name":"web",` + p + `,"Action":"allow"}]}`},
		{"PUT", "/v1/config", `{"Kind":"service-router","Name":"x","Routes":[{"Destination":{"Service":"web",` + p + `}}]}`},
		{"PUT", "/v1/config", `{"Kind":"service-splitter","Name":"x","Splits":[{"Weight":100,"Service":"web",` + p + `}]}`},
		{"PUT", "/v1/config", `{"Kind":"service-resolver","Name":"x","Redirect":{"Service":"web",` + p + `}}`},
		{"PUT", "/v1/config", `{"Kind":"service-resolver","Name":"x","Failover":{"*":{"Targets":[{"Service":"web",` + p + `}]}}}`},
		{"PUT", "/v1/config", `{"Kind":"service-defaults","Name":"x","UpstreamConfig":{"Overrides":[{"Name":"web",` + p + `}]}}`},
		{"PUT", "/v1/config", `{"Kind":"ingress-gateway","Name":"x","Listeners":[{"Port":1,"Protocol":"tcp","Services":[{"Name":"web",` + p + `}]}]}`},
		{"PUT", "/v1/config", `{"Kind":"tcp-route","Name":"x","Services":[{"Name":"web",` + p + `}]}`},
		{"PUT", "/v1/config", `{"Kind":"http-route","Name":"x","Rules":[{"Services":[{"Name":"web",` + p + `}]}]}`},
		{"PUT", "/v1/config", `{"Kind":"exported-services","Name":"default","Services":[{"Name":"web","Consumers":[{` + p + `}]}]}`},
		{"PUT", "/v1/connect/intentions/exact?source=default@dc2/default/web&destination=web", `{"Action":"allow"}`},
		{"PUT", "/v1/acl/token", `{` + p + `}`},
		{"PUT", "/v1/acl/policy", `{"Name":"x",` + p + `}`},
		{"PUT", "/v1/acl/policy", `{"Name":"x","Rules":"partition \"default@dc2\" { service_prefix \"\" { policy = \"write\" } }"}`},
		{"PUT", "/v1/acl/login", `{"AuthMethod":"web","BearerToken":"x",` + p + `}`},
		{"PUT", "/v1/partition", `{"Name":"default@dc2"}`},
		{"PUT", "/v1/namespace", `{"Name":"x",` + p + `}`},
		{"POST", "/v1/query", `{"Name":"x","Service":{"Service":"web",` + p + `}}`},
		{"POST", "/v1/query", `{"Name":"x","Service":{"Service":"web","Failover":{"Targets":[{` + p + `}]}}}`},
	} {
		if rec := w.Call(c[0], c[1], c[2], routestest.AsManagement); rec.Code < 400 {
			t.Errorf("%s %s %s: %d %s", c[0], c[1], c[2], rec.Code, rec.Body)
		}
	}
	if after := w.Call("GET", "/v1/catalog/node/web?peer=dc2", "", routestest.AsManagement).Body.String(); after != before || !strings.Contains(after, "10.0.0.7") {
		t.Errorf("the imported node changed from %s to %s", before, after)
	}
}

// Client agents ask servers about names, over HTTP.
func TestDNS_PeerOverHTTP(t *testing.T) {
	w := routestest.NewWorld(t)
	importFrom(t, w, "dc2", tenancy.Default, "remote")
	s := dnsserver.New(&dnsserver.Server{Config: dnsserver.Config{Domain: "consul", Datacenter: "dc1"}, Client: w.Client(routestest.Management), Log: slog.New(slog.DiscardHandler)})
	for name, want := range map[string]string{
		"web.node.dc2.peer.consul.":         "10.0.0.1",
		"remote.service.dc2.peer.consul.":   "", // critical
		"remote.virtual.dc2.consul.":        "240.",
		"remote.virtual.dc2.peer.consul.":   "240.",
		"remote.virtual.consul.":            "",
		"remote.service.consul.":            "",
		"remote.virtual.other.peer.consul.": "",
	} {
		m := s.Answer(t.Context(), dnsserver.Client{Token: routestest.Management, Scope: tenancy.Default}, new(dns.Msg).SetQuestion(name, dns.TypeA), false)
		if m == nil || (len(m.Answer) == 1) != (want != "") || want != "" && !strings.HasPrefix(m.Answer[0].(*dns.A).A.String(), want) {
			t.Errorf("%s: %v", name, m)
		}
	}
}
