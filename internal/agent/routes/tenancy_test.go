package routes_test

import (
	"testing"

	"github.com/lictor/lictor/internal/agent/routes/routestest"
)

// DisableGossip has no effect, but Terraform compares the response with its configuration.
func TestPartition_DisableGossip(t *testing.T) {
	w := routestest.NewWorld(t)
	rec := w.Call("PUT", "/v1/partition", `{"Name":"east","DisableGossip":true}`, routestest.AsManagement)
	if want := `299 - "DisableGossip has no effect: all agents are members of one gossip pool"`; rec.Code != 200 || rec.Header().Get("Warning") != want {
		t.Errorf("%d %s, warning %q", rec.Code, rec.Body, rec.Header().Get("Warning"))
	}
	p, _, err := w.Client(routestest.Management).Partitions().Read(t.Context(), "east", nil)
	if err != nil || p == nil || !p.DisableGossip {
		t.Errorf("read %+v, %v, want DisableGossip", p, err)
	}
}
