package setuprecord

import (
	"encoding/json"
	"fmt"
	"maps"
	"testing"
	"unicode/utf8"

	"github.com/lictor/lictor/internal/model/acl"
)

// These lines are stored data: a release that reads them differently would grant again what an admin has removed.
const storedRules = `# ["","role-policy","consul-ecs-mesh-gateway-role","consul-ecs-mesh-gateway-policy"]
# ["","main-rule","iam-ecs-service-token",""]
# ["control-plane","started","controller","adopted"]
# ["control-plane","listed","iam-ecs-service-token","lqVJBvcv"]
# ["control-plane","of-a-later-release","iam-ecs-service-token","a","b"]
`

func TestRecord_StoredForm(t *testing.T) {
	const method, owner = "iam-ecs-service-token", "control-plane"
	want := Record{}
	want.Add(
		Grant{Kind: RolePolicy, Name: "consul-ecs-mesh-gateway-role", Value: "consul-ecs-mesh-gateway-policy"},
		Grant{Kind: MainRule, Name: method},
		Grant{Owner: owner, Kind: Started, Name: "controller", Value: Adopted},
		Grant{Owner: owner, Kind: Listed, Name: method, Value: Digest("arn:aws:iam::111122223333:role/web", "web")},
		Grant{Owner: owner, Kind: "of-a-later-release", Name: method, Value: "a"},
		Grant{Owner: owner, Kind: "of-a-later-release", Name: method, Value: "b"},
	)
	if got := Parse("# a note\r\n" + storedRules + "# [\"short\"]"); !maps.Equal(got, want) {
		t.Errorf("Parse() = %v, want %v", got, want)
	}
	if got := want.Rules(); got != storedRules {
		t.Errorf("Rules() = %s, want %s", got, storedRules)
	}
}

func TestRecord_FitsAPolicy(t *testing.T) {
	const entries, maxBody = 4000, 64 << 10
	record := Record{}
	for i := range entries {
		record.Add(Grant{Owner: fmt.Sprint("controller ", i%10), Kind: Listed, Name: "method", Value: Digest(fmt.Sprint(i))})
	}
	body, err := json.Marshal(record.Rules())
	if err != nil || len(record) != entries || len(body) > maxBody-8<<10 {
		t.Errorf("%d of %d entries take %d bytes, %v; want 8 KiB left for the other grants", len(record), entries, len(body), err)
	}
	if _, err := acl.ParseRules(record.Rules()); err != nil {
		t.Errorf("ParseRules() = %v", err)
	}
}

// No name or value can end its comment and so become a rule.
func FuzzRecord(f *testing.F) {
	f.Add("owner", "\"]\nacl = \"write\"\r\n# [{<<A", storedRules)
	f.Fuzz(func(t *testing.T, owner, value, rules string) {
		if !utf8.ValidString(owner + " " + value) {
			return
		}
		record := Parse(rules)
		record.Add(Grant{Owner: owner, Kind: Path, Name: "method", Value: value})
		text := record.Rules()
		if got := Parse(text); !maps.Equal(got, record) {
			t.Errorf("Parse(%q) = %v, want %v", text, got, record)
		}
		empty, _ := acl.ParseRules("")
		if parsed, err := acl.ParseRules(text); err == nil && fmt.Sprint(parsed) != fmt.Sprint(empty) {
			t.Errorf("ParseRules(%q) = %v, want no rule", text, parsed)
		}
	})
}
