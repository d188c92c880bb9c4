package configentry

import (
	"strings"
	"testing"
)

func TestPathSpellings(t *testing.T) {
	for _, tc := range []struct{ exact, prefix, regex, same, others string }{
		{prefix: "/admin", same: "/admin //admin/a /%2Fadmins /.%5cadmin //host/admin", others: "/a//admin /ADMIN /;a/admin /%252fadmin"},
		{exact: "/a/b", same: "/a//b /a%2f.%2Fb", others: "/a/b/ /a//bc /a/.b"},
		{exact: "/@me", same: "/%40me"},
		{exact: "/%40caf%C3%A9", same: "/@caf%c3%a9"},
		{exact: "/a%2Fb", same: "/a%2fb", others: "/a/b"},
		{regex: `^/(a|bc){1,2}/[^/]+:x$`, same: "//abc/1:x /a%2f1%3Ax", others: "/aaa//1:x /a/1/2:x"},
		{regex: `(?i)/a[/@]b{2,}c?.*`, same: "//A//BB /a%40bbbc/", others: "//a/b"},
		{regex: `/a|/b`, same: "//a //b", others: "//c"},
		{regex: `(?:/[^/]){600}`, same: "//a /a%40", others: "/a"}, // too large for Envoy with its spellings
	} {
		rule := HTTPPermission{PathRegex: PathSpellings(tc.exact, tc.prefix, tc.regex)}
		for want, paths := range map[bool]string{true: tc.same, false: tc.others} {
			for path := range strings.FieldsSeq(paths) {
				if got := rule.Mismatch(&Request{Path: path}) == ""; got != want {
					t.Errorf("PathSpellings(%q, %q, %q) matches %s = %t, want %t", tc.exact, tc.prefix, tc.regex, path, got, want)
				}
			}
		}
	}
}
