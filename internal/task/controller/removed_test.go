package controller

import (
	"context"
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/hashicorp/consul/api"

	"github.com/lictor/lictor/internal/model/ecsstatus"
	"github.com/lictor/lictor/internal/model/setuprecord"
	"github.com/lictor/lictor/internal/model/taskrole"
	"github.com/lictor/lictor/internal/task/aclsetup"
	"github.com/lictor/lictor/test/support/testkit"
	"github.com/lictor/lictor/test/support/tier"
)

// These tests have the cases that the stories lack.

func firstAccount(kind controllerKind) settings {
	return settings{kind: kind, account: accounts[0], path: "first"}
}

func (s *site) restart(set settings, tasks taskLister) error {
	return start(s.Context(), s.newController(set, tasks))
}

func (s *site) wantLogin(role, want string) {
	s.Helper()
	if got := s.login(accounts[0], role); got != want {
		s.Errorf("SAFETY: login of %s = %q, want %q", role, got, want)
	}
}

func TestRound_WritesNothing(t *testing.T) {
	tier.In(t, "ci:long")
	for _, kind := range []controllerKind{builtIn, withToken, withAgents} {
		s := newSite(t, "team")
		set := firstAccount(kind)
		set.trust = taskrole.Trust{Cluster: "prod", Roles: map[string][]string{roleARN(set.account, "prod-listed"): {"prod-listed"}}}
		c := s.newController(set, tasksIn("shop"))
		s.must(start(t.Context(), c))
		s.writes = nil
		s.must(c.round(t.Context()))
		if len(s.writes) > 0 {
			t.Errorf("a round of %s has written %q, want nothing", kind, s.writes)
		}
	}
}

func TestSetUp_CrashAtEachWrite(t *testing.T) {
	tier.In(t, "ci:long")
	s := newSite(t, "")
	for writes, crashed := 0, true; crashed; writes++ {
		s.partition = fmt.Sprint("team-", writes)
		s.writesLeft = writes
		crashed = s.restart(firstAccount(builtIn), nil) != nil
		s.writesLeft = -1
		s.must(s.restart(firstAccount(builtIn), nil))
		s.wantLogin("dev-gateway", "token, service dev-gateway, catalog, gateway")
	}
}

func TestSetUp_MethodOfSomebodyElse(t *testing.T) {
	tier.In(t, "ci:long")
	for _, tc := range []struct {
		kind                  controllerKind
		selector              string // "" is for an auth method without a rule
		prodGateway, devTasks string
	}{
		{kind: withAgents, prodGateway: "token, service prod-gateway", devTasks: "token, service dev-web"},
		{kind: withToken, prodGateway: "token, service prod-gateway, gateway", devTasks: "token, service dev-web"},
		{kind: builtIn, selector: prodSelector, prodGateway: "token, service prod-gateway, catalog, gateway"},
	} {
		s := newSite(t, "default")
		tasks := aclsetup.Tasks{Names: aclsetup.Names{}.OrDefault(), Trusted: []string{roleARN(accounts[0], "second/*")}}
		s.must(s.admin.ACL().AuthMethodCreate(new(tasks.ServiceMethod()), nil))
		if tc.selector != "" {
			rule := tasks.ServiceRule()
			rule.Selector = tc.selector
			s.must(s.admin.ACL().BindingRuleCreate(&rule, nil))
		}
		s.must(s.restart(firstAccount(tc.kind), nil))
		s.wantLogin("prod-gateway", tc.prodGateway)
		s.wantLogin("dev-web", tc.devTasks)
	}
}

func TestSetUp_NewPartitionKeepsSelector(t *testing.T) {
	tier.In(t, "ci:long")
	s := newSite(t, "")
	s.must(s.restart(firstAccount(builtIn), nil))
	rule := s.rules(taskrole.TagServiceName)[0]
	rule.Selector = prodSelector
	s.must(s.admin.ACL().BindingRuleUpdate(rule, nil))

	s.partition = "default"
	s.must(s.restart(firstAccount(builtIn), nil))
	s.wantLogin("prod-web", "token, service prod-web, catalog")
	s.wantLogin("dev-web", "")

	method := s.method()
	method.NamespaceRules = nil
	s.must(s.admin.ACL().AuthMethodUpdate(method, nil))
	s.must(s.restart(firstAccount(builtIn), nil))
	if rules := s.method().NamespaceRules; len(rules) > 0 {
		t.Errorf("SAFETY: the deleted namespace rule has returned: %v", rules[0])
	}
}

func TestLogins_AdminsRestrictionsStay(t *testing.T) {
	tier.In(t, "ci:long")
	s := newSite(t, "")
	signs := func(id string) bool {
		signer := s.signers[roleARN(accounts[0], "prod-web")]
		signer.ServerIDHeaderValue, signer.Self = id, nil
		_, err := s.loginAs(signer)
		return err == nil
	}
	set := firstAccount(builtIn)
	set.weaker = []string{roleARN(accounts[0], "prod-web")}
	s.must(s.restart(set, nil))
	if !signs("") {
		t.Fatal("a role of published_consul_ecs cannot log in without a server ID")
	}
	s.editMethod(func(config map[string]any) {
		delete(config, taskrole.WeakerRolesKey)
		config["ServerIDHeaderValue"] = "new.lictor"
	})
	for _, set.strict = range []*bool{nil, new(true), new(false)} {
		s.must(s.restart(set, nil))
		if signs("") || signs(planeID) || !signs("new.lictor") {
			t.Errorf("SAFETY: the admin's server ID is not the only one: %v", s.method().Config)
		}
	}

	method := s.method()
	if method.MaxTokenTTL != 0 {
		t.Errorf("MaxTokenTTL = %v with strict = false, want none", method.MaxTokenTTL)
	}
	method.MaxTokenTTL = time.Hour
	method.Config["SingleUseTokens"] = true
	s.must(s.admin.ACL().AuthMethodUpdate(method, nil))
	s.must(s.restart(set, nil))
	if weaknesses := aclsetup.Weaknesses(s.method()); len(weaknesses) > 0 {
		t.Errorf("SAFETY: the auth method that the admin made strict %v", weaknesses)
	}
}

// tasksIn is a running task with the tags of a namespace in the partition team.
type tasksIn string

func (name tasksIn) running(context.Context) ([]ecsTask, error) {
	return []ecsTask{{id: "t1", partition: "team", namespace: string(name)}}, nil
}

func (tasksIn) ended(context.Context, []string) ([]string, error)     { return nil, nil }
func (tasksIn) failures(context.Context) ([]ecsstatus.Failure, error) { return nil, nil }

func TestNamespaces_CreatedOnce(t *testing.T) {
	tier.In(t, "ci:long")
	s, set := newSite(t, "team"), firstAccount(withToken)
	inShop := &api.QueryOptions{Partition: "team", Namespace: "shop"}
	defaults := func(name string) int {
		ns, _, err := s.admin.Namespaces().Read(name, s.read())
		s.must(err)
		if ns == nil {
			return -1
		}
		return len(ns.ACLs.PolicyDefaults)
	}
	s.must(s.restart(set, tasksIn("shop")))
	role, _, err := s.admin.ACL().RoleReadByName(ecsstatus.TerminatingGatewayRole, inShop)
	if role == nil || len(role.Policies) > 0 || defaults("shop") != 1 || defaults("default") != 1 {
		t.Fatalf("role = %v, %v; default policies: %d and %d; want an empty role, 1 and 1", role, err, defaults("shop"), defaults("default"))
	}

	s.must(s.admin.ACL().RoleDelete(role.ID, &api.WriteOptions{Partition: "team", Namespace: "shop"}))
	s.must(s.admin.Namespaces().Update(&api.Namespace{Name: "default", ACLs: &api.NamespaceACLConfig{}}, s.write()))
	s.must(s.restart(set, tasksIn("shop")))
	if role, _, _ = s.admin.ACL().RoleReadByName(ecsstatus.TerminatingGatewayRole, inShop); role != nil || defaults("default") != 0 {
		t.Errorf("SAFETY: role = %v, default policies = %d, want none", role, defaults("default"))
	}

	s.must(s.admin.Namespaces().Delete("shop", s.write()))
	testkit.Eventually(t, "the namespace is deleted", func() bool { return defaults("shop") < 0 })
	err = s.restart(set, tasksIn("shop"))
	if !strings.Contains(fmt.Sprint(err), "lictor setup -repair -partition team") || defaults("shop") >= 0 {
		t.Errorf("SAFETY: after the deletion, the error is %v and the namespace exists: %t", err, defaults("shop") >= 0)
	}
}

// The defaults of the default namespace also apply to the anonymous token. Only the commands add to them, like the published ones.
func TestNamespaces_BuiltInControllerAddsNoDefault(t *testing.T) {
	tier.In(t, "ci:long")
	s := newSite(t, "default")
	s.must(s.restart(firstAccount(builtIn), runningTasks{}))
	if s.anonymousReads() {
		t.Error("SAFETY: the anonymous token reads the catalog")
	}
}

func TestRound_DeletedPartitionReturnsEmpty(t *testing.T) {
	tier.In(t, "ci:long")
	s, set := newSite(t, "team"), firstAccount(withToken)
	c := s.newController(set, runningTasks{})
	s.must(start(t.Context(), c))
	s.must(s.admin.Partitions().Delete(t.Context(), "team", nil))
	testkit.Eventually(t, "the partition is deleted", func() bool {
		partition, _, _ := s.admin.Partitions().Read(t.Context(), "team", nil)
		return partition == nil
	})

	err := c.round(t.Context())
	if report := ecsstatus.Shorten(fmt.Sprint(err)); !strings.Contains(report, "lictor setup -repair -partition team") || !s.hasNode(set) {
		t.Errorf("the round reports %q, and has restored the node: %t; want a repair and the node", report, s.hasNode(set))
	}
	s.wantLogin("prod-web", "")
}

// The controllers of all partitions share the anonymous token.
func TestSetUp_AnonymousTokenInNewPartition(t *testing.T) {
	tier.In(t, "ci:long")
	for name, remove := range map[string]func(s *site, token *api.ACLToken){
		"deleted policy": func(s *site, token *api.ACLToken) { s.must(s.admin.ACL().PolicyDelete(token.Policies[0].ID, nil)) },
		"detached policy, without a record": func(s *site, token *api.ACLToken) {
			token.Policies = nil
			s.must(s.admin.ACL().TokenUpdate(token, nil))
			record, _, err := s.admin.ACL().PolicyReadByName(setuprecord.PolicyName(""), nil)
			s.must(err)
			s.must(s.admin.ACL().PolicyDelete(record.ID, nil))
		},
	} {
		s := newSite(t, "")
		s.must(s.restart(firstAccount(withToken), runningTasks{}))
		token, _, err := s.admin.ACL().TokenReadSelf(&api.QueryOptions{Token: "anonymous"})
		s.must(err)
		remove(s, token)

		s.partition = "team"
		s.must(s.restart(firstAccount(withToken), runningTasks{}))
		s.wantLogin("prod-web", "token, service prod-web")
		if s.anonymousReads() {
			t.Errorf("SAFETY: %s: the anonymous token reads the catalog again", name)
		}
	}
}
