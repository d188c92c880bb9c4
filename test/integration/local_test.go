//go:build ci || release

package integration

import (
	"errors"
	"testing"

	"github.com/hashicorp/consul/api"

	"github.com/lictor/lictor/test/support/tier"
)

// Registrations missing in a restored snapshot are repeated at once by the agent, without waiting for the next periodic
// comparison.
func TestRestore_LocalRegistrations(t *testing.T) {
	tier.In(t, "ci:race")
	t.Parallel()
	_, clients := meshAgents(t)
	must := func(err error) {
		t.Helper()
		if err != nil {
			t.Fatal(err)
		}
	}
	for _, name := range []string{"first", "second", "third"} {
		saved, _, err := clients[0].Snapshot().Save(nil)
		must(err)
		for _, agent := range clients {
			must(agent.Agent().ServiceRegister(&api.AgentServiceRegistration{Name: name}))
		}
		must(errors.Join(clients[0].Snapshot().Restore(nil, saved), saved.Close()))
		q := &api.QueryOptions{WaitTime: soon}
		for {
			found, meta, err := clients[0].Catalog().Service(name, "", q)
			must(err)
			if len(found) == len(clients) {
				break
			}
			if meta.LastIndex == q.WaitIndex {
				t.Fatalf("%s: %d of %d instances are in the catalog", name, len(found), len(clients))
			}
			q.WaitIndex = meta.LastIndex
		}
	}
}
