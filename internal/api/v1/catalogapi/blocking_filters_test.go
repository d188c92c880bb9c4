package catalogapi_test

import (
	"context"
	"fmt"
	"math/rand/v2"
	"testing"

	"github.com/hashicorp/go-memdb"

	"github.com/lictor/lictor/internal/api/apitest"
	"github.com/lictor/lictor/internal/api/operation"
	"github.com/lictor/lictor/internal/api/v1/catalogapi"
	"github.com/lictor/lictor/internal/model/acl"
	"github.com/lictor/lictor/internal/model/catalog"
	"github.com/lictor/lictor/internal/model/tenancy"
	"github.com/lictor/lictor/test/support/tier"
)

type catalogRead func(catalogapi.Find) (any, operation.Meta, error)

func readOf[T any](w *apitest.CatalogWorld, op func(context.Context, acl.Caller, catalogapi.Find) (T, operation.Meta, error)) catalogRead {
	return func(f catalogapi.Find) (any, operation.Meta, error) { return answerOf(op(apitest.Ctx, w.Root, f)) }
}

type filteredQuery struct {
	name string
	read catalogRead
	find catalogapi.Find
}

// filteredQueries returns the queries of the catalog, each with every kind of filter.
func filteredQueries(w *apitest.CatalogWorld, scopes []tenancy.Scope) (all []filteredQuery) {
	c := w.Catalog
	health := func(f catalogapi.Find) (any, operation.Meta, error) {
		found, meta, err := c.ServiceHealth(apitest.Ctx, w.Root, f)
		if err != nil {
			return nil, meta, err
		}
		return found.Rows, meta, nil
	}
	for _, q := range []struct {
		route, name, filter string
		read                catalogRead
	}{
		{"nodes", "", `Meta.env == "prod"`, readOf(w, c.Nodes)},
		{"services", "", `NodeMeta.env == "prod"`, readOf(w, c.ServiceNames)},
		{"service", "web", `NodeMeta.env == "prod"`, readOf(w, c.Service)},
		{"node", "a", `"v1" in Tags`, readOf(w, c.Node)},
		{"health", "web", `Node.Meta.env == "prod"`, health},
		{"ingress", "web", `Node.Meta.env == "prod"`, readOf(w, c.IngressHealth)},
		{"node checks", "a", `"v1" in ServiceTags`, readOf(w, c.NodeChecks)},
		{"service checks", "web", `"v1" in ServiceTags`, readOf(w, c.ServiceChecks)},
		{"state", "critical", `"v1" in ServiceTags`, readOf(w, c.ChecksInState)},
		{"state", "any", `"v1" in ServiceTags`, readOf(w, c.ChecksInState)},
		{"summaries", "", "", readOf(w, c.ServiceSummaries)},
	} {
		for _, f := range []catalogapi.Find{
			{}, {NodeMeta: []string{"env:prod"}}, {Filter: q.filter}, {Tags: []string{"v1"}, Passing: true},
			{Connect: true, NodeMeta: []string{"env:prod"}},
		} {
			if f.Connect && q.route != "service" && q.route != "health" {
				continue
			}
			for _, f.Scope = range scopes {
				f.Name = q.name
				all = append(all, filteredQuery{fmt.Sprintf("%s %+v", q.route, f), q.read, f})
			}
		}
	}
	return all
}

// Whenever the result of a query changes, a blocking query must be woken and find a higher index.
func TestBlocking_FilteredQueries(t *testing.T) {
	tier.In(t, "ci:long")
	w, r := apitest.NewCatalogWorld(t), rand.New(rand.NewPCG(1, 0))
	scopes := []tenancy.Scope{tenancy.Default, w.In("default", "team")}
	entries := apitest.WithEntries(w.World)
	entries.Set(tenancy.Default,
		`{"Kind":"ingress-gateway","Name":"in","Listeners":[{"Port":80,"Protocol":"tcp","Services":[{"Name":"web"}]}]}`)
	entries.Set(tenancy.Default, `{"Kind":"terminating-gateway","Name":"out","Services":[{"Name":"web"}]}`)
	queries := filteredQueries(w, scopes)
	type result struct {
		text  string
		index uint64
		watch memdb.WatchSet
	}
	last := make([]result, len(queries))
	for step := range 250 {
		changeCatalog(t, w, r, scopes[r.IntN(2)])
		for i, q := range queries {
			found, _, err := q.read(q.find)
			if err != nil {
				t.Fatalf("%s: %v", q.name, err)
			}
			q.find.Watch = memdb.NewWatchSet()
			_, meta, err := q.read(q.find)
			if err != nil {
				t.Fatalf("%s: %v", q.name, err)
			}
			before, now := last[i], result{textOf(t, found), meta.Index, q.find.Watch}
			if step > 0 && now.text != before.text && (now.index <= before.index || !isWoken(before.watch)) {
				t.Fatalf("step %d: %s: %s at %d became %s at %d; woken: %v",
					step, q.name, before.text, before.index, now.text, now.index, isWoken(before.watch))
			}
			last[i] = now
		}
	}
}

func isWoken(ws memdb.WatchSet) bool {
	for ch := range ws {
		select {
		case <-ch:
			return true
		default:
		}
	}
	return false
}

// changeCatalog changes one node, instance or check.
func changeCatalog(t *testing.T, w *apitest.CatalogWorld, r *rand.Rand, scope tenancy.Scope) {
	pick := func(texts ...string) string { return texts[r.IntN(len(texts))] }
	node := catalog.Node{Node: pick("a", "b"), Address: "127.0.0.1", Meta: map[string]string{"env": pick("prod", "test")}, Scope: scope}
	service := []catalog.Service{
		{Service: "web"}, {Service: "db"}, {Service: "in", Kind: catalog.KindIngressGateway},
		{Service: "out", Kind: catalog.KindTerminatingGateway},
		{Service: "web-proxy", Kind: catalog.KindConnectProxy, Proxy: catalog.Proxy{DestinationServiceName: "web"}},
	}[r.IntN(5)]
	service.Port, service.Tags, service.Scope = 80, []string{pick("v1", "v2")}, scope
	check := catalog.Check{Node: node.Node, CheckID: "alive", Name: "alive", Status: pick(catalog.Passing, catalog.Critical), Scope: scope}
	switch r.IntN(8) {
	case 0, 1:
		w.Register(catalogapi.Registration{Node: node})
	case 2:
		w.Register(catalogapi.Registration{Node: node, SkipNodeUpdate: true, Service: &service})
	case 3, 4, 5:
		check.CheckID, check.ServiceID = service.Service, service.Service
		w.Register(catalogapi.Registration{Node: node, SkipNodeUpdate: true, Service: &service, Checks: []catalog.Check{check}})
	case 6:
		w.Register(catalogapi.Registration{Node: node, SkipNodeUpdate: true, Checks: []catalog.Check{check}})
	case 7:
		d := catalogapi.Deregistration{Scope: scope, Node: node.Node, ServiceID: pick("", "web", "web", "web-proxy", "in", "out")}
		if err := w.Catalog.Deregister(t.Context(), w.Root, d); err != nil {
			t.Fatal(err)
		}
	}
}
