package httpserver_test

import (
	"strings"
	"testing"

	"github.com/lictor/lictor/internal/agent/routes/routestest"
)

func TestHandler_Mistakes(t *testing.T) {
	w := routestest.NewWorld(t)
	for _, c := range []struct {
		method, path, body string
		code               int
		want               string // in the body or in a warning
	}{
		{"PUT", "/v1/config", `Kind = "mesh"`, 400, "the body must be JSON"},
		{"PUT", "/v1/config", "", 400, "EOF: the request needs a body"},
		{"PUT", "/v1/acl/token", "token.json", 400, "--data @FILE"},
		{"PUT", "/v1/acl/token", "{\n'Local': true}", 400, "line 2, column 1: expected JSON, with double quotes"},
		{"PUT", "/v1/acl/token", `{"Local": true,}`, 400, "remove the comma"},
		{"PUT", "/v1/acl/token", `{"ExpirationTTL": "7d"}`, 400, "write 168h"},
		{"POST", "/v1/config", "{}", 405, "accepts PUT"},
		{"GET", "/v1/health/services/web", "", 404, "is /v1/health/service/{"},
		{"GET", "/v1/intentions", "", 404, "is /v1/connect/intentions"},
		{"GET", "/v1/acl/policys", "", 404, "is /v1/acl/polic"},
		{"GET", "/v1/catalog/services/", "", 404, "is /v1/catalog/services\n"},
		{"PUT", "/v1/acl/policy", `{"Name": "p", "Rules": "service \"web*\" { policy = \"read\" }"}`, 200, `write service_prefix \"web\"`},
		{"PUT", "/v1/config", `{"Kind": "service-defaults", "Name": "${name}"}`, 200, "variables are not replaced"},
	} {
		rec := w.Call(c.method, c.path, c.body, routestest.AsManagement)
		if got := rec.Body.String() + rec.Header().Get("Warning"); rec.Code != c.code || !strings.Contains(got, c.want) {
			t.Errorf("%s %s with %q = %d %q, want %d and %q", c.method, c.path, c.body, rec.Code, got, c.code, c.want)
		}
	}
}
