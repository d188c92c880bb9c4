package gateway

import (
	"regexp"
	"slices"
	"testing"

	"github.com/lictor/lictor/internal/model/configentry"
)

func TestSlashGuards_OtherSpellings(t *testing.T) {
	pattern := regexp.MustCompile("^" + patternBelow(&configentry.RouteHTTPMatch{PathPrefix: "/api/admin/keys"}, "/api/"))
	for rest, want := range map[string]bool{"admin//keys": true, "admin%2Fkeys": true, ".%2fadmin/keys": true, "admin//a": false} {
		if got := pattern.MatchString(rest); got != want {
			t.Errorf("/api%s rejected = %t, want %t", rest, got, want)
		}
	}
}

func TestSlashGuards_OnlyProtectedPaths(t *testing.T) {
	for _, m := range []configentry.RouteHTTPMatch{
		{PathPrefix: "/api/admin"},
		{PathPrefix: "/api/"},
		{PathPrefix: "/api//admin"},
		{PathPrefix: "/other/admin"},
		{PathExact: "/api/admin"},
		{PathExact: "/api/a.min"},
		{PathExact: "/api/"},
		{PathRegex: "^/api/admin.*"},
		{PathRegex: "/other/.*"},
		{PathRegex: "/other/.*|/api/.*"},
		{PathRegex: "(?i)/API/.*"},
	} {
		h := VirtualHost{Routes: make([]Route, 2)}
		h.Routes[0].Match, h.Routes[0].JWT = &configentry.RouteMatch{HTTP: &m}, &configentry.JWTRequirement{}
		h.Routes[1].Match = &configentry.RouteMatch{HTTP: &configentry.RouteHTTPMatch{PathPrefix: "/api"}}
		h.Routes[1].Destination = &configentry.RouteDestination{PrefixRewrite: "/"}
		for _, rest := range []string{"admin", "admin/x", "admins", "a.min", "-docs", ".json", "v2/admin", "/admin"} {
			want := rest[0] != '/' && h.Routes[0].Match.Mismatch(&configentry.Request{Path: "/api/" + rest}) == ""
			got := slices.ContainsFunc(h.SlashGuards(1), func(g SlashGuard) bool { return regexp.MustCompile("^" + g.Rest).MatchString(rest) })
			if got != want {
				t.Errorf("JWT for %+v: /api%s rejected = %t, want %t", m, rest, got, want)
			}
		}
	}
}
