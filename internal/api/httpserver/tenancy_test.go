//go:build ci || release

package httpserver_test

import (
	"testing"

	"github.com/hashicorp/consul/api"

	"github.com/lictor/lictor/internal/agent/routes/routestest"
	"github.com/lictor/lictor/test/support/tier"
)

func TestNamespaces_MarkedForDeletion(t *testing.T) {
	tier.In(t, "ci:long")
	w := routestest.NewWorld(t)
	c := w.Client(routestest.Management)
	n, _, err := c.Namespaces().Create(&api.Namespace{Name: "team"}, nil)
	routestest.Check(t, err)
	p, _, err := c.Partitions().Create(t.Context(), &api.Partition{Name: "east"}, nil)
	routestest.Check(t, err)
	if n.DeletedAt != nil || p.DeletedAt != nil {
		t.Fatalf("new ones are marked: %+v %+v", n, p)
	}
	for _, target := range []string{"/v1/namespace/team", "/v1/partition/east"} {
		rec := w.Call("DELETE", target, "", routestest.AsManagement)
		if rec.Code != 200 || rec.Body.String() != "" {
			t.Errorf("DELETE %s: %d %q", target, rec.Code, rec.Body)
		}
	}
	n, _, err = c.Namespaces().Read("team", nil)
	routestest.Check(t, err)
	p, _, err = c.Partitions().Read(t.Context(), "east", nil)
	routestest.Check(t, err)
	if n == nil || n.DeletedAt == nil || p == nil || p.DeletedAt == nil {
		t.Fatalf("no mark: %+v %+v", n, p)
	}
	_, _, err = c.Namespaces().Update(n, nil) // with the values read before, including DeletedAt
	routestest.WantError(t, err, `400 (Namespace "team" is marked for deletion)`)
	_, err = c.Namespaces().Delete("default", nil)
	routestest.WantError(t, err, `400 (Cannot delete the "default" namespace)`)
	_, err = c.Namespaces().Delete("nope", nil)
	routestest.WantError(t, err, "404 (Namespace not found)")
	_, err = c.Partitions().Delete(t.Context(), "nope", nil)
	routestest.WantError(t, err, "404 (Partition not found)")
}

// A token can read its own partition, and no other.
func TestPartitions_ReadByOwnToken(t *testing.T) {
	tier.In(t, "ci:long")
	c := newFixture(t, "")
	for _, tc := range []struct {
		who  caller
		name string
		code int
	}{
		{otherPartition, "pay", 200}, {otherPartition, "PAY", 200}, {otherPartition, "default", 403}, {otherPartition, "gone", 403},
		{unrelated, "default", 200}, {unrelated, "pay", 403}, {nobody, "default", 403}, {nobody, "pay", 403},
	} {
		if rec := c.Call("GET", "/v1/partition/"+tc.name, "", "X-Consul-Token: "+c.secrets[tc.who]); rec.Code != tc.code {
			t.Errorf("%s by %s: %d %s", tc.name, callerNames[tc.who], rec.Code, rec.Body)
		}
	}
}
