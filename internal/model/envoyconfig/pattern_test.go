package envoyconfig

import (
	"encoding/json"
	"fmt"
	"regexp"
	"strings"
	"testing"

	"github.com/lictor/lictor/internal/lib/errs"
	"github.com/lictor/lictor/test/support/realenvoy"
	"github.com/lictor/lictor/test/support/tier"
)

// patterns are valid in Go; the value is true for patterns accepted for proxies.
var patterns = map[string]bool{
	`/items/[0-9]+`: true, `\p{Letter}+`: true, `\p{Lu}\P{greek}`: true, `(?<id>\d+)/(?P<rest>.*)`: true, `(?i)/a|/b$`: true,
	`\Q/a.b\E`: true, `^/x(?s:.)*\z`: true, `[^/]{1000}`: true, `(?U)a+?\b`: true, `\x{10FFFF}|[[:^alpha:]]`: true,
	`\pL{1000}`: false, `(.{100}){10}x{1000}`: true, `([^a]{500}[^b]{500}){1}\pL{40}`: false, `.{1000}.{1000}.{1000}.{1000}`: true,
	strings.Repeat(`[^/]`, 5000): false,
	`\x{100}|\p{Zs}a`:            true, `[^\x00-\x{10FFFF}]`: true, `\x{200b}+(?i:\x{a0}é)`: true, `[\x{e000}-\x{f8ff}]`: true,
}

func TestPattern_Limit(t *testing.T) {
	for text, want := range patterns {
		if _, err := RE2Pattern(text); (err == nil) != want || err != nil && errs.KindOf(err) != errs.Invalid {
			t.Errorf("%.40q: %v", text, err)
		}
	}
}

func TestPattern_SameMatches(t *testing.T) {
	texts := []string{"", "/", "a", "A", "k", "b", "ab", "AB", "a-", "0", "/x", "\n", "aa", "aaa"}
	for _, text := range []string{
		`(?i)[ab]+`, `[ab]+`, `(?i:a)[b]`, `(?i:[k])`, `[^/]*`, `(?i)[^a]`, `\p{Letter}+`, `\PL`, `(?i:a[^b]?)|[\-/0].`, `[^\x00-\x{10FFFF}]`, `(?i:x|[a])(?-i:[b])`, `a[a]{1,2}`,
	} {
		known, err := RE2Pattern(text)
		if err != nil {
			t.Fatal(err)
		}
		before, after := regexp.MustCompile("^(?:"+text+")$"), regexp.MustCompile("^(?:"+known+")$")
		for _, s := range texts {
			if before.MatchString(s) != after.MatchString(s) {
				t.Errorf("%s has become %s, which differs about %q", text, known, s)
			}
		}
	}
}

func TestEnvoy_AcceptsPatterns(t *testing.T) {
	tier.In(t, "ci:envoy")
	var routes []any
	for text := range patterns {
		known, err := RE2Pattern(text)
		if err != nil {
			continue
		}
		routes = append(routes, map[string]any{
			"match":           map[string]any{"safe_regex": map[string]any{"regex": known}},
			"direct_response": map[string]any{"status": 200},
		})
	}
	all, err := json.Marshal(routes)
	if err != nil {
		t.Fatal(err)
	}
	if complaint := realenvoy.Validate(t, fmt.Appendf(nil, `{
		"layered_runtime": {"layers": [{"name": "base", "static_layer": {"re2.max_program_size.error_level": 1048576}}]},
		"static_resources": {"listeners": [{
		"address": {"socket_address": {"address": "127.0.0.1", "port_value": 0}},
		"filter_chains": [{"filters": [{"name": "http", "typed_config": {
			"@type": "type.googleapis.com/envoy.extensions.filters.network.http_connection_manager.v3.HttpConnectionManager",
			"stat_prefix": "x", "route_config": {"virtual_hosts": [{"name": "x", "domains": ["*"], "routes": %s}]},
			"http_filters": [{"name": "router", "typed_config": {"@type": "type.googleapis.com/envoy.extensions.filters.http.router.v3.Router"}}]
		}}]}]}]}}`, all)); complaint != "" {
		t.Error(complaint)
	}
}
