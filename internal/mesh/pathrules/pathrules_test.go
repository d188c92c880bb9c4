package pathrules

import (
	"fmt"
	"math/rand/v2"
	"slices"
	"strings"
	"testing"

	"github.com/lictor/lictor/internal/mesh/gateway"
	"github.com/lictor/lictor/internal/mesh/intention"
	"github.com/lictor/lictor/internal/model/configentry"
	"github.com/lictor/lictor/internal/model/tenancy"
)

func token(role string) *configentry.JWTRequirement {
	required := configentry.RequiredJWT{Name: "okta"}
	if role != "" {
		required.VerifyClaims = []configentry.JWTClaim{{Path: []string{"role"}, Value: role}}
	}
	return &configentry.JWTRequirement{Providers: []configentry.RequiredJWT{required}}
}

// entryOf parses permissions such as "deny GET /prefix, allow =/exact @role, allow ~regex +header". A bare @ is any token.
func entryOf(rules string, entryJWT bool) *configentry.Entry {
	source := configentry.Source{Name: "web", Partition: "default", Namespace: "default"}
	for text := range strings.SplitSeq(rules, ", ") {
		words := strings.Fields(text)
		p := configentry.Permission{Action: configentry.Action(words[0]), HTTP: &configentry.HTTPPermission{}}
		for _, word := range words[1:] {
			switch word[0] {
			case '/':
				p.HTTP.PathPrefix = word
			case '=':
				p.HTTP.PathExact = word[1:]
			case '~':
				p.HTTP.PathRegex = word[1:]
			case '@':
				p.JWT = token(word[1:])
			case '+':
				p.HTTP.Header = []configentry.HeaderPermission{{Name: word[1:], Present: true}}
			default:
				p.HTTP.Methods = append(p.HTTP.Methods, word)
			}
		}
		source.Permissions = append(source.Permissions, p)
	}
	content := &configentry.ServiceIntentions{Sources: []configentry.Source{source}}
	if entryJWT {
		content.JWT = token("")
	}
	return &configentry.Entry{Kind: configentry.KindServiceIntentions, Name: "api", Scope: tenancy.Default, ServiceIntentions: content}
}

func TestGuarded_JWTBeforeWiderAllow(t *testing.T) {
	for _, tc := range []struct {
		rules                        string
		entryJWT, defaultAllow, want bool
	}{
		{rules: "allow /admin @admin, allow /", entryJWT: true, want: true},
		{rules: "allow /admin @, allow GET", want: true},
		{rules: "allow POST /orders @, allow /orders", want: true},
		{rules: "allow DELETE @admin, allow / @", want: true},
		{rules: "allow /admin @, deny /admin +x-test, allow /", want: true},
		{rules: "allow ~(?i)/api/+admin.* @, allow /api/", want: true},
		{rules: `allow ~.*\.php @, allow /public/`, want: true},
		{rules: "allow ~^/(users|teams)/[^/]+/keys$ @, allow /teams/", want: true},
		{rules: "allow ~/api/[^/]+/admin @, allow /api/v1/", want: true},
		{rules: "allow /v1/admin @, allow ~/v[0-9]/.+", want: true},
		{rules: "allow /admin @admin", entryJWT: true, defaultAllow: true, want: true},

		{rules: "allow /admin @admin, deny /admin, allow /", entryJWT: true},
		{rules: "deny /admin, allow /"},
		{rules: "allow POST @, allow /webhook"},
		{rules: "allow / @, allow GET"},
		{rules: "allow /admin @admin", defaultAllow: true},
		{rules: "allow /orders/"},
		{rules: "allow /admin/ @admin, allow /orders/, deny /", entryJWT: true, defaultAllow: true},
		{rules: "allow /orders/, deny ~.*", defaultAllow: true},
		{rules: "allow /public/, allow / @", defaultAllow: true},
		{rules: "allow POST /orders, deny POST", defaultAllow: true},
		{rules: "deny DELETE", defaultAllow: true},
		{rules: "allow /admin @, allow /", entryJWT: true},
		{rules: "allow /reports @analyst, allow / @admin"},
		{rules: "allow /orders/export @admin, allow ~/orders/[0-9]+"},
		{rules: "allow /admin @admin, allow /admin/public/, allow =/"},
		{rules: "allow POST /orders @, allow GET /"},
		{rules: "deny DELETE /orders, allow /orders"},
		{rules: "deny /admin, allow /orders/"},
		{rules: "allow POST /orders @, deny POST, allow /"},
		{rules: "deny ~(, allow /"},
	} {
		enforced := &intention.Enforced(intention.All(entryOf(tc.rules, tc.entryJWT)), tc.defaultAllow)[0]
		if got := withRequiredTokens(enforced); (len(got) > len(enforced.Permissions)) != tc.want {
			t.Errorf("withRequiredTokens(%+v) = %+v", tc, got)
		}
	}
}

func hasToken(role string, r *configentry.JWTRequirement) bool {
	return role == "admin" || role == "guest" && len(r.Providers[0].VerifyClaims) == 0
}

// allows returns the decision about a request of a guest, an admin, or somebody without a token.
func allows(all []intention.Intention, defaultAllow bool, role, method, path string) bool {
	has := func(r *configentry.JWTRequirement) bool { return hasToken(role, r) }
	request := &configentry.Request{Method: method, Path: path}
	return intention.EvaluateRequest(all[0].Source(), all[0].Destination(), all, defaultAllow, request, has).Allowed
}

// lacksToken reports whether an allow matches a GET request, but needs a token that the role does not have.
func lacksToken(i intention.Intention, role, path string) bool {
	return slices.ContainsFunc(i.Permissions, func(p configentry.Permission) bool {
		matches := p.HTTP.Mismatch(&configentry.Request{Method: "GET", Path: path}) == ""
		return matches && p.Action == configentry.Allow && p.JWT != nil && !hasToken(role, p.JWT)
	})
}

// The oracle is the decision of the rules as written about the usual spelling. Where it allows, and no JWT makes a difference, no rule may
// be new; where a permission denies, no spelling may pass.
func TestGuarded_RandomRules(t *testing.T) {
	random := rand.New(rand.NewPCG(1, 2))
	pick := func(words ...string) string { return words[random.IntN(len(words))] + " " }
	closed := 0
	for range 300 {
		var rules []string
		for range 1 + random.IntN(4) {
			path := pick("/", "/a", "/a/", "/a/b", "=/a", "=/a/b", "/c", "~/[ac]/b")
			rules = append(rules, pick("allow", "deny")+path+pick("", "", "GET", "POST")+pick("", "", "@", "@admin"))
		}
		entryJWT := random.IntN(2) == 0
		defaultAllow := random.IntN(2) == 0
		written := intention.All(entryOf(strings.Join(rules, ", "), entryJWT))
		guarded := Guarded(intention.Enforced(written, defaultAllow), defaultAllow)
		role := strings.TrimSpace(pick("none", "guest", "admin"))
		for _, path := range []string{"/a", "/a/b", "/a/b/c", "/c"} {
			want := allows(written, defaultAllow, role, "GET", path)
			got := allows(guarded, defaultAllow, role, "GET", path)
			if got && !want || want && !got && !lacksToken(written[0], role, path) {
				t.Errorf("SAFETY: %q: %s as %s = %t, want %t", rules, path, role, got, want)
			}
			for _, other := range []string{"/" + path, strings.Replace(path, "/b", "//b", 1), strings.Replace(path, "/b", "%2Fb", 1)} {
				before, after := allows(written, defaultAllow, role, "GET", other), allows(guarded, defaultAllow, role, "GET", other)
				if after && (!before || !got) {
					t.Errorf("SAFETY: %q allows %s as %s; JWT of the entry: %t, default allow: %t", rules, other, role, entryJWT, defaultAllow)
				}
				if before && !after {
					closed++
				}
			}
		}
	}
	if closed == 0 {
		t.Error("no list has a bypass")
	}
}

func TestGuarded_OnlyBeforeWiderAllow(t *testing.T) {
	for _, rules := range []string{"allow /", "allow /a/, deny /", "deny /a/b, allow /a%2Fb", "deny POST, allow /", "allow /a @, allow /c"} {
		written := intention.All(entryOf(rules, false))
		if got := Guarded(written, false); len(got[0].Permissions) != len(written[0].Permissions) {
			t.Errorf("Guarded(%q) = %+v, want no guard", rules, got[0].Permissions)
		}
	}
}

func TestRouteGuards(t *testing.T) {
	route := func(prefix, service string, jwt *configentry.JWTRequirement) (r gateway.Route) {
		r.Match, r.JWT = &configentry.RouteMatch{HTTP: &configentry.RouteHTTPMatch{PathPrefix: prefix}}, jwt
		r.Services = []gateway.WeightedService{{Service: configentry.Service{Name: service}}}
		return r
	}
	for _, tc := range []struct {
		name  string
		later gateway.Route
		want  int
	}{
		{name: "open", later: route("/", "api", nil), want: 1},
		{name: "any token", later: route("/", "api", token("")), want: 1},
		{name: "same token", later: route("/", "api", token("admin"))},
		{name: "other service", later: route("/", "web", nil)},
		{name: "other paths", later: route("/orders", "api", nil)},
	} {
		if got := RouteGuards([]gateway.Route{route("/admin", "api", token("admin")), tc.later}); len(got[1]) != tc.want {
			t.Errorf("%s: RouteGuards() = %v, want %d before the second route", tc.name, got, tc.want)
		}
	}
}

func TestGuarded_LongLists(t *testing.T) {
	for _, pattern := range []string{"allow /a%d/ @admin, allow ~^/b%[1]d/[0-9]+, ", "allow ~.*/a%d/ @, allow ~.*/b%[1]d/1, "} {
		var rules strings.Builder
		for i := range 500 {
			fmt.Fprintf(&rules, pattern, i)
		}
		guarded := Guarded(intention.Enforced(intention.All(entryOf(rules.String()+"allow /", false)), false), false)
		for path, want := range map[string]bool{"/a0/": false, "/a499/": false, "/b499/1": true, "/c": true} {
			if got := allows(guarded, false, "none", "GET", path); got != want {
				t.Errorf("SAFETY: 500 times %q: %s without a token = %t, want %t", pattern, path, got, want)
			}
		}
	}
}
