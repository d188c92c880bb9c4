//go:build ci || release

package upgrade

import (
	"errors"
	"net/http"
	"testing"

	"github.com/hashicorp/consul/api"

	"github.com/lictor/lictor/internal/model/people"
	"github.com/lictor/lictor/internal/task/aclsetup"
	"github.com/lictor/lictor/test/support/cluster"
	"github.com/lictor/lictor/test/support/programs"
	"github.com/lictor/lictor/test/support/tier"
)

// The module's servers repeat their plan, so call_as can come with the upgrade. Until it is complete, the logins stay as they were.
func TestCallAs_DuringTheUpgrade(t *testing.T) {
	tier.In(t, "ci:upgrade")
	t.Parallel()
	servers := startServers(t, programs.LastRelease)
	client, err := api.NewClient(&api.Config{Address: servers[0].HTTP, Token: cluster.Management})
	must(t, err)
	const role = "arn:aws:iam::123456789012:role/Admins"
	admitted := aclsetup.People{ServerID: "test", Admins: []string{role}}
	apply := func() error {
		plan, err := admitted.Plan(t.Context(), client)
		if err != nil {
			return err
		}
		return aclsetup.Apply(t.Context(), plan, nil)
	}
	modifyIndex := func() uint64 {
		method, _, err := client.ACL().AuthMethodRead(people.Method, nil)
		must(t, err)
		return method.ModifyIndex
	}
	await(t, "the logins of people", apply)
	before := modifyIndex()

	upgrade(t, servers[0])
	awaitHealthy(t, servers[0])
	makeLeader(t, servers[0])
	admitted.CallAs = map[string][]string{role: {"developers"}}
	err = apply()
	if status, _ := errors.AsType[api.StatusError](err); status.Code != http.StatusServiceUnavailable || modifyIndex() != before {
		t.Fatalf("SAFETY: call_as beside older servers = %v, want 503 and no change of the auth method", err)
	}

	for _, server := range servers[1:] {
		upgrade(t, server)
		awaitHealthy(t, server)
	}
	await(t, "call_as after the upgrade", apply)
	if modifyIndex() == before {
		t.Error("the auth method has not changed after the upgrade")
	}
}
