package catalogapi_test

import (
	"context"
	"errors"
	"strings"
	"testing"

	"github.com/lictor/lictor/internal/api/apitest"
	"github.com/lictor/lictor/internal/api/v1/catalogapi"
	"github.com/lictor/lictor/internal/model/acl"
	"github.com/lictor/lictor/internal/model/catalog"
	"github.com/lictor/lictor/internal/model/tenancy"
)

func TestHealthAnswer_Shared(t *testing.T) {
	w := apitest.NewFilledCatalogWorld(t)
	p := w.Policy(tenancy.Default, "reader", `node_prefix "" { policy = "read" } service "web" { policy = "read" }`)
	reader := func() acl.Caller {
		return w.Resolve(w.Token(tenancy.Default, acl.Token{Policies: []acl.Link{{ID: p.ID}}}).SecretID)
	}
	one, other := reader(), reader()
	all := w.Health(one, catalogapi.Find{Name: "web"})
	if len(all.Rows) != 2 || w.Health(one, catalogapi.Find{Name: "web"}) != all || w.Health(other, catalogapi.Find{Name: "web"}) != all {
		t.Error("callers with the same rights are not given the same answer")
	}
	for name, f := range map[string]catalogapi.Find{
		"another name in capitals": {Name: "WEB"}, "a tag": {Name: "web", Tags: []string{"v1"}}, "node meta": {Name: "web", NodeMeta: []string{"rack:1"}},
		"passing": {Name: "web", Passing: true}, "connect": {Name: "web", Connect: true}, "a filter": {Name: "web", Filter: "Service.Port == 80"},
		"nearest first": {Name: "web", Near: "b"},
	} {
		if w.Health(one, f) == all {
			t.Errorf("%s: the answer is that to another question", name)
		}
	}
	if answer := w.Health(w.Caller(tenancy.Default, `service "web" { policy = "read" }`), catalogapi.Find{Name: "web"}); answer == all || len(answer.Rows) != 0 {
		t.Error("a caller with other rights is given the answer of others")
	}
	w.Register(catalogapi.Registration{Node: catalog.Node{Node: "z", Address: "10.0.0.9"}, Service: &catalog.Service{Service: "other"}})
	if w.Health(one, catalogapi.Find{Name: "web"}) != all {
		t.Error("a change of another service made another answer")
	}
	w.Register(catalogapi.Registration{Node: catalog.Node{Node: "a", Address: "10.0.0.77"}, SkipNodeUpdate: false})
	if changed := w.Health(one, catalogapi.Find{Name: "web"}); changed == all || changed.Rows[0].Node.Address != "10.0.0.77" {
		t.Error("a change of a node is not seen")
	}
}

func TestHealthAnswer_FilteredByACLs(t *testing.T) {
	w := apitest.NewFilledCatalogWorld(t)
	caller := w.Caller(tenancy.Default, `node "a" { policy = "read" } service "web" { policy = "read" }`)
	var kept []*catalogapi.HealthAnswer
	for range 2 {
		answer, meta, err := w.Catalog.ServiceHealth(apitest.Ctx, caller, catalogapi.Find{Scope: tenancy.Default, Name: "web"})
		if err != nil || len(answer.Rows) != 1 || !meta.FilteredByACLs {
			t.Errorf("%+v %+v %v", answer.Rows, meta, err)
		}
		kept = append(kept, answer)
	}
	if kept[0] != kept[1] {
		t.Error("the second answer is another one")
	}
}

func TestMemo_Do(t *testing.T) {
	var m catalogapi.Memo
	made := 0
	for range 2 {
		text, err := m.Do(func() ([]byte, error) { made++; return []byte("text"), nil })
		if string(text) != "text" || err != nil || made != 1 {
			t.Errorf("%q, %v, made %d times", text, err, made)
		}
	}
	var broken catalogapi.Memo
	func() {
		defer func() { _ = recover() }()
		_, _ = broken.Do(func() ([]byte, error) { panic("on the way") })
	}()
	if _, err := broken.Do(nil); !errors.Is(err, catalogapi.ErrUnfinished) {
		t.Errorf("after a panic: %v", err)
	}
	if a, b := catalogapi.JoinKey([]string{"a", "b"}), catalogapi.JoinKey([]string{"ab"}); a == b || !strings.HasPrefix(a, "a") {
		t.Errorf("%q and %q", a, b)
	}
}

// A filter is not evaluated for a canceled request, and later requests still get a result.
func TestAttack_FilterAfterDisconnect(t *testing.T) {
	w := apitest.NewFilledCatalogWorld(t)
	f := catalogapi.Find{Scope: tenancy.Default, Name: "web", Filter: `Node.Node matches "."`}
	left, leave := context.WithCancel(apitest.Ctx)
	leave()
	if answer, _, err := w.Catalog.ServiceHealth(left, w.Root, f); !errors.Is(err, context.Canceled) {
		t.Errorf("got %+v, %v", answer, err)
	}
	if answer := w.Health(w.Root, f); len(answer.Rows) != 2 {
		t.Errorf("who comes later is given %+v", answer.Rows)
	}
	f.Filter = `Node matches "."`
	if nodes, _, err := w.Catalog.Nodes(left, w.Root, f); !errors.Is(err, context.Canceled) || len(nodes) > 0 {
		t.Errorf("got %+v, %v", nodes, err)
	}
}
