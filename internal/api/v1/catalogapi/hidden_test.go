package catalogapi_test

import (
	"fmt"
	"strings"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/lictor/lictor/internal/api/apitest"
	"github.com/lictor/lictor/internal/api/operation"
	"github.com/lictor/lictor/internal/api/v1/catalogapi"
	"github.com/lictor/lictor/internal/cluster/fsm"
	"github.com/lictor/lictor/internal/model/acl"
	"github.com/lictor/lictor/internal/model/catalog"
	"github.com/lictor/lictor/internal/model/kv"
	"github.com/lictor/lictor/internal/model/tenancy"
)

// Metadata of lists revealed hidden keys, prefix by prefix.
func TestAttack_HiddenKeyInLists(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := apitest.NewKVWorld(t)
		callers := []acl.Caller{w.Caller(tenancy.Default, apitest.KeyRules), w.Caller(tenancy.Default, ""), w.Resolve("")}
		look := func() (seen []string) {
			for _, caller := range callers {
				for _, prefix := range []string{"", "s", "se", "secret", "secret/", "t", "a/b/3"} {
					keys, meta, err := w.Kvs.Keys(apitest.Ctx, caller, apitest.Read(prefix), "")
					seen = append(seen, fmt.Sprint(prefix, keys, meta, err))
				}
			}
			return seen
		}
		change := func() {
			w.Write(kv.Set, "secret/1")
			w.Write(kv.Set, "a/b/3")
			w.Write(kv.Delete, "secret")
			w.Write(kv.DeleteTree, "secret")
			w.Write(kv.Delete, "a/b/3")
		}
		before := look()
		waits, answered := apitest.Read("se"), false
		waits.MinIndex, waits.MaxWait = 1, time.Minute
		go func() {
			_, _, err := w.Kvs.Keys(apitest.Ctx, callers[1], waits, "")
			answered = true
			if err != nil {
				t.Error(err)
			}
		}()
		synctest.Wait()
		change()
		synctest.Wait()
		if answered {
			t.Error("a query was woken by a key that its caller may not read")
		}
		for i, after := range look() {
			if after != before[i] {
				t.Errorf("%s became %s", before[i], after)
			}
		}
		if empty, meta, _ := w.Kvs.Keys(apitest.Ctx, callers[1], apitest.Read("nosuch"), ""); len(empty) > 0 || !meta.Hidden {
			t.Error("where there is nothing the answer is another one")
		}
		time.Sleep(2 * time.Minute)
	})
}

// An error named the hidden service or node with an ID, or revealed that there was none.
func TestAttack_HiddenNameByID(t *testing.T) {
	const hiddenNode, unknownNode = "aaaaaaaa-0000-4000-8000-00000000000a", "bbbbbbbb-0000-4000-8000-00000000000b"
	w := apitest.NewKVWorld(t)
	w.Propose(fsm.Register{Node: catalog.Node{Node: "n1", Scope: tenancy.Default}, SkipNodeUpdate: true,
		Instance: &catalog.Instance{Service: catalog.Service{ID: "hidden", Service: "pay", Scope: tenancy.Default}},
		Checks:   []catalog.Check{{CheckID: "hidden", ServiceID: "hidden", Status: catalog.Passing, Scope: tenancy.Default}}})
	w.Propose(fsm.Register{Node: catalog.Node{Node: "pay", ID: hiddenNode, Address: "10.0.0.2", Scope: tenancy.Default}})
	caller := w.Caller(tenancy.Default, `service "web" { policy = "write" } node "n1" { policy = "read" }`)
	list := &catalogapi.Catalog{Backend: w.Backend, Datacenter: "dc1"}
	txn := func(op fsm.TxnOp) error {
		_, _, err := w.Txns.Run(apitest.Ctx, caller, apitest.TxnOps(op))
		return err
	}
	byID := func(verb kv.Verb, id string) fsm.TxnOp {
		return fsm.TxnOp{Node: &fsm.NodeOp{Verb: verb, Node: catalog.Node{ID: id, Scope: tenancy.Default}}}
	}
	ids := strings.NewReplacer("hidden", "unknown", hiddenNode, unknownNode)
	for name, ask := range map[string]func(id, node string) error{
		"get a service": func(id, _ string) error { return txn(apitest.ServiceOp(kv.Get, catalog.Service{ID: id})) },
		"get a service of another name": func(id, _ string) error {
			err := txn(apitest.ServiceOp(kv.Get, catalog.Service{ID: id, Service: "web"}))
			if err == nil || !strings.Contains(err.Error(), `doesn't exist`) {
				t.Errorf("an instance of web that does not exist: %v", err)
			}
			return nil
		},
		"delete a service": func(id, _ string) error { return txn(apitest.ServiceOp(kv.Delete, catalog.Service{ID: id})) },
		"get a check":      func(id, _ string) error { return txn(apitest.CheckOp(kv.Get, id, "")) },
		"delete a check":   func(id, _ string) error { return txn(apitest.CheckOp(kv.Delete, id, id)) },
		"add a check":      func(id, _ string) error { return txn(apitest.CheckOp(kv.Set, "mine", id)) },
		"get a node":       func(_, id string) error { return txn(byID(kv.Get, id)) },
		"delete a node":    func(_, id string) error { return txn(byID(kv.Delete, id)) },
		"deregister a service": func(id, _ string) error {
			return list.Deregister(apitest.Ctx, caller, catalogapi.Deregistration{Scope: tenancy.Default, Node: "n1", ServiceID: id})
		},
		"deregister a check": func(id, _ string) error {
			return list.Deregister(apitest.Ctx, caller, catalogapi.Deregistration{Scope: tenancy.Default, Node: "n1", CheckID: id})
		},
		"register a check": func(id, _ string) error {
			return list.Register(apitest.Ctx, caller, catalogapi.Registration{Scope: tenancy.Default, Node: catalog.Node{Node: "n1"}, SkipNodeUpdate: true,
				Checks: []catalog.Check{{CheckID: "mine", ServiceID: id}}})
		},
	} {
		hidden, unknown := fmt.Sprint(ask("hidden", hiddenNode)), fmt.Sprint(ask("unknown", unknownNode))
		denied := strings.Contains(hidden, "Permission denied")
		if strings.HasPrefix(name, "get") {
			denied = hidden == "<nil>" // removed from the results
		}
		if !denied || strings.Contains(hidden, "pay") || ids.Replace(hidden) != unknown {
			t.Errorf("%s: %s, and where there is nothing: %s", name, hidden, unknown)
		}
	}
}

// For each change, a server read the whole catalog for every query of callers without any permission.
func TestAttack_WakeWithoutPermission(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := apitest.NewFilledCatalogWorld(t)
		nobody := w.Resolve("")
		for name, list := range map[string]func(catalogapi.Find) (any, operation.Meta, error){
			"nodes": func(f catalogapi.Find) (any, operation.Meta, error) {
				return answerOf(w.Catalog.Nodes(apitest.Ctx, nobody, f))
			},
			"services": func(f catalogapi.Find) (any, operation.Meta, error) {
				return answerOf(w.Catalog.ServiceNames(apitest.Ctx, nobody, f))
			},
			"checks": func(f catalogapi.Find) (any, operation.Meta, error) {
				return answerOf(w.Catalog.ChecksInState(apitest.Ctx, nobody, f))
			},
		} {
			find := catalogapi.Find{Scope: tenancy.Default, Name: catalog.Any}
			var answered atomic.Bool
			found, meta, err := list(find)
			if text := fmt.Sprint(found); err != nil || text != "[]" && text != "map[]" {
				t.Errorf("%s: %s, %v", name, text, err)
			}
			find.MinIndex, find.MaxWait = meta.Index, time.Minute
			go func() {
				_, _, err := list(find)
				if answered.Store(true); err != nil {
					t.Errorf("%s: %v", name, err)
				}
			}()
			synctest.Wait()
			w.Register(catalogapi.Registration{Node: catalog.Node{Node: name, Address: "10.0.0.3"}, Service: &catalog.Service{Service: name},
				Checks: []catalog.Check{{CheckID: name, Status: "passing"}}})
			synctest.Wait()
			if answered.Load() {
				t.Errorf("%s: the query was woken", name)
			}
			time.Sleep(2 * time.Minute) // of the bubble
			if !answered.Load() {
				t.Errorf("%s: the query does not end", name)
			}
		}
	})
}

func answerOf[T any](found T, meta operation.Meta, err error) (any, operation.Meta, error) {
	return found, meta, err
}

// A blocking query for a hidden name returned when something with this name changed.
func TestAttack_BlockingQueryOnHiddenName(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := apitest.NewFilledCatalogWorld(t)
		caller := w.Caller(tenancy.Default, `service "web" { policy = "read" } node "a" { policy = "read" }`)
		for _, query := range []string{"service", "health", "service checks", "ingress", "gateway", "node", "node checks"} {
			go func() {
				_, meta, err := w.Find(caller, query, catalogapi.Find{Name: "pay"})
				if err != nil {
					t.Error(err)
				}
				if _, after, err := w.Find(caller, query, catalogapi.Find{Name: "pay", Read: operation.Read{MinIndex: meta.Index, MaxWait: time.Minute}}); err != nil || after.Index != meta.Index {
					t.Errorf("%s: %+v became %+v (%v)", query, meta, after, err)
				}
			}()
		}
		synctest.Wait()
		for _, address := range []string{"10.0.0.7", "10.0.0.8"} {
			w.Register(catalogapi.Registration{Node: catalog.Node{Node: "pay", Address: address}, Service: &catalog.Service{Service: "pay"},
				Checks: []catalog.Check{{CheckID: "c", ServiceID: "pay"}}})
			synctest.Wait()
		}
		time.Sleep(2 * time.Minute)
	})
}
