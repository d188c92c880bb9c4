package controller

import (
	"bytes"
	"io"
	"net/http"
	"testing"

	"github.com/hashicorp/consul/api"

	"github.com/lictor/lictor/internal/auth/awsiam"
	"github.com/lictor/lictor/internal/model/taskrole"
	"github.com/lictor/lictor/internal/task/aclsetup"
	"github.com/lictor/lictor/test/support/localserver"
	"github.com/lictor/lictor/test/support/tier"
)

// createMethod creates the auth method of services as an admin, with one rule.
func (s *site) createMethod(trusted, selector string) {
	tasks := aclsetup.Tasks{Names: aclsetup.Names{}.OrDefault(), Trusted: []string{roleARN(accounts[0], trusted)}}
	s.must(s.admin.ACL().AuthMethodCreate(new(tasks.ServiceMethod()), nil))
	rule := tasks.ServiceRule()
	rule.Selector = selector
	s.must(s.admin.ACL().BindingRuleCreate(&rule, nil))
}

func (s *site) logsInAsAgent(role string) bool {
	bearer, err := awsiam.NewBearerToken(s.Context(), s.signers[roleARN(accounts[0], role)])
	s.must(err)
	_, _, err = s.admin.ACL().Login(&api.ACLLoginParams{AuthMethod: aclsetup.DefaultClientMethod, BearerToken: bearer.Reveal()}, s.write())
	return err == nil
}

func TestSetUp_SelectorLimitsNewRules(t *testing.T) {
	tier.In(t, "ci:long")
	s := newSite(t, "")
	s.createMethod("first/*", `entity_tags["`+taskrole.TagServiceName+`"] not matches "^dev-"`)
	s.must(s.restart(firstAccount(withToken), runningTasks{}))
	s.wantLogin("prod-gateway", "token, service prod-gateway, gateway")
	s.wantLogin("dev-gateway", "")

	s.must(s.restart(firstAccount(withAgents), runningTasks{}))
	if prod, dev := s.logsInAsAgent("prod-web"), s.logsInAsAgent("dev-web"); !prod || dev {
		t.Errorf("SAFETY: a client agent logs in as prod-web: %t, and as dev-web: %t; want only the first", prod, dev)
	}
}

func TestSetUp_AdminsGatewayRuleAndPath(t *testing.T) {
	tier.In(t, "ci:long")
	s := newSite(t, "")
	s.createMethod("first/prod-*", "")
	s.editMethod(func(config map[string]any) {
		config["IAMEntityTags"] = []string{taskrole.TagServiceName, taskrole.TagGatewayKind}
	})
	s.must(s.admin.ACL().BindingRuleCreate(&api.ACLBindingRule{
		AuthMethod: serviceMethod, BindType: "role", BindName: "our-gateways",
		Selector: `entity_name == "edge" and entity_tags["` + taskrole.TagGatewayKind + `"] == "mesh-gateway"`,
	}, nil))
	s.must(s.restart(firstAccount(withToken), runningTasks{}))
	s.wantLogin("prod-gateway", "token, service prod-gateway")
	s.wantLogin("dev-web", "")
}

func (s *site) snapshot() (restore func()) {
	reader, _, err := s.admin.Snapshot().Save(nil)
	s.must(err)
	data, err := io.ReadAll(reader)
	s.must(err, reader.Close())
	return func() { s.must(s.admin.Snapshot().Restore(nil, bytes.NewReader(data))) }
}

// The servers have lost their data, and an admin restores them while the controller sets them up.
func TestSetUp_RestoreBeforeEachWrite(t *testing.T) {
	tier.In(t, "ci:long")
	s, set := newSite(t, ""), firstAccount(withToken)
	set.trust.Roles = map[string][]string{roleARN(set.account, "prod-listed"): {"prod-listed"}}
	loseData := s.snapshot()

	s.must(s.restart(set, runningTasks{}))
	rule := s.rules(taskrole.TagServiceName)[0]
	rule.Selector = prodSelector
	s.must(s.admin.ACL().BindingRuleUpdate(rule, nil))
	s.must(s.admin.ACL().BindingRuleDelete(s.rules("mesh-gateway")[0].ID, nil))
	s.must(s.admin.ACL().TokenUpdate(&api.ACLToken{AccessorID: "00000000-0000-0000-0000-000000000002"}, nil))
	s.editMethod(func(config map[string]any) {
		delete(config, taskrole.ConfigKey)
		config["BoundIAMPrincipalARNs"] = []string{roleARN(set.account, "second/*"), roleARN(set.account, "first/dev-*")}
	})
	role, _, err := s.admin.ACL().RoleReadByName(gatewayRole("api-gateway"), nil)
	s.must(err)
	s.must(s.admin.ACL().RoleDelete(role.ID, nil))
	rules := len(s.rules(""))
	restore := s.snapshot()

	for before, restored := 0, true; restored && !t.Failed(); before++ {
		t.Log("a restore before write", before)
		loseData()
		restored = false
		writes := 0
		c := s.newController(set, runningTasks{})
		c.consul = s.client(localserver.Management, func(r *http.Request) error {
			if r.Method == http.MethodGet {
				return nil
			}
			if writes == before {
				restore()
				restored = true
			}
			writes++
			return nil
		})
		_ = start(t.Context(), c) // A write may fail, since its object is gone.
		if !restored {
			return
		}

		s.must(c.round(t.Context()))
		s.wantLogin("prod-other", "token, service prod-other")
		for _, excluded := range []string{"prod-web", "dev-web", "dev-gateway", "prod-listed"} {
			s.wantLogin(excluded, "")
		}
		role, _, _ = s.admin.ACL().RoleReadByName(gatewayRole("api-gateway"), nil)
		if role != nil && len(role.Policies) > 0 || s.anonymousReads() || len(s.rules("")) != rules {
			t.Errorf("SAFETY: the deleted role is %v, anonymousReads() = %t, and there are %d rules, want %d",
				role, s.anonymousReads(), len(s.rules("")), rules)
		}
	}
}
