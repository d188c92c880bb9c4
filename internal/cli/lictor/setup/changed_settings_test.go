package setup

import (
	"context"
	"encoding/json"
	"log/slog"
	"slices"
	"strings"
	"testing"

	"github.com/hashicorp/consul/api"

	"github.com/lictor/lictor/internal/dev/awslocal"
	"github.com/lictor/lictor/internal/model/setuprecord"
	"github.com/lictor/lictor/internal/model/taskrole"
	"github.com/lictor/lictor/internal/task/aclsetup"
	"github.com/lictor/lictor/internal/task/controller"
	"github.com/lictor/lictor/test/support/tier"
)

// lead applies the settings of a control plane once.
func (s *site) lead(e controller.Embedded) (result error) {
	ctx, cancel := context.WithCancel(s.t.Context())
	defer cancel()
	e.ClusterARN, e.NodeAddress, e.OnlySetUp, e.Client, e.Log = ecsARN, "127.0.0.1", true, s.client, slog.New(slog.DiscardHandler)
	e.Trust = controller.WithCluster(e.Trust, ecsARN, e.RolePath)
	e.OnApply = func(err error) {
		if ctx.Err() == nil {
			result = err
		}
		cancel()
	}
	s.must(e.Run(ctx))
	return result
}

// grants returns all that decides on the token of a task in a partition.
func (s *site) grants(partition string) string {
	var lines []string
	add := func(values ...any) {
		text, err := json.Marshal(values)
		s.must(err)
		lines = append(lines, string(text))
	}
	acl, opts := s.client.ACL(), &api.QueryOptions{Partition: partition}
	m, _, err := acl.AuthMethodRead(aclsetup.DefaultServiceMethod, opts)
	s.must(err)
	add(m.MaxTokenTTL, m.NamespaceRules)
	for key, value := range m.Config {
		if on, isBool := value.(bool); on || !isBool {
			add(key, value)
		}
	}
	rules, _, err := acl.BindingRuleList(m.Name, opts)
	s.must(err)
	for _, r := range rules {
		add(r.Selector, r.BindType, r.BindName)
	}
	policies, _, err := acl.PolicyList(opts)
	s.must(err)
	for _, entry := range policies {
		if setuprecord.IsPolicy(entry.Name) { // It has only comments.
			continue
		}
		p, _, err := acl.PolicyRead(entry.ID, opts)
		s.must(err)
		add(p.Name, p.Rules)
	}
	slices.Sort(lines)
	return strings.Join(lines, "\n")
}

func TestPlane_ChangedSettingsEqualNewCluster(t *testing.T) {
	tier.In(t, "ci:long")
	changed := newSite(t, awslocal.Demo())
	changed.must(changed.lead(controller.Embedded{ServerID: "a.lictor"}))
	trust := taskrole.Trust{Cluster: "prod", Roles: roleList{demoRoles + "a": {"web.shop"}}}
	for i, e := range []controller.Embedded{
		{ServerID: "a.lictor", Partition: "default", Trust: trust, PublishedConsulECS: []string{demoRoles + "a"}},
		{ServerID: "a.lictor", Partition: "default", Strict: new(false)},
		{ServerID: "b.lictor", Partition: "default", Strict: new(true)},
		{ServerID: "b.lictor", Partition: "team", Trust: trust},
	} {
		fresh := newSite(t, awslocal.Demo())
		fresh.must(fresh.lead(e))
		changed.must(changed.lead(e))
		if got, want := changed.grants(e.Partition), fresh.grants(e.Partition); got != want {
			t.Errorf("after change %d:\n%s\nwant, as in a new cluster:\n%s", i, got, want)
		}
	}
	if changed.lead(controller.Embedded{Partition: "1shop"}) == nil {
		t.Error("OnApply got nil for a setup that fails, want its error")
	}
}

func TestPlane_PartitionKeepsIdentitiesOfMovedCluster(t *testing.T) {
	s := newSite(t, awslocal.Demo())
	s.must(s.lead(controller.Embedded{ServerID: "a.lictor"}))
	// consul-ecs controller does this when it gets the partition later.
	_, _, err := s.client.ACL().PolicyCreate(new(aclsetup.CrossNamespacePolicy("default")), nil)
	s.must(err)
	s.must(aclsetup.LinkCrossNamespacePolicy(t.Context(), s.client, "default"))
	s.must(s.lead(controller.Embedded{ServerID: "a.lictor", Partition: "default"}))
	if got := s.grants("default"); strings.Contains(got, "BindNamespace") {
		t.Errorf("grants() = %s, want no namespace rule", got)
	}
}

func TestPlane_FormerPartitionLosesTrust(t *testing.T) {
	s := newSite(t, awslocal.Demo())
	s.must(s.lead(controller.Embedded{ServerID: "a.lictor"}))
	want := map[string]string{"default": strings.Replace(s.grants("default"), demoRoles+"consul-ecs/*", aclsetup.PlaceholderRole, 1)}
	for _, partition := range []string{"", "team"} {
		s.must(s.lead(controller.Embedded{
			ServerID: "a.lictor", Partition: partition, PublishedConsulECS: []string{demoRoles + "a"},
			Trust: taskrole.Trust{Cluster: "prod", Roles: roleList{demoRoles + "a": {"web"}}},
		}))
	}
	want["team"] = s.grants("team")
	plan, err := aclsetup.PlanePartitions{"team"}.Plan(t.Context(), s.client)
	s.must(err)
	s.must(aclsetup.Apply(t.Context(), plan, nil))
	for partition := range want {
		if got := s.grants(partition); got != want[partition] {
			t.Errorf("grants(%s) = %s, want %s", partition, got, want[partition])
		}
	}
}
