package doctor

import (
	"strings"
	"testing"
)

func TestSecurity_PathRules(t *testing.T) {
	s := newSecureSite(t)
	wantOutput := func(wantCode int, want string, args ...string) {
		t.Helper()
		code, out, stderr := s.doctor(args...)
		if code != wantCode || !strings.Contains(out, want) {
			t.Errorf("doctor -security %v = %d with\n%s%s\nwant %d and %q", args, code, out, stderr, wantCode, want)
		}
	}
	permit := func(permissions ...object) {
		s.entry("service-intentions", "files", object{"Sources": []object{{"Name": "web", "Permissions": permissions}}})
	}
	s.entry("service-defaults", "files", object{"Protocol": "http"})
	deny := object{"Action": "deny", "HTTP": object{"PathPrefix": "/admin"}}

	permit(deny, object{"Action": "allow", "HTTP": object{"PathPrefix": "/"}})
	wantOutput(0, "web => east/shop/files: Permissions[0] (prefix /admin) can be bypassed")

	permit(deny, object{"Action": "allow", "HTTP": object{"PathPrefix": "/public/"}})
	wantOutput(0, `"Advice": []`, "-format", "json")

	s.entry("mesh", "mesh", object{"HTTP": object{"Incoming": object{
		"RequestNormalization": object{"InsecureDisablePathNormalization": true},
	}}})
	wantOutput(0, `"Code": "normalization-weakened"`, "-format", "json")

	s.settings.IntentionsDeny = false
	wantOutput(1, "allowed by the servers' default policy")
}
