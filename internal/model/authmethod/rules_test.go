package authmethod

import (
	"fmt"
	"math/rand/v2"
	"reflect"
	"strings"
	"testing"
)

// TestRules_BindWithIndex compares the index with an evaluation of all selectors, for random rules.
func TestRules_BindWithIndex(t *testing.T) {
	const seed = 7
	r := rand.New(rand.NewPCG(seed, 0))
	values := []string{"", "a", "b", "A", "/a", "a b"}
	value := func() string { return values[r.IntN(len(values))] }
	var term func(depth int) string
	term = func(depth int) string {
		attribute := []string{"entity_name", "account_id", "entity_tags.team", `entity_tags["none"]`}[r.IntN(4)]
		switch n := r.IntN(8); {
		case depth > 0 && n == 0:
			return "not (" + term(depth-1) + ")"
		case depth > 0 && n == 1:
			return "(" + term(depth-1) + ") or (" + term(depth-1) + ")"
		case depth > 0 && n <= 4:
			return "(" + term(depth-1) + ") and (" + term(depth-1) + ")"
		case n == 5:
			return attribute + " != " + fmt.Sprintf("%q", value())
		}
		return attribute + " == " + fmt.Sprintf("%q", value())
	}
	matched := 0
	for round := range 40 {
		var rules []*BindingRule
		for i := range 20 {
			rules = append(rules, &BindingRule{BindType: BindRole, BindName: fmt.Sprint("r", i), Selector: term(1)})
		}
		id := example()
		id.Attributes["entity_name"], id.Attributes["account_id"] = value(), value()
		id.Attributes["entity_tags"] = map[string]string{"team": value()}
		var want Bindings
		for _, rule := range rules {
			match, err := selects(rule.Selector, id)
			if err != nil {
				t.Fatalf("seed %d, round %d: %s: %v", seed, round, rule.Selector, err)
			}
			if match {
				want.Roles = append(want.Roles, rule.BindName)
			}
		}
		got, err := NewRules(&Method{}, rules, example(), nil).Bind(id, nil)
		if err != nil || !reflect.DeepEqual(got, want) {
			t.Fatalf("seed %d, round %d: bound to %v, %v, want %v", seed, round, got.Roles, err, want.Roles)
		}
		matched += len(want.Roles)
	}
	if matched == 0 {
		t.Error("no rule ever matched")
	}
}

// TestRules_ReusedSelectors changes the text of existing rules to invalid selectors, which must not be parsed again.
func TestRules_ReusedSelectors(t *testing.T) {
	old := &BindingRule{BindType: BindRole, BindName: "old", Selector: `entity_name == "example"`}
	first := NewRules(&Method{}, []*BindingRule{old}, example(), nil)
	old.Selector = "("
	second := NewRules(&Method{}, []*BindingRule{old, {BindType: BindRole, BindName: "new"}}, example(), first)
	got, err := second.Bind(example(), nil)
	if err != nil || strings.Join(got.Roles, " ") != "old new" {
		t.Errorf("bound to %v, %v", got.Roles, err)
	}
}
