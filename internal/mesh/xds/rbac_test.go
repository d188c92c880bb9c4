package xds

import (
	"math/rand/v2"
	"regexp"
	"slices"
	"strings"
	"sync"
	"testing"

	rbac "github.com/envoyproxy/go-control-plane/envoy/config/rbac/v3"
	matcher "github.com/envoyproxy/go-control-plane/envoy/type/matcher/v3"

	"github.com/lictor/lictor/internal/mesh/intention"
	"github.com/lictor/lictor/internal/mesh/pathrules"
	"github.com/lictor/lictor/internal/mesh/proxycfg"
	"github.com/lictor/lictor/internal/model/ca"
	"github.com/lictor/lictor/internal/model/configentry"
	"github.com/lictor/lictor/internal/model/tenancy"
	"github.com/lictor/lictor/test/support/tier"
)

// request is the input of RBAC rules; an empty path means a connection.
type request struct {
	uri, method, path string
	headers           map[string]string
	tokens            map[string]map[string]any // claims of valid tokens by provider
}

// rules returns the rules for requests to the local service.
func rules(s *proxycfg.Snapshot) *rbac.RBAC { return (&Part{Snapshot: s}).rules() }

// allows evaluates rules as specified by envoy.config.rbac.v3: the action applies if a policy matches, otherwise the
// opposite.
func allows(rules *rbac.RBAC, r request) bool {
	matched := false
	for _, p := range rules.Policies {
		matched = matched || slices.ContainsFunc(p.Principals, r.is) && slices.ContainsFunc(p.Permissions, r.does)
	}
	return matched == (rules.Action == rbac.RBAC_ALLOW)
}

func (r request) is(p *rbac.Principal) bool {
	switch id := p.Identifier.(type) {
	case *rbac.Principal_AndIds:
		return !slices.ContainsFunc(id.AndIds.Ids, func(p *rbac.Principal) bool { return !r.is(p) })
	case *rbac.Principal_NotId:
		return !r.is(id.NotId)
	case *rbac.Principal_Authenticated_:
		return matches(id.Authenticated.PrincipalName, r.uri)
	case *rbac.Principal_Header:
		value, present := r.headers[id.Header.Name]
		return present && matches(id.Header.GetStringMatch(), value)
	}
	panic("a principal that is not made here")
}

func (r request) does(p *rbac.Permission) bool {
	switch rule := p.Rule.(type) {
	case *rbac.Permission_Any:
		return true
	case *rbac.Permission_AndRules:
		return !slices.ContainsFunc(rule.AndRules.Rules, func(p *rbac.Permission) bool { return !r.does(p) })
	case *rbac.Permission_OrRules:
		return slices.ContainsFunc(rule.OrRules.Rules, r.does)
	case *rbac.Permission_NotRule:
		return !r.does(rule.NotRule)
	case *rbac.Permission_UrlPath:
		path, _, _ := strings.Cut(r.path, "?")
		return matches(rule.UrlPath.GetPath(), path)
	case *rbac.Permission_Header:
		value, present := r.headers[rule.Header.Name]
		if rule.Header.Name == ":method" {
			value, present = r.method, true
		}
		if text := rule.Header.GetStringMatch(); text != nil {
			return present && matches(text, value)
		}
		return present
	case *rbac.Permission_SourcedMetadata:
		return r.matchesMetadata(rule.SourcedMetadata.MetadataMatcher)
	}
	panic("a permission that is not made here")
}

// matchesMetadata evaluates a matcher for the metadata of the JWT filter (envoy.type.matcher.v3.MetadataMatcher).
func (r request) matchesMetadata(m *matcher.MetadataMatcher) bool {
	at := map[string]any{}
	for provider, claims := range r.tokens {
		at[jwtPayloadKey(provider)] = claims
	}
	var value any = at
	for _, segment := range m.Path {
		inside, _ := value.(map[string]any)
		value = inside[segment.GetKey()]
	}
	switch want := m.Value.MatchPattern.(type) {
	case *matcher.ValueMatcher_PresentMatch:
		return value != nil
	case *matcher.ValueMatcher_StringMatch:
		text, ok := value.(string)
		return ok && matches(want.StringMatch, text)
	case *matcher.ValueMatcher_ListMatch:
		list, _ := value.([]string)
		return slices.ContainsFunc(list, func(text string) bool { return matches(want.ListMatch.GetOneOf().GetStringMatch(), text) })
	}
	panic("a value that is not asked for here")
}

// hasToken reports whether the request has a required token.
func (r request) hasToken(want *configentry.JWTRequirement) bool {
	for _, p := range want.Providers {
		for provider, claims := range r.tokens {
			good := p.Name == "*" || p.Name == provider
			for _, c := range p.VerifyClaims {
				list, _ := claims[c.Path[0]].([]string)
				good = good && (claims[c.Path[0]] == c.Value || slices.Contains(list, c.Value))
			}
			if good {
				return true
			}
		}
	}
	return false
}

func matches(m *matcher.StringMatcher, value string) bool {
	equal := func(f func(a, b string) bool, want string) bool {
		if m.IgnoreCase {
			return f(strings.ToLower(value), strings.ToLower(want))
		}
		return f(value, want)
	}
	switch p := m.MatchPattern.(type) {
	case *matcher.StringMatcher_Exact:
		return equal(func(a, b string) bool { return a == b }, p.Exact)
	case *matcher.StringMatcher_Prefix:
		return equal(strings.HasPrefix, p.Prefix)
	case *matcher.StringMatcher_Suffix:
		return equal(strings.HasSuffix, p.Suffix)
	case *matcher.StringMatcher_Contains:
		return equal(strings.Contains, p.Contains)
	case *matcher.StringMatcher_SafeRegex:
		return compilePattern(p.SafeRegex.Regex).MatchString(value)
	}
	panic("a pattern that is not made here")
}

// compiledPatterns caches regular expressions by their text, which random intentions often repeat.
var compiledPatterns sync.Map

func compilePattern(pattern string) *regexp.Regexp {
	compiled, ok := compiledPatterns.Load(pattern)
	if !ok {
		compiled = regexp.MustCompile("^(?:" + pattern + ")$")
		compiledPatterns.Store(pattern, compiled)
	}
	return compiled.(*regexp.Regexp)
}

var names = []string{"web", "api", "Api", "a.i", "*"}

func randomIntentions(random *rand.Rand, permissions func() []configentry.Permission) []intention.Intention {
	var all []intention.Intention
	seen := map[string]bool{}
	for range random.IntN(7) {
		i := intention.Intention{
			SourceNS: []string{"default", "blue", "*"}[random.IntN(3)], SourceName: names[random.IntN(len(names))],
			SourcePartition: []string{"", "team"}[random.IntN(2)], DestinationNS: "default", DestinationName: []string{"shop", "*"}[random.IntN(2)],
			Action: []configentry.Action{configentry.Allow, configentry.Deny}[random.IntN(2)],
		}
		if i.SourceNS == "*" {
			i.SourceName = "*"
		}
		i.Precedence = 9
		for _, name := range []string{i.SourceNS, i.SourceName} {
			if name == "*" {
				i.Precedence--
			}
		}
		if i.DestinationName == "*" {
			i.Precedence -= 3
		}
		key := strings.ToLower(i.SourcePartition + i.SourceNS + "/" + i.SourceName + " " + i.DestinationName)
		if seen[key] {
			continue // sources are unique in an entry
		}
		seen[key] = true
		if permissions != nil && random.IntN(2) == 0 {
			i.Action, i.Permissions = "", permissions()
		}
		all = append(all, i)
	}
	return all
}

func randomCaller(random *rand.Rand) (configentry.Service, string) {
	s := configentry.Service{
		Name:  []string{"web", "Web", "api", "aXi", "other"}[random.IntN(5)],
		Scope: tenancy.Scope{Partition: []string{"default", "team"}[random.IntN(2)], Namespace: []string{"default", "blue"}[random.IntN(2)]},
	}
	id := ca.ServiceID{TrustDomain: trustDomain, Datacenter: "dc2", Service: s.Name, Scope: s.Scope}
	return s, id.URI().String()
}

var ourselves = configentry.Service{Name: "shop", Scope: tenancy.Default}

// mayConnect reports whether a URI is allowed to connect.
func mayConnect(s *proxycfg.Snapshot, uri string) bool {
	return slices.ContainsFunc(callerRulesOf(s).patterns(trustDomain), func(p string) bool { return matches(RegexMatcher(p), uri) })
}

func TestCallerPatterns_RandomIntentions(t *testing.T) {
	random := rand.New(rand.NewPCG(1, 2))
	deny := func() []configentry.Permission {
		return []configentry.Permission{{Action: configentry.Allow, HTTP: &configentry.HTTPPermission{PathExact: "/"}}}
	}
	for range 1000 {
		all := randomIntentions(random, deny)
		for _, defaultAllow := range []bool{true, false} {
			s := shop(intended(all...), func(s *proxycfg.Snapshot) { s.DefaultAllow = defaultAllow })
			caller, uri := randomCaller(random)
			want := intention.Evaluate(caller, ourselves, all, defaultAllow).Allowed
			if got := mayConnect(s, uri); got != want {
				t.Fatalf("default allow %v: %s may call: %v, want %v\nintentions %+v\npatterns %q", defaultAllow, caller, got, want, all,
					callerRulesOf(s).patterns(trustDomain))
			}
		}
	}
}

func TestAttack_ForeignTrustDomain(t *testing.T) {
	s := shop(intended(from("*", configentry.Allow, 8)))
	for _, uri := range []string{
		"spiffe://22222222-2222-3333-4444-555555555555.consul/ns/default/dc/dc1/svc/web",
		"spiffe://" + strings.Replace(trustDomain, ".", "x", 1) + "/ns/default/dc/dc1/svc/web",
		"spiffe://" + trustDomain + "/ns/default/dc/dc1/svc/web/x",
		"x spiffe://" + trustDomain + "/ns/default/dc/dc1/svc/web",
		"spiffe://" + trustDomain + "/agent/client/dc/dc1/id/n1",
	} {
		if allows(rules(s), request{uri: uri}) || mayConnect(s, uri) {
			t.Errorf("%s may call", uri)
		}
	}
}

func TestCVE_2021_36213_RandomPermissions(t *testing.T) {
	tier.In(t, "unit", "release:seeds")
	random := rand.New(rand.NewPCG(3, 4))
	pick := func(of ...string) string { return of[random.IntN(len(of))] }
	required := func() *configentry.JWTRequirement {
		p := configentry.RequiredJWT{Name: pick("okta", "ours", "*")}
		if random.IntN(2) == 0 {
			p.VerifyClaims = []configentry.JWTClaim{{Path: []string{pick("role", "groups")}, Value: "admin"}}
		}
		return &configentry.JWTRequirement{Providers: []configentry.RequiredJWT{p}}
	}
	permissions := func() []configentry.Permission {
		var list []configentry.Permission
		for range 1 + random.IntN(3) {
			p := configentry.Permission{Action: configentry.Action(pick("allow", "deny")), HTTP: &configentry.HTTPPermission{}}
			switch random.IntN(4) {
			case 0:
				p.HTTP.PathExact = pick("/", "/admin")
			case 1:
				p.HTTP.PathPrefix = pick("/a", "/admin")
			case 2:
				p.HTTP.PathRegex = pick("/a.*", "/[0-9]+")
			}
			if random.IntN(2) == 0 {
				p.HTTP.Methods = []string{pick("GET", "PUT"), "HEAD"}
			}
			if random.IntN(2) == 0 {
				h := configentry.HeaderPermission{Name: "x-team", Invert: random.IntN(2) == 0, IgnoreCase: random.IntN(2) == 0}
				switch random.IntN(3) {
				case 0:
					h.Exact = "Core"
				case 1:
					h.Regex = "C.re"
				default:
					h.Present = true
				}
				p.HTTP.Header = append(p.HTTP.Header, h)
			}
			if random.IntN(3) == 0 {
				p.JWT = required()
			}
			list = append(list, p)
		}
		return list
	}
	for range tier.Rounds(1000, 6000) {
		all := randomIntentions(random, permissions)
		if random.IntN(2) == 0 && len(all) > 0 {
			all[0].JWT = required()
		}
		for _, defaultAllow := range []bool{true, false} {
			rules := rules(shop(intended(intention.Enforced(all, defaultAllow)...), func(s *proxycfg.Snapshot) {
				s.DefaultAllow, s.JWTProviders = defaultAllow, map[string]*configentry.JWTProvider{"okta": {}, "ours": {}}
			}))
			if err := rules.ValidateAll(); err != nil {
				t.Fatal(err)
			}
			caller, uri := randomCaller(random)
			r := request{uri: uri, method: pick("GET", "PUT", "HEAD"), path: pick("/", "/admin", "/admin?x", "/a", "/17"), headers: map[string]string{}}
			if random.IntN(2) == 0 {
				r.headers["x-team"] = pick("Core", "core", "other")
			}
			if random.IntN(2) == 0 {
				r.tokens = map[string]map[string]any{pick("okta", "ours"): {"role": pick("admin", "guest"), "groups": []string{"staff", pick("admin", "guest")}}}
			}
			path, _, _ := strings.Cut(r.path, "?")
			seen := &configentry.Request{Method: r.method, Path: path, Header: r.headers}
			guarded := pathrules.Guarded(intention.Enforced(all, defaultAllow), defaultAllow)
			want := intention.EvaluateRequest(caller, ourselves, guarded, defaultAllow, seen, r.hasToken).Allowed
			if want && !intention.EvaluateRequest(caller, ourselves, all, defaultAllow, seen, r.hasToken).Allowed {
				t.Fatalf("default allow %v: the guards let %s do %+v\nintentions %+v", defaultAllow, caller, r, all)
			}
			if got := allows(rules, r); got != want {
				t.Fatalf("default allow %v: %s may do %+v: %v, want %v\nintentions %+v\nrules %v", defaultAllow, caller, r, got, want, all, rules)
			}
		}
	}
}

func TestAttack_RequestWithoutRequiredJWT(t *testing.T) {
	okta := &configentry.JWTRequirement{Providers: []configentry.RequiredJWT{{Name: "okta"}}}
	uri := "spiffe://" + trustDomain + "/ns/default/dc/dc1/svc/web"
	entryWide := from("web", configentry.Allow, 9)
	entryWide.JWT = okta
	for _, defaultAllow := range []bool{true, false} {
		for _, i := range []intention.Intention{entryWide, from("web", "", 9,
			configentry.Permission{Action: configentry.Allow, HTTP: &configentry.HTTPPermission{PathPrefix: "/a"}, JWT: okta})} {
			s := shop(intended(intention.Enforced([]intention.Intention{i}, defaultAllow)...), func(s *proxycfg.Snapshot) { s.DefaultAllow = defaultAllow })
			if allows(rules(s), request{uri: uri, path: "/a"}) || mayConnect(s, uri) {
				t.Errorf("SAFETY: default allow %v: a request without a token is allowed", defaultAllow)
			}
			if !allows(rules(s), request{uri: uri, path: "/a", tokens: map[string]map[string]any{"okta": {}}}) {
				t.Errorf("SAFETY: default allow %v: a request with a token is denied", defaultAllow)
			}
		}
	}
}

func TestAttack_SpecialCharactersInNames(t *testing.T) {
	s := shop(intended(from("a.i", configentry.Allow, 9)))
	if uri := "spiffe://" + trustDomain + "/ns/default/dc/dc1/svc/axi"; allows(rules(s), request{uri: uri}) || mayConnect(s, uri) {
		t.Error("a dot in a name matches any letter")
	}
}

func TestAttack_CallerNameInAnotherCase(t *testing.T) {
	denied := shop(allowed, intended(from("web", configentry.Deny, 9)))
	permitted := shop(intended(from("web", configentry.Deny, 9), from("*", configentry.Allow, 8)))
	for _, name := range []string{"web", "Web", "WEB"} {
		uri := "spiffe://" + trustDomain + "/ns/default/dc/dc1/svc/" + name
		for _, s := range []*proxycfg.Snapshot{denied, permitted} {
			if allows(rules(s), request{uri: uri}) || mayConnect(s, uri) {
				t.Errorf("SAFETY: %s may call where web is denied", name)
			}
		}
	}
}
