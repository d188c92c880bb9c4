package catalogapi_test

import (
	"fmt"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/lictor/lictor/internal/api/apitest"
	"github.com/lictor/lictor/internal/api/operation"
	"github.com/lictor/lictor/internal/api/v1/catalogapi"
	"github.com/lictor/lictor/internal/cluster/fsm"
	"github.com/lictor/lictor/internal/model/acl"
	"github.com/lictor/lictor/internal/model/catalog"
	"github.com/lictor/lictor/internal/model/tenancy"
)

// summaries returns the services as lines with the instances by status.
func summaries(t *testing.T, w *apitest.CatalogWorld, caller acl.Caller, namespace string) string {
	t.Helper()
	found, _, err := w.Catalog.ServiceSummaries(apitest.Ctx, caller, catalogapi.Find{Scope: tenancy.Scope{Partition: "default", Namespace: namespace}})
	if err != nil {
		t.Fatal(err)
	}
	var all []string
	for _, s := range found {
		all = append(all, strings.Join(strings.Fields(fmt.Sprint(s.Namespace, "/", s.Name, " ", s.Kind, " ", s.Passing, s.Warning, s.Critical, s.Maintenance, " ", strings.Join(s.Tags, ","))), " "))
	}
	return strings.Join(all, "\n")
}

// task registers an instance with a check, and its sidecar with another one.
func task(w *apitest.CatalogWorld, s tenancy.Scope, node, service, status, ofSidecar string) {
	register := func(i catalog.Service, status string) {
		i.Scope = s
		w.Propose(fsm.Register{Node: catalog.Node{Node: node, Scope: tenancy.Default}, Instance: &catalog.Instance{Service: i},
			Checks: []catalog.Check{{CheckID: i.ID, ServiceID: i.ID, Status: status, Scope: s}}})
	}
	register(catalog.Service{ID: service, Service: service, Tags: []string{node, "v1"}}, status)
	if ofSidecar != "" {
		register(catalog.Service{ID: service + "-proxy", Service: service + "-sidecar-proxy", Kind: catalog.KindConnectProxy,
			Proxy: catalog.Proxy{DestinationServiceName: service, DestinationServiceID: service}}, ofSidecar)
	}
}

func TestServiceSummaries_Health(t *testing.T) {
	w := apitest.NewCatalogWorld(t)
	task(w, tenancy.Default, "n1", "web", "passing", "passing")
	task(w, tenancy.Default, "n2", "web", "passing", "critical") // does not work without its sidecar
	task(w, tenancy.Default, "n3", "web", "warning", "passing")
	task(w, tenancy.Default, "n1", "db", "passing", "")
	w.Propose(fsm.Register{Node: catalog.Node{Node: "n1", Scope: tenancy.Default}, Instance: &catalog.Instance{Service: catalog.Service{
		ID: "edge", Service: "edge", Kind: catalog.KindAPIGateway, Scope: tenancy.Default}}})
	w.Propose(fsm.Register{Node: catalog.Node{Node: "n1", Scope: tenancy.Default}, Instance: &catalog.Instance{Service: catalog.Service{
		ID: "legacy-proxy", Service: "legacy-proxy", Kind: catalog.KindConnectProxy, Proxy: catalog.Proxy{DestinationServiceName: "legacy"}, Scope: tenancy.Default}}})
	team := w.In("default", "team")
	task(w, team, "n4", "web", "passing", "passing")
	own := "default/db 1 0 0 0 n1,v1\ndefault/edge api-gateway 1 0 0 0\ndefault/legacy 1 0 0 0\ndefault/web 1 1 1 0 n1,n2,n3,v1"
	if got := summaries(t, w, w.Root, "default"); got != own {
		t.Errorf("got\n%s\nwant\n%s", got, own)
	}
	if got := summaries(t, w, w.Root, "*"); got != own+"\nteam/web 1 0 0 0 n4,v1" {
		t.Errorf("all namespaces: got\n%s", got)
	}
	for _, c := range []catalog.Check{
		{CheckID: "disk", Status: catalog.Critical, Scope: tenancy.Default},
		{CheckID: "_service_maintenance:db", ServiceID: "db", Status: catalog.Critical, Scope: tenancy.Default},
	} {
		w.Propose(fsm.Register{Node: catalog.Node{Node: map[string]string{"": "n4", "db": "n1"}[c.ServiceID], Scope: tenancy.Default}, Checks: []catalog.Check{c}})
	}
	if got := summaries(t, w, w.Root, "team"); got != "team/web 0 0 1 0 n4,v1" {
		t.Errorf("with a critical node: got\n%s", got)
	}
	if got := summaries(t, w, w.Caller(tenancy.Default, `service "db" { policy = "read" } node_prefix "" { policy = "read" }`), "*"); got != "default/db 0 0 0 1 n1,v1" {
		t.Errorf("with permission for db: got\n%s", got)
	}
	if got := summaries(t, w, w.Caller(tenancy.Default, `service_prefix "" { policy = "read" } node "n3" { policy = "read" }`), "*"); got != "default/web 0 1 0 0 n3,v1" {
		t.Errorf("with permission for a node: got\n%s", got)
	}
}

func TestServiceSummaries_Wait(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := apitest.NewCatalogWorld(t)
		team := w.In("default", "team")
		task(w, team, "n1", "web", "passing", "")
		find := catalogapi.Find{Scope: team}
		for _, change := range []func(){
			func() { task(w, team, "n1", "web", "critical", "") },
			func() { task(w, team, "n2", "web", "passing", "") },
			func() {
				w.Propose(fsm.Register{Node: catalog.Node{Node: "n2", Scope: tenancy.Default}, Checks: []catalog.Check{{CheckID: "disk", Status: "critical", Scope: tenancy.Default}}})
			},
		} {
			_, meta, err := w.Catalog.ServiceSummaries(apitest.Ctx, w.Root, find)
			if err != nil {
				t.Fatal(err)
			}
			done := make(chan time.Duration)
			start := time.Now()
			go func() {
				next := find
				next.Read = operation.Read{MinIndex: meta.Index, MaxWait: time.Hour}
				_, _, _ = w.Catalog.ServiceSummaries(apitest.Ctx, w.Root, next)
				done <- time.Since(start)
			}()
			synctest.Wait()
			change()
			if waited := <-done; waited > time.Minute {
				t.Errorf("the change was not seen for %v", waited)
			}
		}
	})
}
