package acl

import (
	"fmt"
	"math/rand/v2"
	"strings"
	"testing"

	"github.com/lictor/lictor/internal/model/tenancy"
)

// randomRules returns the rules of a policy of the default namespace.
func randomRules(r *rand.Rand, names []string) string {
	var out strings.Builder
	access := func(all ...string) string { return all[r.IntN(len(all))] }
	block := func(indent string, root bool) {
		said := map[string]bool{}
		for range r.IntN(6) {
			resource := []string{"key", "service", "session", "node"}[r.IntN(4)]
			if r.IntN(2) == 0 {
				resource += "_prefix"
			}
			head := fmt.Sprintf("%s %q", resource, names[r.IntN(len(names))])
			if said[head] {
				continue
			}
			said[head] = true
			body := fmt.Sprintf("policy = %q", access("read", "write", "deny"))
			if strings.HasPrefix(resource, "node") && !root {
				body = fmt.Sprintf("policy = %q", access("read", "deny"))
			}
			if strings.HasPrefix(resource, "service") && r.IntN(2) == 0 {
				body += fmt.Sprintf(" intentions = %q", access("read", "write", "deny"))
			}
			fmt.Fprintf(&out, "%s%s { %s }\n", indent, head, body)
		}
		for _, resource := range []string{"acl", "operator", "mesh", "keyring"} {
			if r.IntN(4) == 0 && (root || resource == "acl") {
				fmt.Fprintf(&out, "%s%s = %q\n", indent, resource, access("read", "write", "deny"))
			}
		}
	}
	block("", true)
	for _, head := range []string{`namespace "team"`, `namespace_prefix "te"`, `namespace_prefix ""`} {
		if r.IntN(2) == 0 {
			out.WriteString(head + " {\n")
			block("  ", false)
			out.WriteString("}\n")
		}
	}
	return out.String()
}

// Random policies, and more names than are recorded one by one: the suggestion grants all allowed uses and no denied
// ones.
func TestSuggest_RandomPolicies(t *testing.T) {
	names := []string{"", "a", "a/", "a/b", "a/b/c", "ab", "b"}
	for i := range 40 {
		names = append(names, fmt.Sprint("a/", i))
	}
	scopes := []tenancy.Scope{tenancy.Default, {Partition: "default", Namespace: "team"}, {Partition: "default", Namespace: "test"}, {Partition: "default", Namespace: "other"}, {Partition: "default", Namespace: "*"}}
	permissions := []Permission{
		ACLRead, ACLWrite, IntentionRead, IntentionWrite, KeyRead, KeyList, KeyWrite, KeyWritePrefix, KeyringRead, KeyringWrite, MeshRead, MeshWrite,
		NodeRead, NodeWrite, OperatorRead, OperatorWrite, ServiceRead, ServiceReadPrefix, ServiceWrite, SessionRead, SessionWrite,
	}
	type question struct {
		s       tenancy.Scope
		p       Permission
		segment string
	}
	allowed := 0
	for seed := range uint64(1000) {
		r := rand.New(rand.NewPCG(seed, 31))
		text := randomRules(r, names[:10])
		rules, err := ParseRules(text)
		if err != nil {
			t.Fatalf("seed %d: %v:\n%s", seed, err, text)
		}
		token, d := []Grant{{Rules: rules, Scope: tenancy.Default}}, Defaults{Allow: r.IntN(4) == 0}
		old := Compile(token, nil, d)
		ask := func(q question) bool { return old.Allowed(q.s, q.p, q.segment) }
		u := &Uses{}
		u.At(noon)
		var used []question
		use := func(q question) {
			if u.note(q.s, q.p, q.segment, ask(q)); ask(q) {
				used = append(used, q)
			}
		}
		for range r.IntN(12) {
			use(question{scopes[r.IntN(len(scopes))], permissions[r.IntN(len(permissions))], names[r.IntN(len(names))]})
		}
		if r.IntN(2) == 0 { // more than are recorded one by one
			s, p := scopes[r.IntN(len(scopes))], permissions[r.IntN(len(permissions))]
			for _, name := range names {
				use(question{s, p, name})
			}
		}
		suggested := Suggest(tenancy.Default, u.Since(noon, noon), token, nil, d)
		next, err := ParseRules(suggested)
		if err == nil {
			err = next.Check(tenancy.Default)
		}
		if err != nil {
			t.Fatalf("seed %d: %v:\n%s", seed, err, suggested)
		}
		a := Compile([]Grant{{Rules: next, Scope: tenancy.Default}}, nil, d)
		allowed += len(used)
		for _, q := range used {
			if !a.Allowed(q.s, q.p, q.segment) {
				t.Fatalf("seed %d, default %v: %v on %q in %v was used and is denied. Before:\n%s\nsuggested:\n%s", seed, d.Allow, q.p, q.segment, q.s, text, suggested)
			}
		}
		for _, s := range scopes[:4] {
			for _, p := range permissions {
				for _, name := range append(names[:12:12], "a/secret", "c") {
					if a.Allowed(s, p, name) && !old.Allowed(s, p, name) {
						t.Fatalf("seed %d, default %v: %v on %q in %v was denied and is granted. Before:\n%s\nsuggested:\n%s", seed, d.Allow, p, name, s, text, suggested)
					}
				}
			}
		}
	}
	if allowed == 0 {
		t.Error("nothing was ever allowed")
	}
}
