package configapi_test

import (
	"strings"
	"testing"

	"github.com/lictor/lictor/internal/agent/routes/routestest"
	"github.com/lictor/lictor/internal/cluster/fsm"
	"github.com/lictor/lictor/internal/model/peering"
	"github.com/lictor/lictor/internal/model/tenancy"
)

func TestConfigEntries_RedirectWithoutPeering(t *testing.T) {
	const warning = "there is no peering"
	w := routestest.NewWorld(t)
	east := peering.Peering{ID: "p", Name: "east", Scope: tenancy.Default, State: peering.Active}
	_, err := w.Raft.Propose(t.Context(), fsm.PeeringSet{Peering: east})
	routestest.Check(t, err)
	owner := w.Token("owner", `service "api" { policy = "write" }`)

	for _, tc := range []struct {
		name, peer, token string
		wantWarning       bool
	}{
		{name: "unknown peer", peer: "west", token: routestest.Management, wantWarning: true},
		{name: "known peer", peer: "east", token: routestest.Management},
		{name: "token without peering:read", peer: "north", token: owner},
	} {
		t.Run(tc.name, func(t *testing.T) {
			entry := `{"Kind":"service-resolver","Name":"api","Redirect":{"Service":"api","Peer":"` + tc.peer + `"}}`
			plan := w.Call("PUT", "/v1/config-txn?dry-run", `[{"Verb":"set","Entry":`+entry+`}]`, "X-Consul-Token: "+tc.token)
			if plan.Code != 200 || strings.Contains(plan.Body.String(), warning) != tc.wantWarning {
				t.Errorf("dry run = %d %s, want 200 and warning = %t", plan.Code, plan.Body, tc.wantWarning)
			}

			write := w.Call("PUT", "/v1/config", entry, "X-Consul-Token: "+tc.token)
			got := write.Header().Get("Warning")
			if write.Code != 200 || strings.Contains(got, warning) != tc.wantWarning {
				t.Errorf("write = %d with the warning %q, want 200 and warning = %t", write.Code, got, tc.wantWarning)
			}
		})
	}
}
