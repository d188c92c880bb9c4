//go:build ci || release

package httpserver_test

import (
	"net/http"
	"strings"
	"testing"

	"github.com/lictor/lictor/internal/agent/routes"
	"github.com/lictor/lictor/internal/agent/routes/routestest"
	"github.com/lictor/lictor/internal/api/httpserver"
	"github.com/lictor/lictor/internal/api/operation"
	"github.com/lictor/lictor/test/support/tier"
)

func TestRoutes_Complete(t *testing.T) {
	tier.In(t, "ci:long")
	seen := map[string]bool{}
	for _, r := range httpserver.Public((&routes.All{}).Subjects()) {
		name := r.Method + " " + r.Path
		if seen[name] {
			t.Errorf("%s is there twice", name)
		}
		seen[name] = true
		if r.Operation == "" || r.Target.String() == "" {
			t.Errorf("%s has no operation", name)
		}
		resource, reason, _ := strings.Cut(r.Permission, ":")
		if strings.TrimSpace(reason) == "" || resource == "" {
			t.Errorf("%s: permission %q says no reason", name, r.Permission)
		}
		if strings.Contains(routestest.Parts.Replace(r.Path), "{") {
			t.Errorf("%s has a part without a value in this test", name)
		}
	}
	if len(seen) < 40 {
		t.Fatalf("only %d rows", len(seen))
	}
}

func TestRoutes_EmptyLastParameter(t *testing.T) {
	tier.In(t, "ci:long")
	w := routestest.NewWorld(t)
	for _, row := range routestest.Routes {
		base, part, varies := strings.Cut(row.Path, "{")
		if !varies || strings.Contains(part, "/") {
			continue
		}
		rec := w.Call(row.Method, base, "{}")
		if rec.Code != http.StatusBadRequest || !strings.HasPrefix(rec.Body.String(), "Missing ") {
			t.Errorf("%s %s: %d %s", row.Method, base, rec.Code, rec.Body)
		}
	}
}

// A part that may hold a slash may be empty too.
func TestRoutes_EmptyName(t *testing.T) {
	tier.In(t, "ci:long")
	w := routestest.NewWorld(t)
	for _, row := range routestest.Routes {
		base, open := strings.CutSuffix(row.Path, "...}")
		if !open {
			continue
		}
		path := routestest.Parts.Replace(base[:strings.LastIndex(base, "{")])
		if rec := w.Call(row.Method, path, "{}"); rec.Code == http.StatusInternalServerError {
			t.Errorf("%s %s: %d %s", row.Method, path, rec.Code, rec.Body)
		}
	}
}

func TestRoutes_ACLsDisabled(t *testing.T) {
	tier.In(t, "ci:long")
	w := routestest.NewWorld(t, func(a *routestest.Served) { a.Resolver.(*operation.Resolver).Enabled = false })
	for _, row := range routestest.Routes {
		rec := w.Call(row.Method, routestest.Parts.Replace(row.Path), "{}", "X-Consul-Token: whatever")
		if !row.NeedsACLs() {
			if rec.Code == http.StatusUnauthorized || rec.Code == http.StatusForbidden || strings.Contains(w.Log.String(), httpserver.ErrNoPermissionCheck.Error()) {
				t.Errorf("%s %s: %d %s", row.Method, row.Path, rec.Code, rec.Body)
			}
			continue
		}
		if rec.Code != http.StatusUnauthorized || rec.Body.String() != "ACL support disabled" {
			t.Errorf("%s %s: %d %s", row.Method, row.Path, rec.Code, rec.Body)
		}
		if rec.Header().Get("X-Consul-Default-Acl-Policy") != "allow" {
			t.Errorf("%s %s: headers %v", row.Method, row.Path, rec.Header())
		}
	}
}

func TestRoutes_WriteWithoutAQuorum(t *testing.T) {
	tier.In(t, "ci:long")
	w := routestest.NewWorld(t)
	w.Raft.Down = true
	rec := w.Call("PUT", "/v1/acl/policy", `{"Name":"p"}`, routestest.AsManagement)
	if rec.Code != http.StatusServiceUnavailable || rec.Body.String() != "no quorum" {
		t.Fatalf("%d %s", rec.Code, rec.Body)
	}
}
