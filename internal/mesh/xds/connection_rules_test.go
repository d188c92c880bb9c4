package xds

import (
	"maps"
	"math/rand/v2"
	"regexp"
	"slices"
	"strings"
	"testing"

	rbac "github.com/envoyproxy/go-control-plane/envoy/config/rbac/v3"
	expr "google.golang.org/genproto/googleapis/api/expr/v1alpha1"

	"github.com/lictor/lictor/internal/mesh/intention"
	"github.com/lictor/lictor/internal/mesh/proxycfg"
	"github.com/lictor/lictor/internal/model/configentry"
	"github.com/lictor/lictor/internal/model/envoyconfig"
	"github.com/lictor/lictor/test/support/tier"
)

// evaluate returns the value of an expression in connectionRules, as computed by Envoy.
func evaluate(x *expr.Expr, uri string, rules map[string]any) any {
	if text := x.GetConstExpr(); text != nil {
		return text.GetStringValue()
	}
	c := x.GetCallExpr()
	if c == nil {
		if x.GetSelectExpr().GetField() == "uri_san_peer_certificate" {
			return uri
		}
		panic("an expression that is not made here")
	}
	arg := func(i int) any { return evaluate(c.Args[i], uri, rules) }
	switch c.Function {
	case "_[_]":
		return rules[c.Args[1].GetConstExpr().GetStringValue()]
	case "_||_":
		return arg(0).(bool) || arg(1).(bool)
	case "_&&_":
		return arg(0).(bool) && arg(1).(bool)
	case "_==_":
		return arg(0) == arg(1)
	case "!_":
		return !arg(0).(bool)
	case "@in":
		_, found := arg(1).(map[string]any)[arg(0).(string)]
		return found
	case "re.extract": // RE2 refers to groups by \1, and has \\ for a backslash
		template := strings.NewReplacer(`\\`, `\`, `\1`, `${1}`, `\2`, `${2}`, `\3`, `${3}`).Replace(arg(2).(string))
		return regexp.MustCompile(arg(1).(string)).ReplaceAllString(arg(0).(string), template)
	case "re.capture":
		return regexp.MustCompile(arg(1).(string)).FindStringSubmatch(arg(0).(string))[1]
	}
	panic("a function that is not used here: " + c.Function)
}

func TestConnectionRules_RandomIntentions(t *testing.T) {
	tier.In(t, "unit", "release:seeds")
	random := rand.New(rand.NewPCG(5, 6))
	for range tier.Rounds(250, 1000) {
		all := randomIntentions(random, func() []configentry.Permission { return []configentry.Permission{{Action: configentry.Allow}} })
		for _, defaultAllow := range []bool{true, false} {
			b := &Part{Snapshot: shop(intended(all...), func(s *proxycfg.Snapshot) { s.DefaultAllow = defaultAllow })}
			rules := b.ruleMetadata().FilterMetadata[metadataKey].AsMap()
			caller, uri := randomCaller(random)
			uri = strings.Replace(uri, "/dc2/", "/dc1/", 1)
			r := request{uri: uri}
			want := intention.Evaluate(caller, ourselves, all, defaultAllow).Allowed
			for _, complete := range []bool{true, false} {
				admit := b.connectionRules(complete)
				matches := false
				for _, p := range admit.Policies {
					matches = matches || slices.ContainsFunc(p.Principals, func(who *rbac.Principal) bool { return r.is(who) }) && evaluate(p.Condition, uri, rules).(bool)
				}
				if got := matches == (admit.Action == rbac.RBAC_ALLOW); got != want {
					t.Fatalf("default allow %v: %s may go on: %v, and is allowed: %v\nintentions %+v\nrules %v", defaultAllow, uri, got, want, all, rules)
				}
			}
		}
	}
}

func TestRuleList_RuleInAName(t *testing.T) {
	s := shop(intended(from("a=0;/default/web=1;", configentry.Deny, 9), from("api", configentry.Deny, 9)), func(*proxycfg.Snapshot) {})
	if got := callerRulesOf(s).ruleList(); strings.Contains(got, "web") || !strings.Contains(got, ";/default/api=0;") {
		t.Errorf("the rules are %s", got)
	}
}

// Lists of any length and with common prefixes result in correct patterns within Envoy's limits.
func TestCallerPatterns_LongLists(t *testing.T) {
	tier.In(t, "ci:long")
	random := rand.New(rand.NewPCG(7, 8))
	for _, c := range []struct {
		names, length int
		begin         string
	}{{4000, 4, "service-"}, {60, 24, ""}, {300, 36, ""}, {70, 255, ""}} {
		for _, action := range []configentry.Action{configentry.Allow, configentry.Deny} {
			var all []intention.Intention
			named := map[string]bool{}
			for range c.names {
				name := []byte(c.begin)
				for range c.length {
					name = append(name, nameCharacters[random.IntN(len(nameCharacters))])
				}
				named[string(name)] = true
			}
			for _, name := range slices.Sorted(maps.Keys(named)) {
				all = append(all, from(name, action, 9))
			}
			s := shop(intended(all...), func(s *proxycfg.Snapshot) { s.DefaultAllow = action == configentry.Deny })
			var compiled []*regexp.Regexp
			for _, p := range callerRulesOf(s).patterns(trustDomain) {
				if _, err := envoyconfig.RE2Pattern(p); err != nil || strings.Contains(p, `\x{`) { // Envoy compares bytes
					t.Fatalf("%d names of %d letters, %s: %v: %.200s", c.names, c.length, action, err, p)
				}
				compiled = append(compiled, regexp.MustCompile(p))
			}
			some := all[0].SourceName
			for _, name := range []string{some, strings.ToUpper(some), some[:len(some)-1], some + "0", "s", "web", "service-"} {
				uri := "spiffe://" + trustDomain + "/ns/default/dc/dc1/svc/" + name
				want := named[strings.ToLower(name)] == (action == configentry.Allow)
				if got := slices.ContainsFunc(compiled, func(p *regexp.Regexp) bool { return p.MatchString(uri) }); got != want {
					t.Errorf("%d names of %d letters, %s: %s may connect: %v", c.names, c.length, action, name, got)
				}
			}
		}
	}
}
