package routes_test

import (
	"strconv"
	"testing"
	"unicode"

	"pgregory.net/rapid"

	"github.com/lictor/lictor/internal/api/apitest"
	"github.com/lictor/lictor/internal/api/v1/catalogapi"
	"github.com/lictor/lictor/internal/cluster/fsm"
	"github.com/lictor/lictor/internal/cluster/state"
	"github.com/lictor/lictor/internal/lib/errs"
	"github.com/lictor/lictor/internal/model/acl"
	"github.com/lictor/lictor/internal/model/catalog"
	"github.com/lictor/lictor/internal/model/tenancy"
	_ "github.com/lictor/lictor/test/support/seed"
)

// A permission check must give the same result for all spellings of a stored name. The test uses letters with none or
// several other cases.
func TestPermissions_NameSpellings(t *testing.T) {
	letters := rapid.SliceOfN(rapid.SampledFrom([]rune("abksSK-1ſKßẞİıiIσςΣéÉǆǅǄåÅ")), 1, 6)
	found := 0
	rapid.Check(t, func(t *rapid.T) {
		stored := letters.Draw(t, "stored")
		spelt := make([]rune, len(stored))
		for i, r := range stored {
			spelt[i] = rapid.SampledFrom([]rune{r, unicode.ToUpper(r), unicode.ToLower(r), unicode.SimpleFold(r)}).Draw(t, "letter")
		}
		name, spelling := string(stored), string(spelt)
		st := state.New()
		log := &apitest.MemoryRaft{Fsm: fsm.New(st)}
		if _, err := log.Propose(apitest.Ctx, fsm.Register{Node: catalog.Node{Node: name, Address: "10.0.0.1", Scope: tenancy.Default}}); err != nil {
			t.Fatal(err)
		}
		n, err := st.Read().Node(nil, tenancy.DefaultName, spelling)
		if err != nil {
			t.Fatal(err)
		}
		if n != nil {
			found++
		}
		for _, label := range []string{name, spelling} {
			rules, err := acl.ParseRules(`node_prefix "" { policy = "write" } node ` + strconv.Quote(label) + ` { policy = "deny" }`)
			if err != nil {
				t.Fatal(err)
			}
			a := acl.Compile([]acl.Grant{{Rules: rules, Scope: tenancy.Default}}, nil, acl.Defaults{})
			if same := a.Allowed(tenancy.Default, acl.NodeRead, spelling) == a.Allowed(tenancy.Default, acl.NodeRead, name); same != (n != nil) {
				t.Fatalf("a rule for %q: %q finds %v, and is decided about alike: %v", label, spelling, n, same)
			}
		}
	})
	if found == 0 {
		t.Error("no spelling has found anything")
	}
}

// Unicode case folding treats some letters as equal that are different in the tables, so each name needs a separate
// permission check.
func TestRegister_SimilarNodeName(t *testing.T) {
	w := apitest.NewWorld(t)
	catalog := &catalogapi.Catalog{Backend: w.Backend, Datacenter: "dc1"}
	register := func(who acl.Caller, name string) error {
		r := catalogapi.Registration{Scope: tenancy.Default}
		r.Node.Node, r.Node.ID, r.Node.Address = name, apitest.SomeID, "10.0.0.1"
		return catalog.Register(apitest.Ctx, who, r)
	}
	if err := register(w.Root, "srv1"); err != nil {
		t.Fatal(err)
	}
	who := w.Caller(tenancy.Default, `node "ſrv1" { policy = "write" }`)
	if err := register(who, "ſrv1"); errs.KindOf(err) != errs.Denied {
		t.Errorf("got %v", err)
	}
}
