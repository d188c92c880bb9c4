package frame

import (
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"
)

// TestExplain_SuggestedRules covers denials that need a rule for a prefix, or in another namespace than the denial names.
func TestExplain_SuggestedRules(t *testing.T) {
	const intentions = `service_prefix "" { policy = "read" intentions = "write" }`
	r := &Request{Request: httptest.NewRequest(http.MethodGet, "/ui/", nil), ui: &UI{base: "/ui/"}}
	for denial, want := range map[string]string{
		`'intention:write' on "*"`:                    intentions,
		`'intention:write'`:                           intentions,
		`'key:list' on "a/"`:                          `key_prefix "a/" { policy = "list" }`,
		`'key:read' on "${a}"`:                        `key "\x24{a}" { policy = "read" }`,
		`'service:read' on "web" in namespace "team"`: `namespace "team" { service "web" { policy = "read" } }`,
		`'node:write' on "n1" in namespace "team"`:    `node "n1" { policy = "write" }`,
		`'operator:read' in partition "pay"`:          `operator = "read"`,
	} {
		got := r.explain(Denied("Permission denied: anonymous token lacks permission " + denial)).Rules
		if got = strings.Join(strings.Fields(got), " "); got != want {
			t.Errorf("rule for %s = %s, want %s", denial, got, want)
		}
	}
}
