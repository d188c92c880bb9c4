package acl

import (
	"fmt"
	"math/rand/v2"
	"strings"
	"testing"
	"time"

	"github.com/lictor/lictor/internal/model/tenancy"
	"github.com/lictor/lictor/test/support/tier"
)

var noon = time.Date(2026, 3, 4, 12, 0, 0, 0, time.UTC)

// management are the rules of a token with all permissions.
var management = func() []Grant {
	rules, err := ParseRules(globalRules(Write))
	if err != nil {
		panic(err)
	}
	return []Grant{{Rules: rules, Scope: tenancy.Default}}
}()

func TestSuggest_Rules(t *testing.T) {
	u := &Uses{}
	u.At(noon.Add(-2 * time.Hour))
	u.note(tenancy.Default, KeyringRead, "", true)
	u.At(noon)
	c := Caller{Authorizer: AllowAll()}
	ask := func(s tenancy.Scope, p Permission, segment string) {
		u.note(s, p, segment, c.Allowed(s, p, segment))
	}
	team := tenancy.Scope{Partition: "default", Namespace: "team"}
	ask(tenancy.Default, ServiceRead, "api")
	ask(tenancy.Default, ServiceWrite, "web")
	ask(tenancy.Default, ServiceRead, "web")
	ask(tenancy.Default, IntentionWrite, "web")
	ask(team, KeyRead, "a/b")
	ask(team, NodeRead, "n1")
	ask(tenancy.Default, ACLRead, "")
	for i := range 100 {
		ask(team, KeyWrite, fmt.Sprint("many/", i))
	}
	u.note(tenancy.Default, OperatorWrite, "", false)
	want := `acl = "read"
service "api" {
  policy = "read"
}
service "web" {
  policy = "write"
  intentions = "write"
}
namespace "team" {
  key_prefix "many/" {
    policy = "write"
  }
  key "a/b" {
    policy = "read"
  }
  node "n1" {
    policy = "read"
  }
}
`
	if got := Suggest(tenancy.Default, u.Since(noon.Add(-time.Hour), noon), management, nil, Defaults{}); got != want {
		t.Errorf("got\n%s\nwant\n%s", got, want)
	}
}

// A suggested policy allows all uses.
func TestSuggest_AllowsAllUses(t *testing.T) {
	tier.In(t, "unit", "release:seeds")
	scopes := []tenancy.Scope{
		tenancy.Default, {Partition: "default", Namespace: "team"}, {Partition: "default", Namespace: "*"},
		{Partition: "east", Namespace: "default"}, {Partition: "east", Namespace: "team"}, {Partition: "east", Namespace: "*"},
	}
	permissions := []Permission{
		ACLRead, ACLWrite, AgentRead, AgentWrite, EventRead, EventWrite, IntentionRead, IntentionWrite, KeyRead, KeyList, KeyWrite, KeyringRead, KeyringWrite, MeshRead, MeshWrite,
		NodeRead, NodeWrite, OperatorRead, OperatorWrite, ServiceRead, ServiceWrite, SessionRead, SessionWrite, KeyWritePrefix, ServiceReadPrefix,
	}
	names := []string{"a", "b", "ab", "A", "a\"b", `a\b`, "a${b", "${b}", "$${", "%{a", "a\nb", "\u00e9", "a\x00b", "a\xffb", "*"}
	for seed := range uint64(tier.Rounds(500, 3000)) {
		r := rand.New(rand.NewPCG(seed, 2))
		u := &Uses{}
		u.At(noon)
		type question struct {
			s       tenancy.Scope
			p       Permission
			segment string
		}
		var asked []question
		for range 1 + r.IntN(6) {
			q := question{scopes[r.IntN(len(scopes))], permissions[r.IntN(len(permissions))], names[r.IntN(len(names))]}
			u.note(q.s, q.p, q.segment, true)
			asked = append(asked, q)
		}
		for _, of := range scopes {
			if of.Namespace == tenancy.Wildcard {
				continue
			}
			text := Suggest(of, u.Since(noon, noon), management, nil, Defaults{})
			rules, err := ParseRules(text)
			if err == nil {
				err = rules.Check(of)
			}
			if err != nil {
				t.Fatalf("seed %d: a policy in %v: %v:\n%s", seed, of, err, text)
			}
		}
		text := Suggest(tenancy.Default, u.Since(noon, noon), management, nil, Defaults{})
		rules, err := ParseRules(text)
		if err != nil {
			t.Fatalf("seed %d: %v:\n%s", seed, err, text)
		}
		a := Compile([]Grant{{Rules: rules, Scope: tenancy.Default}}, nil, Defaults{})
		for _, q := range asked {
			if !a.Allowed(q.s, q.p, q.segment) {
				t.Fatalf("seed %d: %v on %q in %v is denied by\n%s", seed, q.p, q.segment, q.s, text)
			}
		}
	}
}

// There are more uses than are recorded one by one.
func TestUses_CombinedNames(t *testing.T) {
	u := &Uses{}
	u.At(noon)
	permissions := []Permission{KeyRead, KeyWrite, NodeRead, ServiceRead, SessionRead, SessionWrite, IntentionWrite}
	long := strings.Repeat("x", 1<<20)
	for i := range maxNames {
		for _, p := range permissions {
			u.note(tenancy.Default, p, fmt.Sprint("web-", i), true)
		}
		u.note(tenancy.Default, EventRead, long+fmt.Sprint(i), true)
	}
	u.note(tenancy.Default, ACLRead, "", true)
	text := Suggest(tenancy.Default, u.Since(noon, noon), management, nil, Defaults{})
	rules, err := ParseRules(text)
	if err != nil {
		t.Fatal(err)
	}
	a := Compile([]Grant{{Rules: rules, Scope: tenancy.Default}}, nil, Defaults{})
	for _, p := range permissions {
		for i := range maxNames {
			if !a.Allowed(tenancy.Default, p, fmt.Sprint("web-", i)) {
				t.Fatalf("%v on web-%d is denied by\n%.5000s", p, i, text)
			}
		}
		if a.Allowed(tenancy.Default, p, "other") {
			t.Errorf("%v on other is allowed by\n%.5000s", p, text)
		}
	}
	if !a.Allowed(tenancy.Default, ACLRead, "") || !a.Allowed(tenancy.Default, EventRead, long) {
		t.Errorf("what came last is denied by\n%.5000s", text)
	}
	if len(text) > 1<<16 {
		t.Errorf("%d bytes are remembered", len(text))
	}
}

// A blocking query lasts longer than uses are kept.
func TestUses_OpenRequest(t *testing.T) {
	u := &Uses{}
	u.At(noon)
	request, end := u.Open()
	request.note(tenancy.Default, ServiceRead, "web", true)
	later := noon.Add(3 * time.Hour)
	if got := u.Since(later.Add(-time.Minute), later); len(got) != 1 || got[0].Segment != "web" || !got[0].Last.Equal(later) {
		t.Errorf("while it is open: %+v", got)
	}
	end()
	if now := time.Now(); len(u.Since(now.Add(-2*time.Minute), now)) != 1 || len(u.Since(now.Add(time.Hour), now.Add(time.Hour))) != 0 {
		t.Error("its end is not the time of its uses")
	}
	none, end := (*Uses)(nil).Open()
	if end(); none != nil {
		t.Error("a caller without uses has some")
	}
}
