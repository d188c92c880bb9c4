package configentry

import (
	"fmt"
	"slices"
	"strings"
	"testing"

	"github.com/lictor/lictor/internal/model/tenancy"
)

// wantWarning checks that an entry has one warning that contains want, or none for "".
func wantWarning(t *testing.T, entry, want string) {
	t.Helper()
	got := Warnings(must(t, tenancy.Default, entry))
	if len(got) != count(want) || !strings.Contains(strings.Join(got, ""), want) {
		t.Errorf("%s: Warnings() = %q, want %q", entry, got, want)
	}
}

func TestWarnings_PatternAsPath(t *testing.T) {
	for _, format := range []string{
		`{"Kind":"service-intentions","Name":"x","Sources":[{"Name":"web","Permissions":[{"Action":"deny","HTTP":{%q:%q}}]}]}`,
		`{"Kind":"service-router","Name":"x","Routes":[{"Match":{"HTTP":{%q:%q}}}]}`,
	} {
		for want, paths := range map[string]string{
			`the prefix "/a/"`: "/a/* /a/** /a/.*", "has a query": "/a?b=1 /a?b=*", "": "/ /a.b/C /v1/x:purge /$metadata /a(1) /a,b /c++",
			"regex match": `/*/a /*/a/* /*.js /a/{id} /a/:id /a/<id> /a$ /v[0-9] /(a|b) /a/\d+ /a/.+ /a,/b`,
		} {
			for path := range strings.FieldsSeq(paths) {
				wantWarning(t, fmt.Sprintf(format, "PathExact", path), want)
				wantWarning(t, fmt.Sprintf(format, "PathPrefix", path), want)
			}
		}
		for regex, want := range map[string]string{"/a/*": "/.*", "/a/{id}/b": "[^/]+", "/a/.*": "", "/a/[^/]*": "", "/{1,2}": ""} {
			wantWarning(t, fmt.Sprintf(format, "PathRegex", regex), want)
		}
	}
}

func TestWarnings_NoServiceName(t *testing.T) {
	for _, format := range []string{
		`{"Kind":"service-intentions","Name":"x","Sources":[{"Name":%q,"Action":"deny"}]}`,
		`{"Kind":"service-intentions","Name":%q,"Sources":[{"Name":"*","Action":"deny"}]}`,
		`{"Kind":"service-router","Name":"x","Routes":[{"Destination":{"Service":%q}}]}`,
		`{"Kind":"service-splitter","Name":"x","Splits":[{"Weight":100,"Service":%q}]}`,
		`{"Kind":"service-resolver","Name":"x","Redirect":{"Service":%q}}`,
		`{"Kind":"service-defaults","Name":%q}`,
	} {
		for want, names := range map[string]string{
			"lists": "a,b a|b", "variables": "${a} $A", "quotes": `"a"`, "": "a consul a.v2 example.com a_b-1",
			"DNS name": "a.service.consul a.virtual.Consul. a.prod.local a:8080 127.0.0.1",
		} {
			for name := range strings.FieldsSeq(names) {
				wantWarning(t, fmt.Sprintf(format, name), want)
			}
		}
	}
}

func TestWarnings_ShadowedPermission(t *testing.T) {
	const (
		format = `{"Kind":"service-intentions","Name":"x","Sources":[{"Name":"web","Permissions":[{"Action":"allow",%s},{"Action":%q,%s}]}]}`
		all    = `"HTTP":{"PathPrefix":"/"}`
		admin  = `"HTTP":{"PathPrefix":"/admin"}`
		jwt    = `"JWT":{"Providers":[{"Name":"p"}]}`
		want   = "Sources[0].Permissions[1] has no effect: Permissions[0] matches"
	)
	for _, c := range [][4]string{
		{all, "deny", admin, want}, {all, "allow", jwt, want}, {all, "allow", admin, ""}, {admin, "deny", all, ""}, {jwt, "deny", all, ""},
	} {
		wantWarning(t, fmt.Sprintf(format, c[0], c[1], c[2]), c[3])
	}
}

// The second of two routes has a warning exactly if no request reaches it.
func TestWarnings_ShadowedRoute(t *testing.T) {
	var requests []*Request
	for _, path := range []string{"/", "/a", "/A", "/a/b", "/a/c", "/b"} {
		for _, method := range []string{"GET", "PUT", "POST"} {
			requests = append(requests, &Request{Method: method, Path: path}, &Request{Method: method, Path: path, Query: "q"})
		}
	}
	matches := []*RouteMatch{nil}
	for _, h := range []RouteHTTPMatch{
		{}, {PathPrefix: "/"}, {PathPrefix: "/a"}, {PathPrefix: "/a/b"}, {PathExact: "/a"}, {PathRegex: "/.*"}, {PathRegex: "/b"},
		{PathPrefix: "/a", CaseInsensitive: true},
	} {
		for _, h.Methods = range [][]string{nil, {"GET"}, {"GET", "PUT"}} {
			for _, h.QueryParam = range [][]RouteQueryParam{nil, {{Name: "q", Present: true}}} {
				matches = append(matches, &RouteMatch{HTTP: new(h)})
			}
		}
	}
	for _, a := range matches {
		for _, b := range matches {
			reached := slices.ContainsFunc(requests, func(r *Request) bool { return a.Mismatch(r) != "" && b.Mismatch(r) == "" })
			e := Entry{ServiceRouter: &ServiceRouter{Routes: []ServiceRoute{{Match: a}, {Match: b}}}}
			if got := Warnings(&e); reached != (len(got) == 0) {
				t.Errorf("%+v, then %+v: Warnings() = %q, but reached = %t", a.ruleMatch(), b.ruleMatch(), got, reached)
			}
		}
	}
}
