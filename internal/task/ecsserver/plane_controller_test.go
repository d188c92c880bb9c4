package ecsserver

import (
	"reflect"
	"testing"

	"github.com/lictor/lictor/internal/model/taskrole"
)

// Controllers that share an auth method would otherwise replace each other's trust in every round.
func TestPlane_OneTrustForAPartition(t *testing.T) {
	p := &plane{trust: taskrole.Trust{Cluster: "prod"}, config: &PlaneConfig{Controller: []ControlledCluster{
		{ARN: "arn:aws:ecs:us-east-1:111111111111:cluster/a", RolePath: "/prod/"},
		{ARN: "arn:aws:ecs:us-east-1:111111111111:cluster/b", Partition: "default"},
		{ARN: "arn:aws:ecs:us-east-1:222222222222:cluster/c", Partition: "team"},
	}}}
	const account = "arn:aws:iam::111111111111:"
	want := taskrole.Trust{
		Cluster: "prod", Accounts: []string{account + "root"}, KeepBound: []string{account + "role/consul-ecs/*", account + "role/prod/*"},
	}
	for _, partition := range []string{"", "default"} {
		if got := p.trustIn(partition); !reflect.DeepEqual(got, want) {
			t.Errorf("trustIn(%q) = %+v, want %+v", partition, got, want)
		}
	}
}

func TestPlane_TrustsAccountsOfControllers(t *testing.T) {
	access, err := parseAccess(`{"ServerID": "a.lictor", "RolePath": "/prod/", "Controllers": [
		{"role": "arn:aws:iam::222222222222:role/c", "cluster": "arn:aws:ecs:us-east-1:222222222222:cluster/c"}]}`)
	p := &plane{trust: taskrole.Trust{Cluster: "prod"}, config: &PlaneConfig{}, access: access}
	if got, want := p.trustIn("").Accounts, []string{"arn:aws:iam::222222222222:root"}; err != nil || !reflect.DeepEqual(got, want) {
		t.Errorf("trusted accounts = %q, %v, want %q", got, err, want)
	}
}

func TestPlane_RolesWithoutAController(t *testing.T) {
	env := map[string]string{taskrole.RolesVariable: `{"arn:aws:iam::111111111111:role/a": ["a"]}`}
	if _, err := readTrust(false, func(name string) string { return env[name] }); err == nil {
		t.Error("readTrust() = nil, want an error for a list that nothing would store")
	}
}
