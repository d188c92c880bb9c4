package controller

import (
	"log/slog"
	"net/http"
	"slices"
	"strings"
	"testing"

	"github.com/hashicorp/consul/api"

	"github.com/lictor/lictor/internal/model/ecsstatus"
	"github.com/lictor/lictor/internal/task/aclsetup"
	"github.com/lictor/lictor/internal/task/ecsconfig"
	"github.com/lictor/lictor/internal/task/taskenv"
	"github.com/lictor/lictor/test/support/localserver"
	"github.com/lictor/lictor/test/support/testkit"
	"github.com/lictor/lictor/test/support/tier"
)

// site is a server with the controllers of two accounts, which share a partition.
type site struct {
	*testing.T
	client      *api.Client
	transport   http.RoundTripper
	controllers []*controller
	writes      []string // the paths of the requests that can reach raft
}

func newSite(t *testing.T, logins *aclsetup.Logins) *site {
	server := localserver.Start(t)
	client, err := api.NewHttpClient(&http.Transport{}, api.TLSConfig{CAFile: server.Files.CA})
	s := &site{T: t}
	s.must(err)
	s.transport = client.Transport
	client.Transport = s
	s.client, err = api.NewClient(&api.Config{Address: server.URL(), Token: localserver.Management, HttpClient: client})
	s.must(err)

	for _, account := range []string{"123456789012", "222222222222"} {
		c := &controller{
			Env:    taskenv.Env{Log: slog.New(slog.DiscardHandler), Config: &ecsconfig.Config{Dataplane: true}},
			consul: s.client, tasks: runningTasks{}, logins: logins, partition: readTeam.Partition,
			clusterARN: strings.Replace(clusterARN, "123456789012", account, 1), nodeAddress: "127.0.0.1",
		}
		s.must(c.setUp(t.Context()))
		s.controllers = append(s.controllers, c)
	}
	s.round()
	return s
}

var readTeam, writeTeam = &api.QueryOptions{Partition: "team"}, &api.WriteOptions{Partition: "team"}

func (s *site) RoundTrip(r *http.Request) (*http.Response, error) {
	if r.Method != http.MethodGet && r.URL.Path != "/v1/operator/controller-status" {
		s.writes = append(s.writes, r.URL.Path)
	}
	return s.transport.RoundTrip(r)
}

// must ends the test if one of a call's results is an error.
func (s *site) must(results ...any) {
	s.Helper()
	for _, result := range results {
		if err, ok := result.(error); ok {
			s.Fatal(err)
		}
	}
}

func (s *site) round() (writes []string) {
	s.writes = nil
	for _, c := range s.controllers {
		s.must(c.round(s.Context()))
	}
	return s.writes
}

// rule returns the binding rule with a text in its bind name, or nil.
func (s *site) rule(text string) *api.ACLBindingRule {
	rules, _, err := s.client.ACL().BindingRuleList(aclsetup.DefaultServiceMethod, readTeam)
	s.must(err)
	if i := slices.IndexFunc(rules, func(r *api.ACLBindingRule) bool { return strings.Contains(r.BindName, text) }); i >= 0 {
		return rules[i]
	}
	return nil
}

func (s *site) meshGatewayRole() *api.ACLRole {
	role, _, err := s.client.ACL().RoleReadByName(gatewayRole("mesh-gateway"), readTeam)
	s.must(err)
	return role
}

func (s *site) checkRestored(deleted string) {
	s.Helper()
	s.round()
	for _, c := range s.controllers {
		plan, err := c.resources().Plan(s.Context(), s.client)
		s.must(err)
		node, _, err := s.client.Catalog().Node(c.clusterARN, readTeam)
		s.must(err)
		if rule := s.rule(aclsetup.TagServiceName); len(plan) > 0 || node == nil || rule == nil {
			s.Fatalf("a round after the deletion of %s: missing changes = %v, node = %v, rule of services = %v", deleted, plan, node, rule)
		}
	}
	if writes := s.round(); len(writes) > 0 {
		s.Errorf("the second round after the deletion of %s has written %q, want nothing", deleted, writes)
	}
}

func TestRound_RestoresDeletedObjects(t *testing.T) {
	tier.In(t, "ci:long")
	for name, logins := range map[string]*aclsetup.Logins{"with a token": nil, "built in": {StrictIfNew: true, ServerID: "a.lictor"}} {
		t.Run(name, func(t *testing.T) {
			s := newSite(t, logins)
			acl := s.client.ACL()
			s.must(s.client.Catalog().Deregister(&api.CatalogDeregistration{Node: clusterARN, Partition: "team"}, writeTeam))
			s.checkRestored("the node")
			for _, rule := range []string{aclsetup.TagServiceName, "mesh-gateway"} {
				s.must(acl.BindingRuleDelete(s.rule(rule).ID, writeTeam))
				s.checkRestored("the rule for " + rule)
			}
			s.must(acl.PolicyDelete(s.meshGatewayRole().Policies[0].ID, writeTeam))
			s.checkRestored("a policy")
			s.must(acl.RoleDelete(s.meshGatewayRole().ID, writeTeam))
			s.checkRestored("a role")
			s.must(acl.AuthMethodDelete(aclsetup.DefaultServiceMethod, writeTeam))
			s.checkRestored("the auth method")

			s.must(s.client.Namespaces().Create(&api.Namespace{Name: "shop"}, writeTeam))
			for range 2 {
				s.round()
				role, _, err := acl.RoleReadByName(ecsstatus.TerminatingGatewayRole, &api.QueryOptions{Partition: "team", Namespace: "shop"})
				if role == nil {
					t.Fatalf("the namespace has no role for gateways: %v", err)
				}
				s.must(acl.RoleDelete(role.ID, &api.WriteOptions{Partition: "team", Namespace: "shop"}))
			}

			s.must(s.client.Partitions().Delete(t.Context(), "team", nil))
			testkit.Eventually(t, "the partition is deleted", func() bool {
				partition, _, _ := s.client.Partitions().Read(t.Context(), "team", nil)
				return partition == nil
			})
			s.checkRestored("the partition")
		})
	}
}

func TestRound_KeepsChangesOfAdmins(t *testing.T) {
	tier.In(t, "ci:long")
	s := newSite(t, nil)
	acl := s.client.ACL()
	method, _, err := acl.AuthMethodRead(aclsetup.DefaultServiceMethod, readTeam)
	s.must(err)
	method.Config["BoundIAMPrincipalARNs"] = []string{"arn:aws:iam::222222222222:role/narrow/*"}
	s.must(acl.AuthMethodUpdate(method, writeTeam))

	services, gateways := s.rule(aclsetup.TagServiceName), s.rule("mesh-gateway")
	services.BindName = "team-" + services.BindName
	gateways.Selector = `account_id == "222222222222"`
	s.must(acl.BindingRuleUpdate(services, writeTeam))
	s.must(acl.BindingRuleUpdate(gateways, writeTeam))

	role := s.meshGatewayRole()
	s.must(acl.PolicyUpdate(&api.ACLPolicy{ID: role.Policies[0].ID, Name: role.Policies[0].Name, Rules: `mesh = "read"`}, writeTeam))
	role.Policies = nil
	s.must(acl.RoleUpdate(role, writeTeam))
	s.must(acl.TokenUpdate(&api.ACLToken{AccessorID: "00000000-0000-0000-0000-000000000002"}, nil))
	s.must(s.client.Catalog().Register(&api.CatalogRegistration{Node: clusterARN, Address: "127.0.0.2", Partition: "team"}, writeTeam))

	if writes := s.round(); len(writes) > 0 {
		t.Errorf("the round has written %q, want nothing", writes)
	}
}
