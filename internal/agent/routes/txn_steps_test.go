package routes_test

import (
	"encoding/json"
	"testing"

	"pgregory.net/rapid"

	"github.com/lictor/lictor/internal/api/apitest"
	"github.com/lictor/lictor/internal/api/v1/kvapi"
	"github.com/lictor/lictor/internal/cluster/fsm"
	"github.com/lictor/lictor/internal/model/acl"
	"github.com/lictor/lictor/internal/model/catalog"
	"github.com/lictor/lictor/internal/model/kv"
	"github.com/lictor/lictor/internal/model/tenancy"
)

// The permissions for all operations of a transaction are checked before the first operation is applied. A transaction
// must not allow more than separate operations, and must have the same result.
func TestTransaction_OperationPermissions(t *testing.T) {
	names := rapid.SampledFrom([]string{"web", "pay"})
	nodes := rapid.SampledFrom([]string{"a", "b", "A", "c"})
	ids := rapid.SampledFrom([]string{"web-1", "db", "x"})
	drawOp := rapid.Custom(func(t *rapid.T) fsm.TxnOp {
		verb := rapid.SampledFrom([]kv.Verb{kv.Set, kv.Set, kv.Delete, kv.Get}).Draw(t, "verb")
		node := nodes.Draw(t, "node")
		switch rapid.IntRange(0, 2).Draw(t, "kind") {
		case 0:
			n := catalog.Node{Node: node, Address: "10.0.0.9", ID: rapid.SampledFrom([]string{"", apitest.IdA, apitest.IdB, apitest.SomeID}).Draw(t, "node ID"), Scope: tenancy.Default}
			if verb != kv.Set && n.ID != "" && rapid.Bool().Draw(t, "by ID") {
				n.Node = ""
			}
			return fsm.TxnOp{Node: &fsm.NodeOp{Verb: verb, Node: n}}
		case 1:
			s := catalog.Service{ID: ids.Draw(t, "ID"), Service: names.Draw(t, "service"), Scope: tenancy.Default}
			return fsm.TxnOp{Service: &fsm.ServiceOp{Verb: verb, Service: catalog.Instance{Node: node, Service: s}}}
		}
		c := catalog.Check{Node: node, CheckID: rapid.SampledFrom([]string{"web:1", "c"}).Draw(t, "check"), Status: catalog.Passing, Scope: tenancy.Default,
			ServiceID: rapid.SampledFrom([]string{"", "web-1", "db", "x"}).Draw(t, "of")}
		return fsm.TxnOp{Check: &fsm.CheckOp{Verb: verb, Check: c}}
	})
	done := 0
	check := func(rt *rapid.T) {
		ops := rapid.SliceOfN(drawOp, 2, 4).Draw(rt, "ops")
		text, _ := json.Marshal(ops)
		rules := ""
		for _, rule := range []string{`service "web"`, `service "pay"`, `service "db"`, `node "a"`, `node "b"`, `node "c"`} {
			if access := rapid.SampledFrom([]string{"", "read", "write", "write", "write", "write"}).Draw(rt, rule); access != "" {
				rules += rule + ` { policy = "` + access + `" } `
			}
		}
		at := func() (*apitest.CatalogWorld, *kvapi.Txns, acl.Caller) {
			w := apitest.NewFilledCatalogWorld(t)
			return w, &kvapi.Txns{Backend: w.Backend, ResultProposer: w.Raft, Catalog: w.Catalog}, w.Caller(tenancy.Default, rules)
		}
		w, txns, who := at()
		results, _, err := txns.Run(apitest.Ctx, who, apitest.TxnOps(copied(ops)...))
		if err != nil {
			return
		}
		done++
		once := w.All() + shown(results)
		w, txns, who = at()
		results = nil
		for _, op := range copied(ops) {
			more, _, _ := txns.Run(apitest.Ctx, who, apitest.TxnOps(op)) // an object that an earlier step has deleted may cause a denial
			results = append(results, more...)
		}
		if steps := w.All() + shown(results); steps != once {
			rt.Fatalf("%s\nat once%s\nand one after the other%s", text, once, steps)
		}
	}
	for done < 5 && !t.Failed() {
		rapid.Check(t, check)
	}
}

func shown(results []fsm.TxnResult) (text string) {
	for _, r := range results {
		switch {
		case r.Node != nil:
			text += "\n" + r.Node.Node
		case r.Service != nil:
			text += "\n" + r.Service.Node + " " + r.Service.ID + "=" + r.Service.Service.Service
		default:
			text += "\n" + r.Check.Node + " " + r.Check.CheckID + "=" + r.Check.ServiceName
		}
	}
	return text
}

// copied returns a copy of the operations, since a transaction modifies them.
func copied(ops []fsm.TxnOp) []fsm.TxnOp {
	out := make([]fsm.TxnOp, len(ops))
	for i, op := range ops {
		switch {
		case op.Node != nil:
			own := *op.Node
			out[i].Node = &own
		case op.Service != nil:
			own := *op.Service
			out[i].Service = &own
		default:
			own := *op.Check
			out[i].Check = &own
		}
	}
	return out
}
