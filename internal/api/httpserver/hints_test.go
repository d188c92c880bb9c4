//go:build ci || release

package httpserver_test

import (
	"strings"
	"testing"

	"github.com/lictor/lictor/internal/agent/routes/routestest"
	"github.com/lictor/lictor/test/support/tier"
)

func TestHandler_Mistakes(t *testing.T) {
	tier.In(t, "ci:long")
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
		{"PUT", "/v1/connect/intentions/exact?source=a,b&destination=c", `{"Action": "deny"}`, 200, "lists are not supported"},
		{"POST", "/v1/connect/intentions", `{"SourceName": "a", "DestinationName": "c.service.consul", "Action": "deny"}`, 200, "DNS name"},
		{"PUT", "/v1/acl/policy", `{"Name": "q", "Rules": "{\"Statement\": [{\"Action\": [\"*\"]}]}"}`, 400, "IAM policy"},
		{"PUT", "/v1/acl/policy", `{"Name": "q", "Rules": "\n<<<<<<< HEAD"}`, 400, "line 2 has a merge conflict"},
		{"PUT", "/v1/acl/token", "{\n<<<<<<< HEAD\n}", 400, "line 2 has a merge conflict"},
		{"PUT", "/v1/connect/ca/configuration", `{"LeafCertTTL": "24h"}`, 400, `belong in "Config"`},
	} {
		rec := w.Call(c.method, c.path, c.body, routestest.AsManagement)
		if got := rec.Body.String() + rec.Header().Get("Warning"); rec.Code != c.code || !strings.Contains(got, c.want) {
			t.Errorf("%s %s with %q = %d %q, want %d and %q", c.method, c.path, c.body, rec.Code, got, c.code, c.want)
		}
	}
}

func TestHandler_MistakesWithEmptyResponse(t *testing.T) {
	tier.In(t, "ci:long")
	w := routestest.NewWorld(t)
	const secret = "cafebabe-0000-4000-8000-00000000cafe"
	for _, c := range []struct{ filter, header, want string }{
		{"", "Authorization: " + secret, "Bearer TOKEN"},
		{"", "Authorization: Token " + secret, "Bearer TOKEN"},
		{"", "X-Lictor-Token: " + secret, "X-Lictor-Token was ignored"},
		{"", "Authorization: Basic Yjpi", ""},
		{"", "Authorization: Bearer " + routestest.Management, ""},
		{"Status==%22healthy%22", routestest.AsManagement, "unknown Status"},
		{"Status!=Passing", routestest.AsManagement, "unknown Status"},
		{"Status==passing+or+Status==warning", routestest.AsManagement, ""},
	} {
		rec := w.Call("GET", "/v1/health/state/any?filter="+c.filter, "", c.header)
		got := rec.Header().Get("Warning")
		if rec.Code != 200 || !strings.Contains(got, c.want) || (got == "") != (c.want == "") || strings.Contains(got, secret) {
			t.Errorf("%+v: %d with the warning %q", c, rec.Code, got)
		}
	}
}
