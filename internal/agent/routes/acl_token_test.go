package routes_test

import (
	"testing"
	"time"

	"github.com/hashicorp/consul/api"

	"github.com/lictor/lictor/internal/agent/routes/routestest"
)

// Terraform replaces a token if the response has another spelling of the accessor or expiration time.
func TestToken_ReturnedAsWritten(t *testing.T) {
	w := routestest.NewWorld(t)
	client := w.Client(routestest.Management).ACL()
	const accessor = "6F1B3E5C-0D0A-4B9E-9C55-A0B1C2D3E4F5"
	end := time.Now().Add(time.Hour).In(time.FixedZone("", 2*60*60)).Format(time.RFC3339)
	parsed, err := time.Parse(time.RFC3339, end)
	if err != nil {
		t.Fatal(err)
	}
	check := func(action string, token *api.ACLToken, err error) {
		t.Helper()
		if err != nil {
			t.Fatalf("%s: %v", action, err)
		}
		if got := token.ExpirationTime.Format(time.RFC3339); token.AccessorID != accessor || got != end || token.NodeIdentities[0].Datacenter != "DC1" {
			t.Errorf("%s: got accessor %s, end %s, %+v, want %s, %s", action, token.AccessorID, got, token.NodeIdentities[0], accessor, end)
		}
	}
	want := &api.ACLToken{AccessorID: accessor, ExpirationTime: &parsed, NodeIdentities: []*api.ACLNodeIdentity{{NodeName: "n", Datacenter: "DC1"}}}
	token, _, err := client.TokenCreate(want, nil)
	check("create", token, err)
	token, _, err = client.TokenRead(accessor, nil)
	check("read", token, err)
	want.Description = "changed"
	token, _, err = client.TokenUpdate(want, nil)
	check("update", token, err)
	token, _, err = client.TokenRead(accessor, nil)
	check("read after the update", token, err)
}
