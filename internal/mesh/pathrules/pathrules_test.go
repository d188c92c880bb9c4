package pathrules

import (
	"fmt"
	"math/rand/v2"
	"slices"
	"strings"
	"testing"

	"github.com/lictor/lictor/internal/mesh/intention"
	"github.com/lictor/lictor/internal/model/configentry"
	"github.com/lictor/lictor/internal/model/finding"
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

func check(t *testing.T, e *configentry.Entry, defaultAllow bool) (codes []finding.Code) {
	t.Helper()
	found, err := Check(e, defaultAllow, nil)
	if err != nil {
		t.Fatal(err)
	}
	for _, f := range found {
		codes = append(codes, f.Code)
	}
	return codes
}

func TestCheck_Intentions(t *testing.T) {
	for _, tc := range []struct {
		rules                        string
		entryJWT, defaultAllow, want bool
	}{
		{rules: "allow /admin @admin, deny /admin, allow /", entryJWT: true, want: true},
		{rules: "allow /admin @admin, allow /", entryJWT: true, want: true},
		{rules: "allow /admin @, allow GET", want: true},
		{rules: "deny /admin @guest, allow /", want: true},
		{rules: "deny /api/admin, allow /api/, deny /", want: true},
		{rules: "deny =/admin, allow /admin", want: true},
		{rules: "deny /admin, deny / +x-test, allow /", want: true},
		{rules: "deny ~(?i)/api/+admin.*, allow /api/", want: true},
		{rules: `deny ~.*\.php, allow /public/`, want: true},
		{rules: "deny ~^/(users|teams)/[^/]+/keys$, allow /teams/", want: true},
		{rules: "deny ~/api/[^/]+/admin, allow /api/v1/", want: true},
		{rules: "deny /v1/admin, allow ~/v[0-9]/.+", want: true},
		{rules: `deny /private/, allow ~/.*\.png`, want: true},
		{rules: "deny /admin", defaultAllow: true, want: true},
		{rules: "allow /admin @admin", defaultAllow: true, want: true},
		{rules: "allow /orders/", defaultAllow: true, want: true},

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
		got := check(t, entryOf(tc.rules, tc.entryJWT), tc.defaultAllow)
		if (len(got) > 0) != tc.want {
			t.Errorf("Check(%+v) = %v", tc, got)
		}
	}
}

// hasBypass is the oracle: a request is denied, and allowed with a repeated slash or in upper case.
func hasBypass(e *configentry.Entry, defaultAllow bool) bool {
	all := intention.All(e)
	for _, role := range []string{"none", "guest", "admin"} {
		has := func(r *configentry.JWTRequirement) bool {
			return role == "admin" || role == "guest" && len(r.Providers[0].VerifyClaims) == 0
		}
		for _, method := range []string{"GET", "POST"} {
			allowed := func(path string) bool {
				request := &configentry.Request{Method: method, Path: path}
				return intention.EvaluateRequest(all[0].Source(), e.Destination(), all, defaultAllow, request, has).Allowed
			}
			for _, path := range []string{"/a", "/a/b", "/a/b/c", "/c"} {
				spellings := []string{"/" + path, strings.ToUpper(path), strings.Replace(path, "/b", "//b", 1)}
				if !allowed(path) && slices.ContainsFunc(spellings, allowed) {
					return true
				}
			}
		}
	}
	return false
}

func TestCheck_FindsEveryBypass(t *testing.T) {
	random := rand.New(rand.NewPCG(1, 2))
	pick := func(words ...string) string { return words[random.IntN(len(words))] + " " }
	bypasses := 0
	for range 2000 {
		var rules []string
		for range 1 + random.IntN(4) {
			path := pick("/", "/a", "/a/", "/a/b", "=/a", "=/a/b", "/c")
			rules = append(rules, pick("allow", "deny")+path+pick("", "", "GET", "POST")+pick("", "", "@", "@admin"))
		}
		entryJWT := random.IntN(2) == 0
		defaultAllow := random.IntN(2) == 0
		e := entryOf(strings.Join(rules, ", "), entryJWT)
		if !hasBypass(e, defaultAllow) {
			continue
		}
		bypasses++
		if len(check(t, e, defaultAllow)) == 0 {
			t.Errorf("Check(%q) finds nothing; JWT of the entry: %t, default allow: %t", rules, entryJWT, defaultAllow)
		}
	}
	t.Logf("%d lists have a bypass", bypasses)
	if bypasses == 0 {
		t.Error("no list has a bypass")
	}
}

func TestCheck_LongLists(t *testing.T) {
	for pattern, want := range map[string][]finding.Code{
		"allow /a%d/ @admin, allow ~^/b%[1]d/[0-9]+, ": nil,
		"deny ~.*/a%d, allow ~.*/b%[1]d, ":             {finding.PathRulesNotCompared},
	} {
		var rules strings.Builder
		for i := range 500 {
			fmt.Fprintf(&rules, pattern, i)
		}
		if got := check(t, entryOf(rules.String()+"deny /", false), true); !slices.Equal(got, want) {
			t.Errorf("Check(500 times %q) = %v, want %v", pattern, got, want)
		}
	}
}

func TestCheck_NamesEachRestriction(t *testing.T) {
	found, err := Check(entryOf("deny /admin, deny /debug, allow /", false), false, nil)
	const want = "Permissions[0] (prefix /admin), Permissions[1] (prefix /debug) can be bypassed"
	if err != nil || len(found) != 1 || !strings.Contains(found[0].What, want) {
		t.Errorf("Check() = %+v, %v, want one finding with %q", found, err, want)
	}
}
