package configentry

import (
	"slices"
	"strings"
	"testing"

	"github.com/lictor/lictor/internal/lib/errs"
	"github.com/lictor/lictor/internal/model/tenancy"
)

func TestServable_EnvoyRejects(t *testing.T) {
	for _, c := range []struct {
		name string
		http HTTPPermission
		ok   bool
	}{
		{"a path and a header", HTTPPermission{PathRegex: `/\p{Letter}+`, Header: []HeaderPermission{{Name: ":authority", Regex: "a.*"}}}, true},
		{"a header's name of two lines", HTTPPermission{Header: []HeaderPermission{{Name: "x-team\n", Present: true}}}, false},
		{"a path that is too large", HTTPPermission{PathRegex: `\pL{1000}`}, false},
		{"a header's value that is too large", HTTPPermission{Header: []HeaderPermission{{Name: "x", Regex: `\pL{1000}`}}}, false},
	} {
		e := Entry{Kind: KindServiceIntentions, Name: "api", Scope: tenancy.Default, ServiceIntentions: &ServiceIntentions{Sources: []Source{
			{Name: "web", Permissions: []Permission{{Action: Deny, HTTP: &c.http}}},
		}}}
		if err := e.ServiceIntentions.Sources[0].CheckPermissions(); (err == nil) != c.ok || err != nil && errs.KindOf(err) != errs.Invalid {
			t.Errorf("%s: %v", c.name, err)
		}
		if err := e.Normalize(); err != nil {
			t.Errorf("%s: what is stored is refused: %v", c.name, err)
		}
	}
}

// An entry of many wide ranges without case took every server minutes.
func TestCheckPatterns_ExpensivePatterns(t *testing.T) {
	of := func(pattern string) Source {
		return Source{Name: "web", Permissions: []Permission{{Action: Allow, HTTP: &HTTPPermission{PathRegex: pattern}}}}
	}
	const class = `[b-\x{1e900}]`
	for _, c := range []struct {
		name    string
		sources []Source
		taken   bool
	}{
		{"one that many write", []Source{of(`(?i)/[a-zà-ÿ0-9-]+/.*`)}, true},
		{"many where case matters", []Source{of(strings.Repeat(class, 1000))}, true},
		{"many in one pattern", []Source{of("(?i)" + strings.Repeat(class, 300))}, false},
		{"many in all", slices.Repeat([]Source{of("(?i)" + class)}, 300), false},
	} {
		if err := (&Entry{ServiceIntentions: &ServiceIntentions{Sources: c.sources}}).CheckPatternCost(); (err == nil) != c.taken {
			t.Errorf("%s: %v", c.name, err)
		}
	}
	dear := "(?i)" + strings.Repeat(class, 300)
	for _, m := range []RouteHTTPMatch{{PathRegex: dear}, {Header: []RouteHeader{{Regex: dear}}}, {QueryParam: []RouteQueryParam{{Regex: dear}}}} {
		if err := (&Entry{ServiceRouter: &ServiceRouter{Routes: []ServiceRoute{{}, {Match: &RouteMatch{HTTP: &m}}}}}).CheckPatternCost(); err == nil {
			t.Errorf("%.40v: taken", m)
		}
	}
}
