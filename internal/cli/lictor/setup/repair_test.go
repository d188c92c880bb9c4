package setup

import (
	"bytes"
	"fmt"
	"os"
	"slices"
	"strings"
	"testing"

	"github.com/hashicorp/consul/api"

	"github.com/lictor/lictor/internal/dev/awslocal"
	"github.com/lictor/lictor/internal/lib/command"
	"github.com/lictor/lictor/internal/model/review"
	"github.com/lictor/lictor/internal/model/taskrole"
	"github.com/lictor/lictor/internal/task/aclsetup"
	"github.com/lictor/lictor/internal/task/controller"
	"github.com/lictor/lictor/test/support/testkit"
	"github.com/lictor/lictor/test/support/tier"
)

// repair runs lictor setup with args and no file.
func (s *site) repair(args ...string) (code int, output string) {
	var out bytes.Buffer
	env := &command.Env{In: strings.NewReader(""), Out: &out, Err: &out, Getenv: os.Getenv}
	return command.Run(s.t.Context(), env, Command(), args), out.String()
}

func (s *site) serviceRule() *api.ACLBindingRule {
	rules, _, err := s.client.ACL().BindingRuleList(serviceMethod, nil)
	s.must(err)
	for _, rule := range rules {
		if rule.BindType == api.BindingRuleBindTypeService {
			return rule
		}
	}
	return nil
}

// followError runs the command in the error of a round, and then another round.
func (s *site) followError(plane controller.Embedded) {
	_, flags, _ := strings.Cut(fmt.Sprint(s.lead(plane)), "run lictor setup ")
	if code, out := s.repair(append(strings.Fields(strings.ReplaceAll(flags, "'", "")), "-yes")...); code != 0 {
		s.t.Fatalf("lictor setup %s = %d:\n%s", flags, code, out)
	}
	s.must(s.lead(plane))
}

// driftCommands returns the commands of the review's findings that contain a text.
func (s *site) driftCommands(text string) (commands []string) {
	for _, f := range s.review().Lines.Find(review.SetupDrift).Findings {
		if strings.Contains(f.What, text) && f.Command != "" {
			commands = append(commands, f.Command)
		}
	}
	return commands
}

func TestRepair_CommandOfTheError(t *testing.T) {
	tier.In(t, "ci:long")
	s := newSite(t, awslocal.Demo())
	plane := controller.Embedded{ServerID: "a.lictor", Trust: taskrole.Trust{Cluster: "prod", Roles: roleList{demoRoles + "outsider": {"a"}}}}
	s.must(s.lead(plane))
	want := s.grants("default")
	if code, out := s.repair("-repair", "-plan"); code != 0 || !strings.HasPrefix(out, "Nothing ") {
		t.Errorf("-repair -plan = %d, %q before any deletion", code, out)
	}

	_, err := s.client.ACL().AuthMethodDelete(serviceMethod, nil)
	s.must(err)
	for _, args := range [][]string{{"-repair", "-plan"}, {"-repair"}} {
		code, out := s.repair(args...)
		if code == 0 || !strings.Contains(out, "+ auth method "+serviceMethod+"\n") || s.lead(plane) == nil {
			t.Fatalf("%q = %d, want a plan and no change:\n%s", args, code, out)
		}
	}

	s.followError(plane)
	if got := s.grants("default"); got != want {
		t.Errorf("after the repair:\n%s\nwant:\n%s", got, want)
	}
	s.wantLogin("outsider", "default: a")
}

func TestRepair_KeepsTheAdminsObjects(t *testing.T) {
	tier.In(t, "ci:long")
	s := newSite(t, awslocal.Demo())
	plane := controller.Embedded{ServerID: "a.lictor", Trust: taskrole.Trust{Roles: roleList{demoRoles + "outsider": {"a"}}}}
	s.must(s.lead(plane))
	_, err := s.client.ACL().AuthMethodDelete(serviceMethod, nil)
	s.must(err)
	s.setup(object{"accounts": []string{"999999999999"}, "strict": true}, "-yes")
	rule := s.serviceRule()
	rule.Selector = `entity_name != "shop"`
	_, _, err = s.client.ACL().BindingRuleUpdate(rule, nil)
	s.must(err)
	s.must(s.lead(plane))
	s.wantLogin("api", "is not trusted")

	if code, out := s.repair("-repair", "-yes", "-except", "LIST"); code != 0 || !strings.Contains(out, "leave out 1 of") {
		t.Fatalf("-repair -except = %d:\n%s", code, out)
	}
	s.must(s.lead(plane))
	s.wantLogin("api", "default: api")
	s.wantLogin("shop", "403")
	s.wantLogin("outsider", "is not trusted")
}

func TestRepair_BadInput(t *testing.T) {
	s := newSite(t, awslocal.Demo())
	for args, want := range map[string]string{
		"-repair":                  "no controller of 0.7.0 or later has set up this partition",
		"-repair -partition 1shop": "-partition: ",
		"-repair file.hcl":         "-repair cannot be combined with FILE",
		"-repair -destroy":         "-repair cannot be combined with FILE",
		"-repair -only=":           "the text is empty",
		"-partition team file.hcl": "need -repair",
	} {
		if code, out := s.repair(strings.Fields(args)...); code != 1 || !strings.Contains(out, want) {
			t.Errorf("lictor setup %s = %d, %q, want 1 and %q", args, code, out, want)
		}
	}
}

// No admin has removed what the control plane withdraws with its settings.
func TestPlane_ReturningSettingsGrantAgain(t *testing.T) {
	tier.In(t, "ci:long")
	s := newSite(t, awslocal.Demo())
	plane := controller.Embedded{ServerID: "a.lictor", Trust: taskrole.Trust{Cluster: "prod", Roles: roleList{demoRoles + "outsider": {"a"}}}}
	listed := aclsetup.Controllers{Owner: "control-plane", ServerID: "a.lictor", RolePath: aclsetup.DefaultRolePath}
	apply := func(plan []aclsetup.Change, err error) {
		s.must(err)
		s.must(aclsetup.Apply(t.Context(), plan, nil))
	}
	s.must(s.lead(plane))

	for name, withdraw := range map[string]func(){
		"the partition": func() { apply(aclsetup.PlanePartitions{}.Plan(t.Context(), s.client)) },
		"the account's last controller": func() {
			for _, listed.List = range [][]aclsetup.Controller{{{Role: demoRoles + "controller", ClusterARN: ecsARN}}, nil} {
				apply(listed.Plan(t.Context(), s.client))
			}
		},
	} {
		t.Log("the settings lose and regain", name)
		withdraw()
		s.wantLogin("outsider", "is not trusted")
		s.must(s.lead(plane))
		s.wantLogin("outsider", "default: a")
		s.wantLogin("api", "default: api")
	}
}

func TestReview_WideRuleBesideNarrowOne(t *testing.T) {
	tier.In(t, "ci:long")
	s := newPlaneSite(t, awslocal.Demo())
	s.must(s.lead(controller.Embedded{ServerID: "a.lictor"}))
	wideRules := func() []string { return s.driftCommands("restricts nothing") }
	wide := s.serviceRule()
	s.put("acl/binding-rule", object{"AuthMethod": serviceMethod, "BindType": "service", "BindName": "db", "Selector": `entity_name == "x"`})
	if commands := wideRules(); len(commands) > 0 {
		t.Errorf("beside a rule for another service, the review advises %q", commands)
	}

	s.put("acl/binding-rule", object{
		"AuthMethod": serviceMethod, "BindType": "service", "BindName": wide.BindName, "Selector": `entity_name == "api"`,
	})
	commands := wideRules()
	if len(commands) != 1 || !strings.Contains(commands[0], wide.ID) {
		t.Fatalf("the review advises %q, want the deletion of %s", commands, wide.ID)
	}
	s.exec(strings.Fields(commands[0])[1:]...)
	s.must(s.lead(controller.Embedded{ServerID: "a.lictor"}))
	s.wantLogin("api", "default: api")
	s.wantLogin("shop", "403")
	if commands := wideRules(); len(commands) > 0 {
		t.Errorf("after the repair, the review advises %q", commands)
	}
}

func TestReview_WideRuleBesideTemplatedPolicy(t *testing.T) {
	tier.In(t, "ci:long")
	s := newPlaneSite(t, awslocal.Demo())
	s.must(s.lead(controller.Embedded{ServerID: "a.lictor"}))
	wide := s.serviceRule()
	s.put("acl/binding-rule", object{
		"AuthMethod": serviceMethod, "BindType": "templated-policy", "BindName": "builtin/service", "BindVars": object{"Name": wide.BindName},
		"Selector": `entity_name == "api"`,
	})
	// The deletion of both rules would leave the tasks without a login.
	if commands := s.driftCommands("binding rule"); len(commands) != 1 || !strings.Contains(commands[0], wide.ID) {
		t.Errorf("the review advises %q, want only the deletion of %s", commands, wide.ID)
	}
}

func TestReview_CatalogRuleBesideNarrowOne(t *testing.T) {
	tier.In(t, "ci:long")
	s := newPlaneSite(t, awslocal.Demo())
	s.must(s.lead(controller.Embedded{ServerID: "a.lictor", Partition: "default"}))
	const what = "still log in and read the catalog"
	if commands := s.driftCommands(what); len(commands) > 0 {
		t.Errorf("before the edit, the review advises %q", commands)
	}
	rule := s.serviceRule()
	rule.Selector = `entity_name == "api"`
	_, _, err := s.client.ACL().BindingRuleUpdate(rule, nil)
	s.must(err)

	commands := s.driftCommands(what)
	if len(commands) != 1 {
		t.Fatalf("the review advises %q, want one command", commands)
	}
	parts := strings.Split(commands[0], "'") // Only the selector is quoted.
	s.exec(slices.Concat(strings.Fields(parts[0])[1:], parts[1:2], strings.Fields(parts[2]))...)
	s.wantLogin("api", "default: api")
	s.wantLogin("shop", "403")
	if commands := s.driftCommands(what); len(commands) > 0 {
		t.Errorf("after the repair, the review advises %q", commands)
	}
}

// A deployment that changes the partition may be rolled back.
func TestPlane_ReturningSettingsKeepRemovals(t *testing.T) {
	tier.In(t, "ci:long")
	s := newSite(t, awslocal.Demo())
	plane := controller.Embedded{ServerID: "a.lictor", Trust: taskrole.Trust{Roles: roleList{demoRoles + "outsider": {"a"}}}}
	s.must(s.lead(plane))
	method, _, err := s.client.ACL().AuthMethodRead(serviceMethod, nil)
	s.must(err)
	delete(method.Config, taskrole.ConfigKey)
	method.Config["BoundIAMPrincipalARNs"] = []string{demoRoles + "nobody"}
	_, _, err = s.client.ACL().AuthMethodUpdate(method, nil)
	s.must(err)

	plan, err := aclsetup.PlanePartitions{}.Plan(t.Context(), s.client)
	s.must(err)
	s.must(aclsetup.Apply(t.Context(), plan, nil))
	s.must(s.lead(plane))
	s.wantLogin("outsider", "is not trusted")
	s.wantLogin("api", "is not trusted")
}

func TestRepair_DeletedPartition(t *testing.T) {
	tier.In(t, "ci:long")
	s := newSite(t, awslocal.Demo())
	plane := controller.Embedded{ServerID: "a.lictor", Partition: "team"}
	s.must(s.lead(plane))
	want := s.grants("team")
	_, err := s.client.Partitions().Delete(t.Context(), "team", nil)
	s.must(err)
	testkit.Eventually(t, "the partition is deleted", func() bool {
		partition, _, _ := s.client.Partitions().Read(t.Context(), "team", nil)
		return partition == nil
	})

	t.Setenv("CONSUL_PARTITION", "team")
	if code, out := s.repair("-repair", "-plan"); code != 2 || !strings.Contains(out, "partition team") {
		t.Errorf("-repair -plan with CONSUL_PARTITION = %d:\n%s", code, out)
	}
	t.Setenv("CONSUL_PARTITION", "")
	s.followError(plane)
	if got := s.grants("team"); got != want {
		t.Errorf("after the repair:\n%s\nwant:\n%s", got, want)
	}
}

// These are the manual's steps that keep a selector. The excluded role cannot log in at any of them.
func TestRepair_KeepsASelector(t *testing.T) {
	tier.In(t, "ci:long")
	s := newSite(t, awslocal.Demo())
	plane := controller.Embedded{ServerID: "a.lictor", Partition: "default"}
	s.must(s.lead(plane))
	rule := s.serviceRule()
	_, err := s.client.ACL().AuthMethodDelete(serviceMethod, nil)
	s.must(err)

	if code, out := s.repair("-repair", "-yes", "-except", "all trusted roles"); code != 0 {
		t.Fatalf("-repair -except = %d:\n%s", code, out)
	}
	if s.lead(plane) == nil {
		t.Error("the round reports no error without a rule for services")
	}
	s.wantLogin("shop", "403")

	s.put("acl/binding-rule", object{
		"AuthMethod": serviceMethod, "BindType": "service", "BindName": rule.BindName, "Selector": `entity_name == "api"`,
	})
	if code, out := s.repair("-repair", "-yes"); code != 0 || !strings.Contains(out, "cross-namespace-read") {
		t.Fatalf("-repair = %d:\n%s", code, out)
	}
	s.must(s.lead(plane))
	s.wantLogin("api", "default: api")
	s.wantLogin("shop", "403")
}
