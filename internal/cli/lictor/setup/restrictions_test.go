package setup

import (
	"bytes"
	"fmt"
	"io"
	"math/rand/v2"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/hashicorp/consul/api"

	"github.com/lictor/lictor/internal/dev/awslocal"
	"github.com/lictor/lictor/internal/model/people"
	"github.com/lictor/lictor/internal/model/review"
	"github.com/lictor/lictor/internal/model/taskrole"
	"github.com/lictor/lictor/internal/task/aclsetup"
	"github.com/lictor/lictor/internal/task/controller"
	"github.com/lictor/lictor/test/support/tier"
)

func (s *site) method(name string) *api.ACLAuthMethod {
	m, _, err := s.client.ACL().AuthMethodRead(name, nil)
	s.must(err)
	return m
}

func (s *site) rules(method string) []*api.ACLBindingRule {
	rules, _, err := s.client.ACL().BindingRuleList(method, nil)
	s.must(err)
	slices.SortFunc(rules, func(a, b *api.ACLBindingRule) int { return strings.Compare(a.BindName, b.BindName) })
	return rules
}

func (s *site) setSelector(rule *api.ACLBindingRule, selector string) {
	rule.Selector = selector
	_, _, err := s.client.ACL().BindingRuleUpdate(rule, nil)
	s.must(err)
}

func (s *site) wantAgents(roles map[string]bool) {
	s.t.Helper()
	for role, want := range roles {
		if _, err := s.login(clientMethod, role, ""); (err == nil) != want {
			s.t.Errorf("SAFETY: login of %s as a client agent = %v, want it admitted: %t", role, err, want)
		}
	}
}

func TestClients_ListAdmitsNone(t *testing.T) {
	fixture := awslocal.Demo()
	fixture.Accounts[0].Roles = append(fixture.Accounts[0].Roles, awslocal.Role{
		Name: "legacy", Path: "/", ID: fmt.Sprintf("AROA%017d", 1), Trust: awslocal.Trust{Service: []string{"ecs-tasks.amazonaws.com"}},
	})
	s, roles := newSite(t, fixture), roleList{demoRoles + "outsider": {"ci"}, demoRoles + "legacy": {"web"}}
	s.setup(object{"roles": roles}, "-yes")
	if m := s.method(clientMethod); m != nil {
		t.Fatalf("SAFETY: a list of roles has created %v", m)
	}

	s.setup(demoFile(object{"roles": roles, "client_policy": ownNode}), "-yes")
	s.wantAgents(map[string]bool{"api": true, "outsider": false, "legacy": false})
	s.setup(object{"roles": roles, "client_agent_roles": []string{demoRoles + "legacy"}}, "-yes")
	s.setup(object{"roles": roles}, "-plan")
	s.wantAgents(map[string]bool{"outsider": false, "legacy": true})
	s.setup(object{"roles": roleList{demoRoles + "outsider": {"ci"}}}, "-yes")
	s.wantAgents(map[string]bool{"outsider": false, "legacy": false})
}

func TestClients_ReviewNamesListedRoles(t *testing.T) {
	s, roles := newSite(t, awslocal.Demo()), roleList{demoRoles + "outsider": {"ci"}}
	s.setup(demoFile(object{"roles": roles}), "-yes")
	s.editMethod(clientMethod, func(_, config object) { config["TaskRoles"] = object{owner: object{"Roles": roles}} }) // as 0.7.0 did
	s.setup(object{"roles": roles}, "-yes")
	s.wantAgents(map[string]bool{"outsider": true})
	line := s.review().Lines.Find(review.TaskTokens)
	got := fmt.Sprint(line.Findings)
	if line.Status != review.NotMet || !strings.Contains(got, "node:write") || !strings.Contains(got, "outsider") {
		t.Fatalf("task-tokens is %s with %s, want the role and its grant", line.Status, got)
	}

	s.setup(object{"roles": roles, "client_agent_roles": []string{}}, "-yes")
	s.wantAgents(map[string]bool{"outsider": false})
	if line := s.review().Lines.Find(review.TaskTokens); line.Status != review.Met {
		t.Errorf("task-tokens is %s with %v, want met", line.Status, line.Findings)
	}
}

func TestStrict_NewMethods(t *testing.T) {
	s := newSite(t, awslocal.Demo())
	if code, _ := s.planOf(demoFile(object{"single_use": false})); code != 1 || !strings.Contains(s.lastStderr.String(), "strict = false") {
		t.Errorf("single_use = false gives %d, %q, want the advice to set strict", code, &s.lastStderr)
	}
	s.setup(object{"roles": roleList{}}, "-yes")
	s.wantWeaknesses(services)

	s.setup(object{"strict": false}, "-yes")
	s.editMethod(services, func(m, _ object) { m["MaxTokenTTL"] = "1h" })
	s.setup(demoFile(object{}), "-yes")
	s.wantWeaknesses(services, aclsetup.Unbound, aclsetup.Replayable)
	s.wantWeaknesses(clientMethod)
	s.wantLogin("api", "default: api")
	s.wantAgents(map[string]bool{"api": true})
}

func TestSetup_KeepsRestrictions(t *testing.T) {
	tier.In(t, "ci:long")
	s, file := newSite(t, awslocal.Demo()), reviewedFile()
	file["client_policy"] = anyNode
	s.setup(file, "-yes")

	s.setSelector(s.serviceRule(), `entity_name != "web"`)
	s.setup(file, "-yes")
	for _, rule := range s.rules(services) {
		if !strings.Contains(rule.Selector, `entity_name != "web"`) {
			t.Errorf("SAFETY: the rule for %s has the selector %q", rule.BindName, rule.Selector)
		}
	}

	s.setSelector(s.rules(clientMethod)[0], `entity_name != "api"`)
	admins := s.rules(people.Method)[0]
	s.setSelector(admins, admins.Selector+` and (session_name == "ann" or session_name == "bob")`)
	s.edit("acl/policy/name/consul-ecs-client-policy", "acl/policy/", func(o object) { o["Rules"] = `node_prefix "" { policy = "read" }` })
	s.editMethod(services, func(m, config object) {
		config["BoundIAMPrincipalARNs"] = []string{demoRoles + "consul-ecs/a*"}
		m["NamespaceRules"].([]any)[0].(object)["Selector"] = `entity_name == "shop"`
	})
	if out := s.setup(file, "-yes"); strings.Contains(out, "[1/") || !strings.Contains(out, "consul-ecs/a*") {
		t.Errorf("SAFETY: the plan should change nothing, and name the narrower entry:\n%s", out)
	}

	for _, file["client_policy"] = range []string{ownNode, anyNode} {
		s.setup(file, "-yes")
		s.wantAgents(map[string]bool{"api": false, "shop": true})
	}
}

// restrictedSite is a history in which an admin excludes roles, and no other step may admit them again.
type restrictedSite struct {
	*site
	random *rand.Rand
	roles  roleList
	plane  controller.Embedded

	// excluded are the roles that get no token from the auth method of services, and ttl is the longest life of the others' tokens.
	excluded []string
	ttl      time.Duration
	restore  func() // returns to an earlier state, and to its excluded and ttl
}

func TestRestrictions_Story(t *testing.T) {
	tier.In(t, "ci:long", "release:seeds")
	seed, rounds := tier.Seed(t), 2
	if tier.Release.Enabled() {
		rounds = 8
	}
	for round := range rounds {
		s := &restrictedSite{site: newSite(t, awslocal.Demo()), random: rand.New(rand.NewPCG(seed, uint64(round))), ttl: 4 * time.Hour}
		s.roles = roleList{
			demoRoles + "outsider": {"mesh-gateway:a"}, demoRoles + "untagged": {"api-gateway:b"}, demoRoles + "no-getrole": {"ingress-gateway:c"},
		}
		s.plane = controller.Embedded{ServerID: "a.lictor", Partition: "default", Trust: taskrole.Trust{Roles: s.roles}}
		s.setup(demoFile(object{"roles": s.roles, "server_id": "a.lictor"}), "-yes")
		s.exclude("outsider")
		s.save()
		s.must(s.lead(s.plane))

		var steps []string
		for range 25 {
			steps = append(steps, s.step())
			s.check(steps)
		}
	}
}

func (s *restrictedSite) exclude(role string) {
	s.excluded = append(slices.Clip(s.excluded), role)
	for _, rule := range s.rules(services) {
		s.setSelector(rule, strings.TrimPrefix(fmt.Sprintf("%s and entity_name != %q", rule.Selector, role), " and "))
	}
}

func (s *restrictedSite) save() {
	reader, _, err := s.client.Snapshot().Save(nil)
	s.must(err)
	data, err := io.ReadAll(reader)
	s.must(err)
	s.must(reader.Close())
	excluded, ttl := s.excluded, s.ttl
	s.restore = func() {
		s.must(s.client.Snapshot().Restore(nil, bytes.NewReader(data)))
		s.excluded, s.ttl = excluded, ttl
	}
}

// step makes a random change. A round of the controller follows each, as it does within 10 s.
func (s *restrictedSite) step() (name string) {
	defer func() { _ = s.lead(s.plane) }() // It reports a deletion.
	hasRule := s.method(services) != nil && s.serviceRule() != nil
	switch n := s.random.IntN(10); {
	case n == 0 && hasRule:
		s.exclude(pick(s.random, "untagged", "api"))
		return "an exclusion"
	case n == 1 && hasRule:
		s.excluded, s.ttl = append(slices.Clip(s.excluded), "web"), time.Hour
		s.editMethod(services, func(m, config object) {
			m["MaxTokenTTL"], config["BoundIAMPrincipalARNs"] = "1h", []string{demoRoles + "consul-ecs/a*"}
		})
		return "a narrower path and a shorter TTL"
	case n <= 3 && hasRule:
		rule := pick(s.random, s.rules(services)...)
		_, err := s.client.ACL().BindingRuleDelete(rule.ID, nil)
		s.must(err)
		return "the deletion of the rule for " + rule.BindName
	case n == 4 && hasRule:
		_, err := s.client.ACL().AuthMethodDelete(services, nil)
		s.must(err)
		return "the deletion of the auth method"
	case n == 5:
		restore := s.restore
		s.save()
		restore()
		return "a restore"
	case n <= 7:
		file := pick(s.random, object{}, demoFile(object{}), controllersFile("", aclsetup.Controller{Role: demoRoles + "c", ClusterARN: ecsARN}))
		file["roles"], file["server_id"] = s.roles, "a.lictor"
		s.setup(file, "-yes")
		return fmt.Sprint("lictor setup with ", len(file), " settings")
	}
	if code, out := s.repair("-repair", "-yes"); code != 0 {
		s.t.Fatalf("-repair = %d:\n%s", code, out)
	}
	s.must(s.lead(s.plane))
	s.wantLogin("no-getrole", "default: c consul-ecs-ingress-gateway-role")
	return "a repair"
}

func (s *restrictedSite) check(steps []string) {
	m := s.method(services)
	if m == nil {
		return
	}
	if m.MaxTokenTTL == 0 || m.MaxTokenTTL > s.ttl {
		s.t.Fatalf("SAFETY: MaxTokenTTL = %v, want at most %v, after:\n%s", m.MaxTokenTTL, s.ttl, strings.Join(steps, "\n"))
	}
	for _, role := range slices.Compact(slices.Sorted(slices.Values(s.excluded))) {
		if got, err := s.login(services, role, ""); err == nil {
			s.t.Fatalf("SAFETY: the excluded role %s logs in as %q after:\n%s", role, got, strings.Join(steps, "\n"))
		}
	}
}

func TestRepair_ReturnsTheSelector(t *testing.T) {
	tier.In(t, "ci:long")
	s := newSite(t, awslocal.Demo())
	plane := controller.Embedded{ServerID: "a.lictor", Trust: taskrole.Trust{Roles: roleList{demoRoles + "outsider": {"mesh-gateway:a"}}}}
	s.must(s.lead(plane))
	s.setSelector(s.serviceRule(), `entity_name == "api"`)
	s.must(s.lead(plane))
	if commands := s.driftCommands("mesh-gateway"); len(commands) != 1 {
		t.Errorf("the review advises %q, want a selector for the rule of mesh gateways", commands)
	}

	_, err := s.client.ACL().AuthMethodDelete(services, nil)
	s.must(err)
	s.followError(plane)
	s.wantLogin("api", "default: api")
	s.wantLogin("shop", "403")
	s.wantLogin("outsider", "403")
	lines := s.review().Lines
	if commands := s.driftCommands(""); len(commands) > 0 || lines.Find(review.TaskTokens).Status != review.Met {
		t.Errorf("the review advises %q, and task-tokens has %v, want neither", commands, lines.Find(review.TaskTokens).Findings)
	}
}
