package httpserver_test

import (
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"

	"github.com/lictor/lictor/internal/agent/routes/routestest"
	"github.com/lictor/lictor/internal/cluster/serverport"
)

// A newer program can add fields to its reports. All other checks of a body stay.
func TestReports_UnknownFields(t *testing.T) {
	const cluster = "arn:aws:ecs:us-east-1:123456789012:cluster/prod"
	w, _, port := routestest.NewPort(t)
	send := func(route, body string) *httptest.ResponseRecorder {
		method, path, _ := strings.Cut(route, " ")
		if strings.HasPrefix(path, "/internal/") {
			return routestest.CallPort(port, serverport.Server, method, path+"?token="+routestest.Management, body)
		}
		return w.Call(method, path, body, routestest.AsManagement)
	}

	for route, report := range map[string]string{ // @ is the place of a field
		"PUT /v1/agent/connect/calls": `{@,"Service":"web","Proxy":{@,"Inbound":{@,"Codes":{"later":1}},
			"Failures":[{@,"Cause":"later","Failed":9,"Calls":9}]},
			"OldPaths":{@},"Sockets":{@,"Details":{@}},"Requests":{@,"Inbound":{"later":1}}}`,
		"PUT /v1/agent/connect/proxy/ack":              `{@,"Service":"web"}`,
		"POST /internal/connect/proxy/ack":             `{@,"Service":"web"}`,
		"POST /internal/connect/calls":                 `{@,"Node":"n2","Figures":[{@,"Total":{@}}],"Proxies":[{@}]}`,
		"POST /internal/acl/last-uses":                 `[{@}]`,
		"PUT /v1/operator/controller-status":           `{@,"Cluster":"` + cluster + `","Command":"controller","Failures":[{@,"Family":"web"}]}`,
		"PUT /v1/controller/deployments/" + cluster:    `{@,"Problems":[{@}]}`,
		"PUT /v1/controller/load-balancers/" + cluster: `{@,"Targets":[{@,"Ports":[80],"Tasks":["a"]}]}`,
		"PUT /v1/controller/targets/" + cluster:        `{@,"Services":[{@,"ECSService":"web"}]}`,
		"PUT /v1/controller/services/" + cluster:       `{@,"Services":[{@,"Name":"web"}]}`,
		"PUT /v1/controller/addresses/" + cluster:      `{@,"Tasks":[{@,"Address":"127.0.0.1","Group":"service:web"}]}`,
		"PUT /v1/controller/sidecars/" + cluster:       `{@,"Tasks":{}}`,
	} {
		for _, c := range []struct {
			name, field string
			want        int
		}{
			{name: "unknown", field: `"Added":{"List":[1]}`, want: http.StatusOK},
			{name: "repeated", field: `"Added":1,"added":2`, want: http.StatusBadRequest},
			{name: "too deep", field: `"Added":` + strings.Repeat("[", 40) + strings.Repeat("]", 40), want: http.StatusBadRequest},
			{name: "too large", field: `"Added":"` + strings.Repeat("a", 512<<10) + `"`, want: http.StatusRequestEntityTooLarge},
		} {
			if got := send(route, strings.ReplaceAll(report, "@", c.field)); got.Code != c.want {
				t.Errorf("%s with a field that is %s = %d %s, want %d", route, c.name, got.Code, got.Body, c.want)
			}
		}
	}
}

func TestReports_KnownFieldsCount(t *testing.T) {
	w := routestest.NewWorld(t)
	w.Must("PUT", "/v1/agent/connect/calls", `{"Added":1,"Service":"shop","Requests":{"ID":"proxy","Added":1,"Inbound":{"502":3}}}`, nil)
	if got := w.Call("GET", "/v1/connect/requests/shop", "", routestest.AsManagement).Body.String(); !strings.Contains(got, "502") {
		t.Errorf("the requests are %s, want the status 502", got)
	}
}
