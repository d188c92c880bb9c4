package pathrules

import (
	"slices"
	"strings"

	"github.com/lictor/lictor/internal/lib/plural"
	"github.com/lictor/lictor/internal/model/configentry"
	"github.com/lictor/lictor/internal/model/finding"
	"github.com/lictor/lictor/internal/model/tenancy"
)

// maxWork bounds the time for an entry, whose rules are compared in pairs. A unit is about one comparison of short strings.
const maxWork = 10_000_000

// rule is a permission of an intention, or a route of a gateway.
type rule struct {
	name        string
	paths       *paths
	methods     []string // empty for all
	conditional bool     // some requests with such a path and method are left to later rules
	deny        bool
	tokens      []configentry.JWTRequirement // all are required
}

func (r *rule) hasMethod(method string) bool {
	return len(r.methods) == 0 || slices.Contains(r.methods, method)
}

// spend counts work, and reports whether the search may continue.
func (c *checker) spend(work int) bool {
	c.work += work
	return c.work <= maxWork
}

// checkRules reports the allows whose JWT a wider allow after them does not need, in one finding. No guard helps there: a request
// without the token passes in any spelling.
func (c *checker) checkRules(call string, rules []rule) {
	var restrictions, allows []string
	for i := range rules {
		first := &rules[i]
		if first.deny || first.paths.all {
			continue
		}
		for j := i + 1; j < len(rules) && c.spend(1); j++ {
			later := &rules[j]
			if later.deny || !first.paths.mayOverlap(later.paths) || !c.needsLess(later, first) {
				continue
			}
			if c.isWider(later, first, rules[:j]) && c.work <= maxWork {
				restrictions = append(restrictions, first.name)
				if !slices.Contains(allows, later.name) {
					allows = append(allows, later.name)
				}
				break
			}
		}
	}
	if len(restrictions) > 0 {
		c.report(finding.PathRuleBypassable, finding.Values{"call": call, "restriction": listOf(restrictions), "allow": listOf(allows)})
	}
}

// needsLess reports whether a needs only a part of the tokens and claims of b. Unrelated ones, such as two roles, are separate grants.
func (c *checker) needsLess(a, b *rule) bool {
	return c.implies(b.tokens, a.tokens) && !c.implies(a.tokens, b.tokens)
}

func listOf(names []string) string { return plural.List(names, 5) }

// isWider reports whether allow matches other paths than restriction, and also gets a request of it despite the earlier rules.
func (c *checker) isWider(allow, restriction *rule, earlier []rule) bool {
	var shared []string
	hasOthers := false
	for _, path := range candidates(allow.paths, restriction.paths) {
		if !c.matches(allow.paths, path) {
			continue
		}
		if c.matches(restriction.paths, path) {
			shared = append(shared, path)
		} else {
			hasOthers = true
		}
	}
	if !hasOthers {
		return false
	}

	const unlisted = "" // stands for each method that neither rule names
	for _, method := range slices.Concat(restriction.methods, allow.methods, []string{unlisted}) {
		if !c.spend(len(restriction.methods)+len(allow.methods)) || !restriction.hasMethod(method) || !allow.hasMethod(method) {
			continue
		}
		if slices.ContainsFunc(shared, func(path string) bool { return !c.decided(earlier, method, path) }) {
			return true
		}
	}
	return false
}

// decided reports whether one of the rules matches every request with a method and a path.
func (c *checker) decided(rules []rule, method, path string) bool {
	return slices.ContainsFunc(rules, func(r rule) bool {
		return c.spend(1+len(r.methods)) && !r.conditional && r.hasMethod(method) && c.matches(r.paths, path)
	})
}

// implies reports whether a request that meets all requirements of given is certain to meet those of wanted.
func (c *checker) implies(given, wanted []configentry.JWTRequirement) bool {
	for _, w := range wanted {
		if !slices.ContainsFunc(given, func(g configentry.JWTRequirement) bool { return c.acceptsAll(w, g.Providers) }) {
			return false
		}
	}
	return true
}

func (c *checker) acceptsAll(wanted configentry.JWTRequirement, tokens []configentry.RequiredJWT) bool {
	for _, token := range tokens {
		if !slices.ContainsFunc(wanted.Providers, func(w configentry.RequiredJWT) bool { return c.accepts(w, token) }) {
			return false
		}
	}
	return true
}

func (c *checker) accepts(wanted, token configentry.RequiredJWT) bool {
	sameProvider := wanted.Name == tenancy.Wildcard || strings.EqualFold(wanted.Name, token.Name)
	if !c.spend(1+len(wanted.VerifyClaims)*len(token.VerifyClaims)) || !sameProvider {
		return false
	}
	for _, claim := range wanted.VerifyClaims {
		same := func(other configentry.JWTClaim) bool {
			return other.Value == claim.Value && slices.Equal(other.Path, claim.Path)
		}
		if !slices.ContainsFunc(token.VerifyClaims, same) {
			return false
		}
	}
	return true
}
