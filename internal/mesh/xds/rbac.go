package xds

import (
	"fmt"
	"slices"
	"strings"

	rbac "github.com/envoyproxy/go-control-plane/envoy/config/rbac/v3"
	route "github.com/envoyproxy/go-control-plane/envoy/config/route/v3"
	matcher "github.com/envoyproxy/go-control-plane/envoy/type/matcher/v3"

	"github.com/lictor/lictor/internal/mesh/intention"
	"github.com/lictor/lictor/internal/mesh/pathrules"
	"github.com/lictor/lictor/internal/model/configentry"
	"github.com/lictor/lictor/internal/model/envoyconfig"
	"github.com/lictor/lictor/internal/model/tenancy"
)

// Names of policies.
const (
	policyLayer4 = "consul-intentions-layer4"
	policyLayer7 = "consul-intentions-layer7-%d"
)

// rules returns the RBAC rules for requests from the intentions of the local service. The rules list the exceptions to
// the default: denied sources if the default is allow, otherwise allowed sources.
func (b *Part) rules() *rbac.RBAC {
	out := &rbac.RBAC{Action: rbac.RBAC_ALLOW}
	exception := configentry.Allow // the listed action
	if b.DefaultAllow {
		out.Action, exception = rbac.RBAC_DENY, configentry.Deny
	}
	policies := map[string]*rbac.Policy{}
	var layer4 []*rbac.Principal
	add := func(all []intention.Intention, identify func(configentry.Service) *rbac.Principal) {
		for _, a := range effectiveIntentions(pathrules.Guarded(all, b.DefaultAllow)) {
			source := principal(identify, a)
			if len(a.Permissions) > 0 {
				if permissions := b.permissions(a.Intention, exception); len(permissions) > 0 {
					policies[fmt.Sprintf(policyLayer7, len(policies))] = &rbac.Policy{
						Permissions: permissions, Principals: []*rbac.Principal{source},
					}
				}
			} else if a.Action == exception {
				layer4 = append(layer4, source)
			}
		}
	}
	add(b.Intentions, func(s configentry.Service) *rbac.Principal { return authenticated(b.TrustDomain, s) })
	for i := range b.Importers {
		p := &b.Importers[i]
		add(peerIntentions(b.Intentions, p), func(s configentry.Service) *rbac.Principal {
			return b.forwarded(strings.Trim(principalPattern(p.TrustDomain, s), "^$"))
		})
	}
	if b.DefaultAllow && b.expectsPeers() {
		layer4 = append(layer4, b.unknownForwarded())
	}
	if len(layer4) > 0 {
		policies[policyLayer4] = &rbac.Policy{Permissions: []*rbac.Permission{AnyPermission()}, Principals: layer4}
	}
	if len(policies) > 0 {
		out.Policies = policies
	}
	return out
}

// effectiveIntention is an intention with the sources excluded by intentions of higher precedence.
type effectiveIntention struct {
	*intention.Intention
	source configentry.Service
	except []configentry.Service
}

// effectiveIntentions returns the intentions that can match a caller, in order of precedence.
func effectiveIntentions(all []intention.Intention) []effectiveIntention {
	sorted := intention.Sorted(slices.Clone(all))
	var out []effectiveIntention
	for n := range sorted {
		i := &sorted[n]
		a := effectiveIntention{Intention: i, source: i.Source()}
		if a.source.Peer != "" {
			continue // see peerIntentions
		}
		shadowed := slices.ContainsFunc(out, func(before effectiveIntention) bool { return covers(before.source, a.source) })
		if shadowed {
			continue
		}
		for _, before := range out {
			if covers(a.source, before.source) {
				a.except = append(a.except, before.source)
			}
		}
		out = append(out, a)
	}
	return out
}

// covers reports whether a includes all services of b. Two sources with wildcards either include one another or are
// disjoint.
func covers(a, b configentry.Service) bool {
	if b.Namespace == tenancy.Wildcard && a.Namespace != tenancy.Wildcard || b.Name == tenancy.Wildcard && a.Name != tenancy.Wildcard {
		return false
	}
	return a.Covers(b)
}

// principal matches the callers of an intention.
func principal(identify func(configentry.Service) *rbac.Principal, a effectiveIntention) *rbac.Principal {
	own := identify(a.source)
	if len(a.except) == 0 {
		return own
	}
	all := []*rbac.Principal{own}
	for _, other := range a.except {
		all = append(all, &rbac.Principal{Identifier: &rbac.Principal_NotId{NotId: identify(other)}})
	}
	return &rbac.Principal{Identifier: &rbac.Principal_AndIds{AndIds: &rbac.Principal_Set{Ids: all}}}
}

func authenticated(trustDomain string, source configentry.Service) *rbac.Principal {
	name := RegexMatcher(principalPattern(trustDomain, source))
	return &rbac.Principal{Identifier: &rbac.Principal_Authenticated_{Authenticated: &rbac.Principal_Authenticated{PrincipalName: name}}}
}

func regex(pattern string) *matcher.RegexMatcher { return &matcher.RegexMatcher{Regex: pattern} }

// userRegex returns the matcher for a validated pattern from a config entry.
func userRegex(pattern string) *matcher.RegexMatcher {
	known, _ := envoyconfig.RE2Pattern(pattern)
	return regex(known)
}

// permissions returns rules for the requests that an intention's permissions allow or deny, depending on action. The
// first matching permission applies, so each rule excludes the earlier ones.
func (b *Part) permissions(of *intention.Intention, action configentry.Action) []*rbac.Permission {
	var out, before []*rbac.Permission
	for i := range of.Permissions {
		p := &of.Permissions[i]
		match := AnyPermission()
		switch {
		case p.HTTP == nil:
		case p.HTTP.Check() == nil:
			match = httpPermission(p.HTTP)
		case p.Action == configentry.Allow:
			continue // invalid permissions of older releases allow nothing
		}
		if tokens := of.Tokens(p); len(tokens) > 0 {
			all := []*rbac.Permission{match}
			for _, t := range tokens {
				all = append(all, b.jwtPermission(&t))
			}
			match = andRules(all)
		}
		if p.Action == action {
			out = append(out, andRules(append([]*rbac.Permission{match}, before...)))
		}
		// A denial need not exclude earlier ones, and Envoy would compile the patterns of pathrules.Guarded again for each.
		if p.Action != configentry.Deny || action != configentry.Deny {
			before = append(before, notRule(match))
		}
	}
	return out
}

// httpPermission matches requests with all attributes of p.
func httpPermission(p *configentry.HTTPPermission) *rbac.Permission {
	var all []*rbac.Permission
	if path := pathOf(p); path != nil {
		all = append(all, &rbac.Permission{Rule: &rbac.Permission_UrlPath{UrlPath: &matcher.PathMatcher{
			Rule: &matcher.PathMatcher_Path{Path: path},
		}}})
	}
	for i := range p.Header {
		all = append(all, headerPermission(&p.Header[i]))
	}
	if len(p.Methods) > 0 {
		all = append(all, methodPermission(p.Methods))
	}
	if len(all) == 0 {
		return AnyPermission()
	}
	return andRules(all)
}

func pathOf(p *configentry.HTTPPermission) *matcher.StringMatcher {
	switch {
	case p.PathExact != "":
		return &matcher.StringMatcher{MatchPattern: &matcher.StringMatcher_Exact{Exact: p.PathExact}}
	case p.PathPrefix != "":
		return &matcher.StringMatcher{MatchPattern: &matcher.StringMatcher_Prefix{Prefix: p.PathPrefix}}
	case p.PathRegex != "":
		return &matcher.StringMatcher{MatchPattern: &matcher.StringMatcher_SafeRegex{SafeRegex: userRegex(p.PathRegex)}}
	}
	return nil
}

// headerPermission matches a request header. With Invert, requests without the header match too, unlike with Envoy's
// invert_match.
func headerPermission(h *configentry.HeaderPermission) *rbac.Permission {
	m := &route.HeaderMatcher{Name: h.Name}
	text := &matcher.StringMatcher{IgnoreCase: h.IgnoreCase}
	switch {
	case h.Exact != "":
		text.MatchPattern = &matcher.StringMatcher_Exact{Exact: h.Exact}
	case h.Prefix != "":
		text.MatchPattern = &matcher.StringMatcher_Prefix{Prefix: h.Prefix}
	case h.Suffix != "":
		text.MatchPattern = &matcher.StringMatcher_Suffix{Suffix: h.Suffix}
	case h.Contains != "":
		text.MatchPattern = &matcher.StringMatcher_Contains{Contains: h.Contains}
	case h.Regex != "":
		pattern := h.Regex
		if h.IgnoreCase { // StringMatcher ignores the field for patterns
			pattern = "(?i:" + pattern + ")"
		}
		text.IgnoreCase = false
		text.MatchPattern = &matcher.StringMatcher_SafeRegex{SafeRegex: userRegex(pattern)}
	}
	m.HeaderMatchSpecifier = &route.HeaderMatcher_StringMatch{StringMatch: text}
	if text.MatchPattern == nil {
		m.HeaderMatchSpecifier = &route.HeaderMatcher_PresentMatch{PresentMatch: true}
	}
	p := headerRule(m)
	if h.Invert {
		return notRule(p)
	}
	return p
}

func methodPermission(names []string) *rbac.Permission {
	var any []*rbac.Permission
	for _, name := range names {
		any = append(any, headerRule(&route.HeaderMatcher{Name: ":method", HeaderMatchSpecifier: &route.HeaderMatcher_StringMatch{
			StringMatch: &matcher.StringMatcher{MatchPattern: &matcher.StringMatcher_Exact{Exact: name}},
		}}))
	}
	return orRules(any)
}

func headerRule(m *route.HeaderMatcher) *rbac.Permission {
	return &rbac.Permission{Rule: &rbac.Permission_Header{Header: m}}
}

// AnyPermission returns the RBAC permission that matches all requests.
func AnyPermission() *rbac.Permission { return &rbac.Permission{Rule: &rbac.Permission_Any{Any: true}} }

func notRule(p *rbac.Permission) *rbac.Permission {
	return &rbac.Permission{Rule: &rbac.Permission_NotRule{NotRule: p}}
}

func orRules(any []*rbac.Permission) *rbac.Permission {
	if len(any) == 1 {
		return any[0]
	}
	return &rbac.Permission{Rule: &rbac.Permission_OrRules{OrRules: &rbac.Permission_Set{Rules: any}}}
}

func andRules(all []*rbac.Permission) *rbac.Permission {
	if len(all) == 1 {
		return all[0]
	}
	return &rbac.Permission{Rule: &rbac.Permission_AndRules{AndRules: &rbac.Permission_Set{Rules: all}}}
}
