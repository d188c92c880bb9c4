//go:build ci || release

package upgrade

import (
	"slices"
	"testing"

	"github.com/hashicorp/consul/api"

	"github.com/lictor/lictor/internal/model/people"
	"github.com/lictor/lictor/internal/model/tenancy"
	"github.com/lictor/lictor/internal/task/aclsetup"
	"github.com/lictor/lictor/test/support/cluster"
	"github.com/lictor/lictor/test/support/tier"
)

// A server validates the auth method before each login, and before it stores it.
func TestCallAs_WithRelease(t *testing.T) {
	tier.In(t, "ci:upgrade")
	t.Parallel()
	servers := startUpgradedServers(t)
	client, err := api.NewClient(&api.Config{Address: servers[0].HTTP, Token: cluster.Management})
	must(t, err)
	const admins, developers = "arn:aws:iam::123456789012:role/Admins", "arn:aws:iam::123456789012:role/Developers"
	admitted := aclsetup.People{
		ServerID: "test", Admins: []string{admins}, CallAs: map[string][]string{admins: {"developers"}, developers: {"developers"}},
	}
	plan, err := admitted.Plan(t.Context(), client)
	must(t, err)
	must(t, aclsetup.Apply(t.Context(), plan, nil))
	takeSnapshot(t, servers[2])

	for _, server := range servers {
		must(t, server.Stop())
		server.Use(lastBinary(t))
		must(t, server.Start())
		awaitHealthy(t, server)
		awaitEqualStates(t, servers)
	}
	method, _, err := client.ACL().AuthMethodRead(people.Method, nil)
	must(t, err)
	method.Description = "written by the last release"
	if method, _, err = client.ACL().AuthMethodUpdate(method, nil); err != nil {
		t.Fatalf("SAFETY: the last release rejects the logins of people: %v", err)
	}

	mapping, err := people.MappingOf(method.Config)
	must(t, err)
	entity, err := people.ParseARN(developers)
	must(t, err)
	want := people.CallName{Scope: tenancy.Default, Name: "developers"}.Role()
	if got := mapping.Roles(entity); !slices.Contains(got, want) {
		t.Errorf("after the write the roles are %q, want %s among them", got, want)
	}
}
