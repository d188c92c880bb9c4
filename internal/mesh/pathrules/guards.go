package pathrules

import (
	"slices"

	"github.com/lictor/lictor/internal/mesh/gateway"
	"github.com/lictor/lictor/internal/mesh/intention"
	"github.com/lictor/lictor/internal/model/configentry"
)

// Guarded returns the results of intention.Enforced with further denials. Where an allow with a JWT precedes a wider allow that needs less,
// its requests without the token are denied first, as in Consul. Where a denial of some paths precedes an allow, or a default that allows,
// which can match other spellings of these paths, the spellings are denied first. Other intentions stay as they are.
func Guarded(enforced []intention.Intention, defaultAllow bool) []intention.Intention {
	out := slices.Clone(enforced)
	for n := range out {
		i := &out[n]
		if slices.ContainsFunc(i.Permissions, func(p configentry.Permission) bool { return p.JWT != nil && p.JWT != i.JWT }) {
			i.Permissions = withRequiredTokens(i)
		}
		if slices.ContainsFunc(i.Permissions, func(p configentry.Permission) bool { return p.Action == configentry.Deny }) {
			i.Permissions = guardedPermissions(i, defaultAllow)
		}
	}
	return out
}

// withRequiredTokens returns the permissions of i, with a denial of the requests of each allow with a JWT before its wider allow.
func withRequiredTokens(i *intention.Intention) (out []configentry.Permission) {
	c := &checker{}
	rules := c.permissionRules(i)
	denials := map[int][]configentry.Permission{}
	for n, p := range i.Permissions {
		out = append(append(out, denials[n]...), p)
		isRestriction := p.Action == configentry.Allow && p.JWT != nil && p.HTTP != nil
		if !isRestriction || p.HTTP.Check() != nil { // proxies take an invalid denial for one of all requests
			continue
		}
		if wider := c.widerAllow(rules, n); wider >= 0 {
			denials[wider] = append(denials[wider], configentry.Permission{Action: configentry.Deny, HTTP: p.HTTP})
		}
	}
	return out
}

func guardedPermissions(i *intention.Intention, defaultAllow bool) (out []configentry.Permission) {
	var unguarded []int // the denials so far that no allow has followed
	rules := new(checker).permissionRules(i)
	guard := func(allowed *paths) {
		unguarded = slices.DeleteFunc(unguarded, func(n int) bool {
			if !rules[n].paths.mayOverlap(allowed) {
				return false
			}
			denial, match := i.Permissions[n], *i.Permissions[n].HTTP
			match.PathRegex = configentry.PathSpellings(match.PathExact, match.PathPrefix, match.PathRegex)
			match.PathExact, match.PathPrefix = "", ""
			denial.HTTP = &match
			out = append(out, denial)
			return true
		})
	}

	for n, p := range i.Permissions {
		switch r := &rules[n]; {
		case !r.deny:
			guard(r.paths)
		case r.paths.all && !r.conditional && len(r.methods) == 0: // no request gets further
			return append(out, i.Permissions[n:]...)
		case !r.paths.all && p.HTTP.Check() == nil: // proxies take an invalid denial for one of all requests
			unguarded = append(unguarded, n)
		}
		out = append(out, p)
	}
	if defaultAllow {
		guard(allPaths)
	}
	return out
}

// RouteGuards returns the requests that a gateway rejects before each of the routes of a host, by its index: the other spellings of a
// route with a JWT, before the first route that can send them to one of its services without that JWT.
func RouteGuards(routes []gateway.Route) map[int][]*configentry.RouteMatch {
	if !slices.ContainsFunc(routes, func(r gateway.Route) bool { return r.JWT != nil }) {
		return nil
	}
	c := &checker{}
	rules := make([]rule, len(routes))
	for i, route := range routes {
		rules[i].paths = c.newPaths(route.Match.HTTP.PathExact, route.Match.HTTP.PathPrefix, route.Match.HTTP.PathRegex)
		if route.JWT != nil {
			rules[i].tokens = []configentry.JWTRequirement{*route.JWT}
		}
	}

	guards := map[int][]*configentry.RouteMatch{}
	for i, first := range rules {
		if first.tokens == nil || first.paths.all {
			continue
		}
		for j := i + 1; j < len(rules); j++ {
			if !first.paths.mayOverlap(rules[j].paths) || !shareService(&routes[i], &routes[j]) || c.implies(rules[j].tokens, first.tokens) {
				continue
			}
			match := *routes[i].Match.HTTP
			match.PathRegex = configentry.PathSpellings(match.PathExact, match.PathPrefix, match.PathRegex)
			match.PathExact, match.PathPrefix = "", ""
			if match.PathRegex != "" {
				guards[j] = append(guards[j], &configentry.RouteMatch{HTTP: &match})
			}
			break
		}
	}
	return guards
}

func shareService(a, b *gateway.Route) bool {
	return slices.ContainsFunc(a.Services, func(s gateway.WeightedService) bool {
		return slices.ContainsFunc(b.Services, func(other gateway.WeightedService) bool { return other.Service == s.Service })
	})
}
