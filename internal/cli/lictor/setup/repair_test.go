package setup

import (
	"bytes"
	"fmt"
	"os"
	"strings"
	"testing"

	"github.com/hashicorp/consul/api"

	"github.com/lictor/lictor/internal/dev/awslocal"
	"github.com/lictor/lictor/internal/lib/command"
	"github.com/lictor/lictor/internal/model/review"
	"github.com/lictor/lictor/internal/model/taskrole"
	"github.com/lictor/lictor/internal/task/aclsetup"
	"github.com/lictor/lictor/internal/task/controller"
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

func TestRepair_CommandOfTheError(t *testing.T) {
	tier.In(t, "ci:long")
	s := newSite(t, awslocal.Demo())
	plane := controller.Embedded{ServerID: "a.lictor", Trust: taskrole.Trust{Cluster: "prod", Roles: roleList{demoRoles + "outsider": {"a"}}}}
	s.must(s.lead(plane))
	want := s.grants("default")
	if code, out := s.repair("-repair", "-plan"); code != 0 || out != "Nothing was removed.\n" {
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

	_, flags, _ := strings.Cut(fmt.Sprint(s.lead(plane)), "run lictor setup ")
	if code, out := s.repair(append(strings.Fields(strings.ReplaceAll(flags, "'", "")), "-yes")...); code != 0 {
		t.Fatalf("lictor setup %s = %d:\n%s", flags, code, out)
	}
	s.must(s.lead(plane))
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
	wideRules := func() (commands []string) {
		for _, f := range s.review().Lines.Find(review.SetupDrift).Findings {
			if strings.Contains(f.What, "restricts nothing") {
				commands = append(commands, f.Command)
			}
		}
		return commands
	}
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
