package ui_test

import (
	"context"
	"fmt"
	"net/url"
	"testing"

	"github.com/lictor/lictor/internal/agent/routes/routestest"
	"github.com/lictor/lictor/internal/cluster/fsm"
	"github.com/lictor/lictor/internal/model/peering"
	"github.com/lictor/lictor/internal/model/tenancy"
)

func TestPeerings(t *testing.T) {
	s := newSite(t)
	s.logIn(routestest.Management)
	expectPage(t, s.get("/ui/peerings"), 200, "There are no peers that you may view.")
	p := peering.Peering{ID: "1", Name: "dc2", State: peering.Failing, Scope: tenancy.Default, Remote: peering.Remote{Datacenter: "east"}}
	if _, err := s.Raft.Propose(context.Background(), fsm.PeeringSet{Peering: p}); err != nil {
		t.Fatal(err)
	}
	expectPage(t, s.get("/ui/peerings"), 200, `<a href="/ui/peering?name=dc2">dc2</a>`, `<span class="status critical">FAILING</span>`)
	expectPage(t, s.get("/ui/peering?name=dc2"), 200, "east", "The peer exports no service to this cluster.")
	expectPage(t, s.get("/ui/peering?name=dc3"), 404)
	expectPage(t, s.get("/ui/"), 200, "Peers</summary>", "Peer dc2 does not respond")
}

// Sources of one name in this cluster, a peer and a sameness group have their own labels, links and lines on the map.
func TestIntention_Origins(t *testing.T) {
	s := newSite(t)
	s.logIn(routestest.Management)
	s.Must("PUT", "/v1/config", `{"Kind":"sameness-group","Name":"shops","IncludeLocal":true,"Members":[{"Peer":"north"}]}`, nil)
	s.Must("PUT", exactIntention, `{"Action":"deny"}`, nil)
	for _, source := range []string{"peer:west/web", "peer:east/web", "peer:west/*", "sameness-group:shops/web"} {
		expectPage(t, s.post("/ui/intention", url.Values{"source": {source}, "destination": {"api"}, "action": {"allow"}}), 303)
	}
	expectPage(t, s.get("/ui/intentions"), 200, "web → api", "web of peer west → api", "web in sameness group shops → api",
		"id=peer%3Awest%2Fdefault%2Fweb", "id=sameness-group%3Ashops%2Fdefault%2Fweb")
	expectPage(t, s.get("/ui/service?name=api"), 200, "web of peer north in sameness group shops", "denied by default",
		"An intention allows calls from web in sameness group shops")
	s.registerService("web", "passing")
	s.registerService("api", "passing")
	page := s.get("/ui/map")
	expectCall(t, page, "web", "api", ">denied<")
	for _, source := range []string{"web of peer west", "web of peer north", "any service of peer west"} {
		expectCall(t, page, source, "api", "allowed, never used")
	}
	expectCall(t, s.get("/ui/map?service=peer:west/default/web"), "web of peer west", "api")

	call := "/ui/call?destination=default/default/api&source="
	expectPage(t, s.get(call+"peer:east/default/web"), 200, "web of peer east calls api", "Delete the intention")
	expectPage(t, s.post(call+"peer:east/default/web", url.Values{"do": {"remove"}}), 303)
	expectPage(t, s.post(call+"peer:north/default/web", url.Values{"do": {"deny"}}), 303)
	expectPage(t, s.post("/ui/call?source=default/default/web&destination=peer:west/default/api", url.Values{"do": {"remove"}}), 400)
	for _, source := range []string{"peer:west/default/web", "sameness-group:shops/default/web"} {
		id := url.QueryEscape(source + ">default/default/api")
		expectPage(t, s.get("/ui/intention?id="+id), 200, "<h1>web ")
		var stored struct{ ModifyIndex uint64 }
		s.Must("GET", "/v1/config/service-intentions/api", "", &stored)
		expectPage(t, s.post("/ui/intention?id="+id, url.Values{"do": {"delete"}, "index": {fmt.Sprint(stored.ModifyIndex)}}), 303)
	}
	var left []struct{ SourceName, SourcePeer, SourceSamenessGroup, Action string }
	s.Must("GET", "/v1/connect/intentions", "", &left)
	if got, want := fmt.Sprint(left), "[{web north  deny} {web   deny} {* west  allow}]"; got != want {
		t.Errorf("intentions = %s, want %s", got, want)
	}
}
