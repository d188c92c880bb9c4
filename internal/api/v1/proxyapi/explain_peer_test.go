package proxyapi_test

import (
	"strings"
	"testing"

	"github.com/lictor/lictor/internal/api/apitest"
	"github.com/lictor/lictor/internal/api/v1/catalogapi"
	"github.com/lictor/lictor/internal/api/v1/proxyapi"
	"github.com/lictor/lictor/internal/cluster/fsm"
	"github.com/lictor/lictor/internal/model/catalog"
	"github.com/lictor/lictor/internal/model/configentry"
	"github.com/lictor/lictor/internal/model/peering"
	"github.com/lictor/lictor/internal/model/tenancy"
)

// expectExplained checks the answer, "arrives", "unknown" or "stops", and a part of the reason and the change.
func (w *proxied) expectExplained(from, to configentry.Service, answer, text string) {
	w.T.Helper()
	x, _, err := w.api.Explain(apitest.Ctx, w.Root, proxyapi.Explain{
		Source: from, Destination: to, Request: configentry.Request{Method: "GET", Path: "/"},
	})
	if err != nil {
		w.T.Fatal(err)
	}
	got := "stops"
	if x.Arrives {
		got = "arrives"
	} else if x.Unknown {
		got = "unknown"
	}
	if why := x.Reason + "; " + x.Change; got != answer || !strings.Contains(why, text) {
		w.T.Errorf("Explain(%s, %s) = %s, %q, want %s, %q", x.Source, x.Destination, got, why, answer, text)
	}
}

func localService(name string) configentry.Service {
	return configentry.Service{Name: name, Scope: tenancy.Default}
}

func TestExplain_SourceInPeer(t *testing.T) {
	w := newProxied(t)
	web, api := configentry.Service{Name: "web", Scope: tenancy.Scope{Namespace: "default"}, Peer: "east"}, localService("api")
	gateway := func(status string) {
		w.catalog.Register(catalogapi.Registration{
			Node:    catalog.Node{Node: "g", Address: "127.0.0.9"},
			Service: &catalog.Service{Kind: catalog.KindMeshGateway, ID: "mesh-gateway", Service: "mesh-gateway", Port: 8443},
			Checks:  []catalog.Check{{CheckID: "g", ServiceID: "mesh-gateway", Status: status}},
		})
	}
	w.catalog.MeshService("api", catalog.Passing)
	w.Set(tenancy.Default, `{"Kind":"service-intentions","Name":"*","Sources":[{"Name":"web","Peer":"east","Action":"allow"}]}`)
	w.expectExplained(web, api, "stops", "has no peering east")
	w.Propose(fsm.PeeringSet{Peering: apitest.PeeringTo("east")})
	w.expectExplained(web, api, "stops", "api is not exported to peer east")
	w.Set(tenancy.Default, `{"Kind":"exported-services","Name":"default","Services":[{"Name":"*","Consumers":[{"Peer":"east"}]}]}`)
	w.expectExplained(web, api, "stops", "no healthy mesh gateway")
	gateway(catalog.Critical)
	w.expectExplained(web, api, "stops", "no healthy mesh gateway")
	gateway(catalog.Passing)
	w.expectExplained(web, api, "arrives", "default/web of peer east => ")
	job := web
	job.Name = "job"
	w.Set(tenancy.Default, `{"Kind":"service-intentions","Name":"api","Sources":[{"Name":"job","Peer":"east","Action":"deny"}]}`)
	w.expectExplained(job, api, "stops", "consul intention create -replace -source-peer east -allow job api")

	w.catalog.ExternalService("ext", "127.0.0.3", "billing")
	w.catalog.TerminatingGateway("t", "127.0.0.4")
	w.Set(tenancy.Default, `{"Kind":"terminating-gateway","Name":"out","Services":[{"Name":"billing"}]}`)
	w.expectExplained(web, localService("billing"), "stops", "terminating gateway")

	w.Set(tenancy.Default, `{"Kind":"service-defaults","Name":"api","Protocol":"http"}`)
	w.expectExplained(web, api, "arrives", "")
	w.Set(tenancy.Default, `{"Kind":"service-resolver","Name":"shop","Redirect":{"Service":"api"}}`)
	w.expectExplained(web, localService("shop"), "stops", "* exports only services with instances")
	w.Set(tenancy.Default, `{"Kind":"mesh","HTTP":{"SanitizeXForwardedClientCert":true}}`)
	w.expectExplained(web, api, "stops", "SanitizeXForwardedClientCert")
	w.api.Proxies.PeeringOff = true
	w.expectExplained(web, api, "stops", "peering is disabled")

	w.api.Proxies.PeeringOff = false
	w.Set(tenancy.Default, `{"Kind":"mesh"}`)
	w.expectExplained(web, api, "arrives", "")
	w.expectExplained(job, api, "stops", "-allow job api")
}

func TestExplain_DestinationInPeer(t *testing.T) {
	w := newProxied(t)
	web, api := localService("web"), localService("api")
	api.Peer = "east"
	w.catalog.Sidecar("n1", "127.0.0.1", "api", catalog.Passing) // another service
	w.Set(tenancy.Default, `{"Kind":"service-resolver","Name":"far","Redirect":{"Service":"api","Peer":"east"}}`)
	expect := func(answer, text string) {
		t.Helper()
		w.expectExplained(web, api, answer, text)
		w.expectExplained(web, localService("far"), answer, text)
	}
	imports := func(status string) {
		w.Propose(fsm.ImportSet{
			Peering: "id-east", Import: peering.Import{Name: "api", Scope: tenancy.Default, Protocol: "tcp", Revision: status},
			Nodes: []catalog.Node{{Node: "n1", Address: "127.0.0.2"}},
			Instances: []catalog.Instance{{Node: "n1", Service: catalog.Service{
				ID: "api", Service: "api", Scope: tenancy.Default, Weights: catalog.DefaultWeights,
			}}},
			Checks: []catalog.Check{{Node: "n1", CheckID: "c", Status: status, ServiceID: "api", Scope: tenancy.Default}},
		})
	}
	expect("stops", "has no peering east")
	w.Propose(fsm.PeeringSet{Peering: apitest.PeeringTo("east")})
	expect("stops", "peer east does not export api")
	imports(catalog.Critical)
	expect("stops", "no instance of api is healthy in peer east")
	imports(catalog.Passing)
	expect("unknown", "lictor explain -source-peer here web api")
	w.Set(tenancy.Default, `{"Kind":"proxy-defaults","Name":"global","MeshGateway":{"Mode":"local"}}`)
	w.expectExplained(web, api, "stops", "this cluster has no healthy mesh gateway in partition default")
}
