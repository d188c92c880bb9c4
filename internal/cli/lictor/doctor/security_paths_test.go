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
	keys := object{"Remote": object{"URI": "https://okta.test/keys"}}
	s.entry("jwt-provider", "okta", object{"Issuer": "okta", "JSONWebKeySet": keys})
	withJWT := object{"Action": "allow", "HTTP": deny["HTTP"], "JWT": object{"Providers": []object{{"Name": "okta"}}}}
	everything := object{"Action": "allow", "HTTP": object{"PathPrefix": "/"}}

	permit(withJWT, everything)
	wantOutput(0, "web => east/shop/files: the JWT of Permissions[0] (prefix /admin) is not required")

	permit(withJWT, deny, everything)
	wantOutput(0, `"Advice": []`, "-format", "json")

	s.entry("mesh", "mesh", object{"HTTP": object{"Incoming": object{
		"RequestNormalization": object{"InsecureDisablePathNormalization": true},
	}}})
	wantOutput(0, `"Code": "normalization-weakened"`, "-format", "json")
}
