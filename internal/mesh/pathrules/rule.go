package pathrules

import (
	"cmp"
	"slices"
	"strings"

	"github.com/lictor/lictor/internal/mesh/intention"
	"github.com/lictor/lictor/internal/model/configentry"
	"github.com/lictor/lictor/internal/model/tenancy"
)

// maxWork bounds the time for an intention, whose rules are compared in pairs. A unit is about one comparison of short strings.
const maxWork = 10_000_000

type checker struct {
	work int // see maxWork
}

// rule is a permission of an intention, or a route of a gateway.
type rule struct {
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

// permissionRules returns a rule for each permission of a result of intention.Enforced.
func (c *checker) permissionRules(i *intention.Intention) (rules []rule) {
	for _, p := range i.Permissions {
		match := cmp.Or(p.HTTP, &configentry.HTTPPermission{})
		deny := p.Action == configentry.Deny
		ownJWT := p.JWT != nil && (deny || p.JWT != i.JWT)
		rules = append(rules, rule{
			paths: c.newPaths(match.PathExact, match.PathPrefix, match.PathRegex), methods: match.Methods,
			deny: deny, tokens: i.Tokens(&p), conditional: len(match.Header) > 0 || ownJWT,
		})
	}
	return rules
}

// widerAllow returns the index of the first allow that makes a JWT of the allow rules[n] unnecessary, or -1. Beyond maxWork, it takes any
// allow that might overlap for one, so that a long list denies too much rather than too little.
func (c *checker) widerAllow(rules []rule, n int) int {
	first := &rules[n]
	for j := n + 1; j < len(rules); j++ {
		later := &rules[j]
		if later.deny || !first.paths.mayOverlap(later.paths) {
			continue
		}
		if c.needsLess(later, first) && c.isWider(later, first, rules[:j]) || !c.spend(1) {
			return j
		}
	}
	return -1
}

// needsLess reports whether a needs only a part of the tokens and claims of b. Unrelated ones, such as two roles, are separate grants.
func (c *checker) needsLess(a, b *rule) bool {
	return c.implies(b.tokens, a.tokens) && !c.implies(a.tokens, b.tokens)
}

// isWider reports whether allow matches other paths than restriction, or the same paths with other methods, and also gets a request of
// it despite the earlier rules. An allow within the restriction is an exception from it.
func (c *checker) isWider(allow, restriction *rule, earlier []rule) bool {
	var shared []string
	lacksMethod := func(method string) bool { return !restriction.hasMethod(method) }
	hasOtherMethods := len(allow.methods) == 0 && len(restriction.methods) > 0 || slices.ContainsFunc(allow.methods, lacksMethod)
	hasOthers := hasOtherMethods && allow.paths.source == restriction.paths.source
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
