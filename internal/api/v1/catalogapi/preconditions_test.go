package catalogapi_test

import (
	"context"
	"strings"
	"testing"

	"github.com/lictor/lictor/internal/api/apitest"
	"github.com/lictor/lictor/internal/api/operation"
	"github.com/lictor/lictor/internal/api/v1/catalogapi"
	"github.com/lictor/lictor/internal/api/v1/kvapi"
	"github.com/lictor/lictor/internal/cluster/fsm"
	"github.com/lictor/lictor/internal/model/acl"
	"github.com/lictor/lictor/internal/model/catalog"
	"github.com/lictor/lictor/internal/model/kv"
	"github.com/lictor/lictor/internal/model/tenancy"
)

// A caller with permission for web changes a check of web. Before the command applies, the check belongs to pay.
func TestAttack_OwnerChangesBeforeApply(t *testing.T) {
	a := catalog.Node{Node: "a", Address: "10.0.0.1", ID: apitest.IdA, Meta: map[string]string{"rack": "1", "zone": "x"}}
	critical := catalog.Check{Node: "a", CheckID: "c", ServiceID: "web-1", Status: "critical", Scope: tenancy.Default}
	free := catalog.Service{ID: "free", Service: "web", Scope: tenancy.Default}
	type act func(w *apitest.CatalogWorld, caller acl.Caller) error
	register := func(r catalogapi.Registration) act {
		return func(w *apitest.CatalogWorld, caller acl.Caller) error {
			r.Scope = tenancy.Default
			return w.Catalog.Register(apitest.Ctx, caller, clone(r))
		}
	}
	deregister := func(d catalogapi.Deregistration) act {
		return func(w *apitest.CatalogWorld, caller acl.Caller) error {
			d.Scope = tenancy.Default
			return w.Catalog.Deregister(apitest.Ctx, caller, d)
		}
	}
	txn := func(op fsm.TxnOp) act {
		return func(w *apitest.CatalogWorld, caller acl.Caller) error {
			_, _, err := (&kvapi.Txns{Backend: w.Backend, ResultProposer: w.Raft, Catalog: &catalogapi.Catalog{Backend: w.Backend, Datacenter: "dc1"}}).Run(apitest.Ctx, caller, apitest.TxnOps(op))
			return err
		}
	}
	pays := func(id string) func(w *apitest.CatalogWorld) {
		return func(w *apitest.CatalogWorld) {
			w.Register(catalogapi.Registration{Node: a, Service: &catalog.Service{ID: id, Service: "pay"},
				Checks: []catalog.Check{{CheckID: "web:1", ServiceID: id, Status: "passing"}, {CheckID: "c", ServiceID: id, Status: "passing"}}})
		}
	}
	for _, c := range []struct {
		name   string
		change func(w *apitest.CatalogWorld)
		act    act
	}{
		{"a check of a service", pays("web-1"), register(catalogapi.Registration{Node: a, Checks: []catalog.Check{critical}})},
		{"a check in a transaction", pays("web-1"), txn(fsm.TxnOp{Check: &fsm.CheckOp{Verb: kv.Set, Check: critical}})},
		{"an existing check", pays("other"), register(catalogapi.Registration{Node: a, Checks: []catalog.Check{{CheckID: "web:1", ServiceID: "web-1"}}})},
		{"a service", pays("web-1"), register(catalogapi.Registration{Node: a, Service: &catalog.Service{ID: "web-1", Service: "web"}})},
		{"a new service", pays("free"), register(catalogapi.Registration{Node: a, Service: &free})},
		{"a service in a transaction", pays("free"), txn(fsm.TxnOp{Service: &fsm.ServiceOp{Verb: kv.Set, Service: catalog.Instance{Node: "a", Service: free}}})},
		{"the end of a service", pays("web-1"), deregister(catalogapi.Deregistration{Node: "a", ServiceID: "web-1"})},
		{"the end of a check", pays("other"), deregister(catalogapi.Deregistration{Node: "a", CheckID: "web:1"})},
		{"the end of a service in a transaction", pays("web-1"), txn(fsm.TxnOp{Service: &fsm.ServiceOp{Verb: kv.Delete,
			Service: catalog.Instance{Node: "a", Service: catalog.Service{ID: "web-1", Scope: tenancy.Default}}}})},
		{"a deleted node", func(w *apitest.CatalogWorld) {
			if err := w.Catalog.Deregister(apitest.Ctx, w.Root, catalogapi.Deregistration{Scope: tenancy.Default, Node: "a"}); err != nil {
				t.Error(err)
			}
		}, register(catalogapi.Registration{Node: a, Service: &free})},
	} {
		t.Run(c.name, func(t *testing.T) {
			w := apitest.NewFilledCatalogWorld(t)
			caller := w.Caller(tenancy.Default, `service "web" { policy = "write" }`)
			var changed string
			w.Raft.Before = func(fsm.Command) {
				w.Raft.Before = nil
				c.change(w)
				changed = w.All()
			}
			if err := c.act(w, caller); !apitest.Denied(err) && (err == nil || !strings.Contains(err.Error(), "Permission denied: ")) {
				t.Errorf("got %v", err)
			}
			if after := w.All(); changed == "" || after != changed {
				t.Errorf("the catalog was changed from\n%s\nto\n%s", changed, after)
			}
		})
	}
}

// A transaction could end a session without permission if the session was created after the permission check.
func TestAttack_EndSessionCreatedLater(t *testing.T) {
	w := apitest.NewKVWorld(t)
	create := func() {
		w.Propose(fsm.SessionCreate{Session: kv.Session{ID: apitest.SomeID, Node: "n1", Scope: tenancy.Default, Behavior: kv.Release}})
	}
	end := func(caller acl.Caller, more ...fsm.TxnOp) error {
		_, _, err := w.Txns.Run(apitest.Ctx, caller, apitest.TxnOps(append(more, fsm.TxnOp{Session: &fsm.SessionDestroy{Scope: tenancy.Default, ID: apitest.SomeID}})...))
		return err
	}
	is := func() bool {
		return apitest.Must(w.State.Read().Session(nil, tenancy.Default, apitest.SomeID))(t) != nil
	}
	caller := w.Caller(tenancy.Default, `key "a" { policy = "write" }`)
	w.Raft.Before = func(fsm.Command) {
		w.Raft.Before = nil
		create()
	}
	if err := end(caller, apitest.KeyOp(kv.Set, "a")); err != nil || !is() {
		t.Errorf("the session is there: %v (%v)", is(), err)
	}
	if err := end(caller); err == nil || strings.Contains(err.Error(), "n1") {
		t.Errorf("once it is there: %v", err)
	}
	for name, end := range map[string]func() error{
		"a transaction": func() error { return end(w.Root) },
		"a request": func() error {
			return w.Sessions.Destroy(apitest.Ctx, w.Root, tenancy.Default, apitest.SomeID)
		},
	} {
		w.Propose(fsm.SessionDestroy{Scope: tenancy.Default, ID: apitest.SomeID})
		w.WaitConsistent = func(context.Context, operation.Read) error { // a new leader hears of the session only now
			w.WaitConsistent = nil
			create()
			return nil
		}
		if err := end(); err != nil || is() {
			t.Errorf("%s has not ended a session that was there: %v", name, err)
		}
	}
}

// Registering a service on an unchanged node does not revert concurrent changes of the node.
func TestRegister_ConcurrentNodeChange(t *testing.T) {
	w := apitest.NewFilledCatalogWorld(t)
	a := catalog.Node{Node: "a", Address: "10.0.0.1", ID: apitest.IdA, Meta: map[string]string{"rack": "1", "zone": "x"}}
	moved := a
	moved.Address = "10.0.0.7"
	caller := w.Caller(tenancy.Default, `service "web" { policy = "write" }`)
	w.Raft.Before = func(fsm.Command) {
		w.Raft.Before = nil
		w.Register(catalogapi.Registration{Node: moved})
	}
	if err := w.Catalog.Register(apitest.Ctx, caller, catalogapi.Registration{Scope: tenancy.Default, Node: a, Service: &catalog.Service{Service: "web"}}); err != nil {
		t.Fatal(err)
	}
	if n := apitest.Must(w.State.Read().Node(nil, "default", "a"))(t); n.Address != moved.Address {
		t.Errorf("the node is back at %s", n.Address)
	}
}

// Reads in a transaction were authorized before it applied, when another row may have been there.
func TestAttack_TransactionReadsHiddenRow(t *testing.T) {
	for name, get := range map[string]fsm.TxnOp{"service": apitest.ServiceOp(kv.Get, catalog.Service{ID: "x"}), "check": apitest.CheckOp(kv.Get, "c", "")} {
		w := apitest.NewKVWorld(t)
		register := func(service string) {
			w.Propose(fsm.Register{Node: catalog.Node{Node: "n1", Scope: tenancy.Default}, SkipNodeUpdate: true,
				Instance: &catalog.Instance{Service: catalog.Service{ID: "x", Service: service, Scope: tenancy.Default}},
				Checks:   []catalog.Check{{CheckID: "c", ServiceID: "x", Scope: tenancy.Default}}})
		}
		register("web")
		caller := w.Caller(tenancy.Default, `key "a" { policy = "write" } service "web" { policy = "read" } node "n1" { policy = "read" }`)
		if found, _, err := w.Txns.Run(apitest.Ctx, caller, apitest.TxnOps(apitest.KeyOp(kv.Set, "a"), get)); err != nil || len(found) != 2 {
			t.Errorf("%s: %v, %v", name, found, err)
		}
		w.Raft.Before = func(fsm.Command) {
			w.Raft.Before = nil
			register("pay")
		}
		if found, _, err := w.Txns.Run(apitest.Ctx, caller, apitest.TxnOps(apitest.KeyOp(kv.Set, "a"), get)); err != nil || len(found) != 1 || found[0].KV == nil {
			t.Errorf("%s: what is pay's by then is shown: %v", name, found)
		}
	}
}

// A transaction may read its own registrations without further permissions.
func TestTransaction_ReadsOwnWrites(t *testing.T) {
	w := apitest.NewKVWorld(t)
	caller := w.Caller(tenancy.Default, `service "web" { policy = "write" } node "n1" { policy = "read" } node "n2" { policy = "write" }`)
	byID := apitest.NodeOp(kv.Get, "")
	byID.Node.Node.ID = apitest.SomeID
	made := apitest.NodeOp(kv.Set, "n2")
	made.Node.Node.ID = apitest.SomeID
	found, _, err := w.Txns.Run(apitest.Ctx, caller, apitest.TxnOps(
		apitest.ServiceOp(kv.Set, catalog.Service{ID: "x", Service: "web"}), apitest.ServiceOp(kv.Get, catalog.Service{ID: "x"}),
		apitest.CheckOp(kv.Set, "c", "x"), apitest.CheckOp(kv.Get, "c", ""), made, byID))
	if err != nil || len(found) != 6 {
		t.Errorf("%v, %v", found, err)
	}
}
