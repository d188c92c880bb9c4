package routes_test

import (
	"strings"
	"testing"

	"github.com/lictor/lictor/internal/agent/routes/routestest"
)

func TestQueryRoutes_WarnOfOtherDatacenters(t *testing.T) {
	w := routestest.NewWorld(t)
	var stored struct{ ID string }
	w.Must("POST", "/v1/query", `{"Name":"stored","Service":{"Service":"web"}}`, &stored)

	for _, tc := range []struct {
		name, failover string
		wantWarning    bool
	}{
		{name: "none", failover: `{}`},
		{name: "peer", failover: `{"Targets":[{"Peer":"east"}]}`},
		{name: "own", failover: `{"Targets":[{"Datacenter":"DC1"}]}`},
		{name: "nearest", failover: `{"NearestN":2}`, wantWarning: true},
		{name: "list", failover: `{"Datacenters":["dc1","dc2"]}`, wantWarning: true},
		{name: "target", failover: `{"Targets":[{"Peer":"east"},{"Datacenter":"dc2"}]}`, wantWarning: true},
	} {
		for method, path := range map[string]string{"POST": "/v1/query", "PUT": "/v1/query/" + stored.ID} {
			body := `{"Name":"` + method + tc.name + `","Service":{"Service":"web","Failover":` + tc.failover + `}}`
			rec := w.Call(method, path, body, routestest.AsManagement)
			got := rec.Header().Get("Warning")
			if rec.Code != 200 || strings.Contains(got, "other datacenters") != tc.wantWarning {
				t.Errorf("%s %s = %d with the warning %q, want 200 and warning = %t", method, body, rec.Code, got, tc.wantWarning)
			}
		}
	}
}
