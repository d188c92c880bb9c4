package acl

import (
	"testing"
)

// A full ID needs no list request, a prefix needs one.
func TestResolution(t *testing.T) {
	const one, two = "aaaaaaaa-0000-0000-0000-000000000001", "aaaaaaaa-0000-0000-0000-000000000002"
	tests := []struct {
		name, prefix, id, err string
	}{
		{"the only match", "bbb", "bbbbbbbb-0000-0000-0000-000000000001", ""},
		{"two matches", "aaa", "", "Partial policy ID is not unique"},
		{"no match", "ccc", "", "No such policy ID with prefix: ccc"},
		{"all but the last letter of two", "aaaaaaaa-0000-0000-0000-00000000000", "", "Partial policy ID is not unique"},
		{"a whole ID", two, two, ""},
	}
	for _, tc := range tests {
		t.Run(tc.name, func(t *testing.T) {
			got, err := byPrefix("policy", tc.prefix, []string{one, two, "bbbbbbbb-0000-0000-0000-000000000001"})
			if got != tc.id || err == nil != (tc.err == "") || err != nil && err.Error() != tc.err {
				t.Errorf("got %q, %v", got, err)
			}
		})
	}
}
