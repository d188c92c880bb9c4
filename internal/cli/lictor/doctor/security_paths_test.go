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
	wantOutput(0, `"Advice": []`, "-format", "json")

	s.entry("mesh", "mesh", object{"HTTP": object{"Incoming": object{
		"RequestNormalization": object{"InsecureDisablePathNormalization": true},
	}}})
	wantOutput(0, `"Code": "normalization-weakened"`, "-format", "json")
}
