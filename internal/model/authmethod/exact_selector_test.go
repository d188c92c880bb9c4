package authmethod

import (
	"maps"
	"math/rand/v2"
	"slices"
	"strings"
	"testing"
)

// similarValues returns values similar to value: in another case, with a prefix or suffix, or with special characters.
func similarValues(value string) []string {
	all := []string{
		strings.ToUpper(value), strings.ToLower(value), value + "2", "x" + value, value + " ", value + "\"", value + "`", value + "\r", "/" + value, value + "/",
		strings.TrimPrefix(value, "/"), strings.ReplaceAll(value, "\r", ""), strings.ReplaceAll(value, `\`, ""), strings.ReplaceAll(value, `"`, `\"`), "",
	}
	return slices.DeleteFunc(all, func(other string) bool { return other == value })
}

// TestExactSelector_MatchesOneIdentity generates random identities of each kind and changes the identifying attributes.
func TestExactSelector_MatchesOneIdentity(t *testing.T) {
	const seed = 31
	r := rand.New(rand.NewPCG(seed, 0))
	pieces := []string{"web", "Web", "a b", `"`, "`", `\`, "/", "//x/", "\r", "\n", "é", "\u202e", "\xff", "==", " or ", "${x}", "'", `" or entity_name != "`, "`/"}
	value := func() string {
		text := ""
		for range 1 + r.IntN(4) {
			text += pieces[r.IntN(len(pieces))]
		}
		return text
	}
	kinds := map[string]func() Identity{
		"role": func() Identity {
			return Identity{
				Attributes:   map[string]any{"account_id": value(), "entity_path": value(), "entity_name": value(), "entity_id": value(), "entity_tags": map[string]string{"team": value()}},
				IdentifiedBy: [][]string{{"account_id"}, {"entity_path"}, {"entity_name"}},
			}
		},
		"service account": func() Identity {
			return Identity{
				Attributes:   map[string]any{"serviceaccount": map[string]string{"namespace": value(), "name": value(), "uid": value()}},
				IdentifiedBy: [][]string{{"serviceaccount", "namespace"}, {"serviceaccount", "name"}},
			}
		},
		"person": func() Identity {
			return Identity{
				Attributes:   map[string]any{"value": map[string]string{"e-mail \"x\"": value(), "department": value()}, "list": map[string][]string{"groups": {value(), value()}}},
				IdentifiedBy: [][]string{{"value", "e-mail \"x\""}},
			}
		},
		"person without an identifying claim": func() Identity {
			return Identity{Attributes: map[string]any{"value": map[string]string{"department": value(), "none": ""}, "list": map[string][]string{"groups": {value()}, "/empty": nil}}}
		},
	}
	for _, kind := range slices.Sorted(maps.Keys(kinds)) {
		for range 150 {
			id := kinds[kind]()
			selector, _ := id.ExactSelector()
			parsed, err := ParseSelector(selector, id)
			if err != nil || selector == "" || !parsed.Match(id) {
				t.Fatalf("seed %d, %s: %s matches %q: %v, %v", seed, kind, selector, id.Attributes, err == nil && parsed.Match(id), err)
			}
			identifying := id.IdentifiedBy
			if identifying == nil {
				identifying = [][]string{{"value", "department"}}
			}
			for _, path := range identifying {
				own, _ := id.text(path)
				for _, other := range similarValues(own) {
					near := Identity{Attributes: maps.Clone(id.Attributes)}
					if len(path) == 1 {
						near.Attributes[path[0]] = other
					} else {
						values := maps.Clone(id.Attributes[path[0]].(map[string]string))
						values[path[1]] = other
						near.Attributes[path[0]] = values
					}
					if parsed.Match(near) {
						t.Fatalf("seed %d, %s: %s also matches %q", seed, kind, selector, near.Attributes)
					}
				}
			}
		}
	}
}
