package version

import "testing"

func TestRevision(t *testing.T) {
	for module, want := range map[string]string{
		"":                                     "",
		"(devel)":                              "",
		"v0.1.0":                               "",
		"v0.0.0-20260102030405-0123456789ab":   "0123456789ab",
		"v0.1.1-0.20260102030405-0123456789ab": "0123456789ab",
		"v0.1.1-0.20260102030405-0123456789ab+dirty": "0123456789ab+dirty",
	} {
		if got := revisionOf(module); got != want {
			t.Errorf("%s: %q, not %q", module, got, want)
		}
	}
}
