package historyapi_test

import (
	"fmt"
	"testing"

	"github.com/lictor/lictor/internal/api/apitest"
	"github.com/lictor/lictor/internal/api/operation"
	"github.com/lictor/lictor/internal/api/v1/historyapi"
	"github.com/lictor/lictor/internal/cluster/fsm"
	"github.com/lictor/lictor/internal/model/catalog"
	"github.com/lictor/lictor/internal/model/tenancy"
)

func TestAllChanges_ByPermission(t *testing.T) {
	w, a := newAPI(t)
	w.Propose(register("web", "web-1", "passing"))
	sidecar := register("web-sidecar-proxy", "web-1-sidecar-proxy", "passing")
	sidecar.Instance.Kind, sidecar.Instance.Proxy.DestinationServiceName = catalog.KindConnectProxy, "web"
	w.Propose(sidecar)
	sidecar.Checks[0].Type, sidecar.Checks[0].Status = "alias", "critical"
	w.Propose(sidecar)
	w.Propose(register("db", "db-1", "passing"))
	w.Propose(register("db", "db-1", "critical"))
	w.Propose(intentions("web", "shop", "allow"))
	w.Propose(fsm.Register{Node: catalog.Node{Node: "n1", Scope: tenancy.Default}, Checks: []catalog.Check{{CheckID: "disk", Name: "disk", Status: "critical", Scope: tenancy.Default}}})
	other := w.In("default", "team")
	elsewhere := register("api", "api-1", "passing")
	elsewhere.Instance.Scope, elsewhere.Checks[0].Scope = other, other
	w.Propose(elsewhere)
	node, web, db, shop, api := " disk critical\n", "web web-1 there\n", "db db-1 there\ndb alive critical\n", "web shop allow\n", "api api-1 there\n"
	for _, c := range []struct {
		name, rules, namespace, want string
	}{
		{"nothing", `key "a" { policy = "read" }`, "*", ""},
		{"one service", `service "web" { policy = "read" intentions = "deny" } node "n1" { policy = "read" }`, "*", web + node},
		{"services without nodes", `service_prefix "" { policy = "read" }`, "*", shop},
		{"one namespace", `service_prefix "" { policy = "read" } node_prefix "" { policy = "read" }`, "default", web + db + shop + node},
		{"all namespaces, with a token of one", `service_prefix "" { policy = "read" } node_prefix "" { policy = "read" }`, "*", web + db + shop + node},
		{"everything", "", "*", web + db + shop + node + api},
	} {
		caller := w.Root
		if c.rules != "" {
			caller = w.Caller(tenancy.Default, c.rules)
		}
		answer, _, err := a.AllChanges(apitest.Ctx, caller, tenancy.Scope{Partition: "default", Namespace: c.namespace}, operation.Read{})
		if err != nil {
			t.Fatal(err)
		}
		got := ""
		for _, change := range answer.Changes {
			got = fmt.Sprintf("%s %s %s\n", change.Service, change.Name, change.Now) + got
		}
		if got != c.want {
			t.Errorf("%s: got\n%swant\n%s", c.name, got, c.want)
		}
	}
}

// A blocking query returns after the first change readable by the caller, after any number of unreadable changes.
func TestAllChanges_Blocking(t *testing.T) {
	w, a := newAPI(t)
	w.Propose(register("web", "web-1", "passing"))
	caller, everything := w.Caller(tenancy.Default, `service "web" { policy = "read" } node "n1" { policy = "read" }`), tenancy.Scope{Partition: "default", Namespace: "*"}
	_, meta, err := a.AllChanges(apitest.Ctx, caller, everything, operation.Read{})
	if err != nil {
		t.Fatal(err)
	}
	type result struct {
		*historyapi.Answer
		operation.Meta
		error
	}
	found := make(chan result, 1)
	go func() {
		answer, after, err := a.AllChanges(apitest.Ctx, caller, everything, operation.Read{MinIndex: meta.Index})
		found <- result{answer, after, err}
	}()
	for i := range 100 {
		w.Propose(register("db", fmt.Sprint("db-", i), "critical"))
	}
	select {
	case got := <-found:
		t.Fatalf("returned after changes that the caller may not read: %+v", got)
	default:
	}
	w.Propose(register("web", "web-2", "passing"))
	if got := <-found; got.error != nil || got.Index <= meta.Index || len(got.Changes) != 2 || got.Changes[0].Name != "web-2" {
		t.Errorf("%+v", got)
	}
}
