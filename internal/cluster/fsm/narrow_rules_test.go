package fsm

import (
	"testing"

	"github.com/lictor/lictor/internal/model/acl"
)

func TestNarrowRules_FormatVersion(t *testing.T) {
	for rules, gated := range map[string]bool{
		acl.BuiltinPolicies()[0].Rules: false, `key "routing" { policy = "read" }`: false,
		acl.ViewerRules(): true, `{"Routing": "deny"}`: true, `namespace "a" { revocation = "write" }`: true,
		`controller_prefix "" { policy = "write" }`: true,
	} {
		p := acl.Policy{Rules: rules}
		command, row := minVersion(PolicySet{Policy: p}), rowVersion(&p)
		if (command == VersionRoles) != gated || (row == VersionRoles) != gated {
			t.Errorf("%s needs the formats %d and %d, want gated = %t", rules, command, row, gated)
		}
	}
	if got := tokensVersion(acl.Token{ProvenTask: "a"}, acl.Token{Principal: "b"}, acl.Token{Name: "c"}); got != VersionRoles {
		t.Errorf("a token with a principal needs the format %d, want %d", got, VersionRoles)
	}
}
