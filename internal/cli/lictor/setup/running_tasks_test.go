package setup

import (
	"slices"
	"strings"
	"testing"

	"github.com/hashicorp/consul/api"

	"github.com/lictor/lictor/internal/auth/awsiam"
	"github.com/lictor/lictor/internal/dev/awslocal"
	"github.com/lictor/lictor/internal/model/access"
	"github.com/lictor/lictor/internal/model/review"
)

// runTask logs in as a task whose role and service have one name, and returns the accessor of its token.
func (s *site) runTask(name string, registered bool) string {
	task, err := s.aws.StartTask(awslocal.TaskSpec{Role: name})
	s.must(err)
	s.t.Setenv("AWS_CONTAINER_CREDENTIALS_FULL_URI", task.CredentialsURI)
	bearer, err := awsiam.NewBearerToken(s.t.Context(), awsiam.BearerInput{IncludeEntity: true, ServerIDHeaderValue: reviewedID})
	s.must(err)
	token, _, err := s.client.ACL().Login(&api.ACLLoginParams{
		AuthMethod: serviceMethod, BearerToken: bearer.Reveal(), Meta: map[string]string{"consul.hashicorp.com/task-id": task.ID},
	}, nil)
	s.must(err)
	if registered {
		s.put("catalog/register", object{"Node": ecsARN, "Address": "127.0.0.1", "Service": object{
			"Kind": "connect-proxy", "ID": task.ID, "Service": name + "-sidecar-proxy", "Port": 1,
			"Proxy": object{"DestinationServiceName": name}, "Meta": object{"task-id": task.ID, "task-arn": task.ARN},
		}})
	}
	return token.AccessorID
}

// editServiceRule runs a subcommand of consul acl binding-rule for the rule that grants services.
func (s *site) editServiceRule(verb string, flags ...string) {
	rules, _, err := s.client.ACL().BindingRuleList(serviceMethod, nil)
	s.must(err)
	i := slices.IndexFunc(rules, func(r *api.ACLBindingRule) bool { return r.BindType == api.BindingRuleBindTypeService })
	if code, out := s.exec(append([]string{"acl", "binding-rule", verb, "-id", rules[i].ID}, flags...)...); code != 0 {
		s.t.Fatalf("binding-rule %s = %d, %s, want 0", verb, code, out)
	}
}

func fileWithRoles(roles roleList) object {
	return object{"accounts": []string{awslocal.DemoAccount}, "cluster": "prod", "strict": true, "server_id": reviewedID, "roles": roles}
}

func TestReview_TokensOfUntrustedTasks(t *testing.T) {
	s, file := newSite(t, awslocal.Demo()), fileWithRoles(roleList{demoRoles + "web": {"web"}})
	s.setup(file, "-yes")
	listed, tagged := []string{s.runTask("web", true), s.runTask("web", false)}, []string{s.runTask("shop", true), s.runTask("shop", false)}
	lists := func(roles roleList) func() { return func() { s.setup(fileWithRoles(roles), "-yes") } }
	selects := func(selector string) func() { return func() { s.setSelector(s.serviceRule(), selector) } }
	for _, tc := range []struct {
		name   string
		change func()
		status review.Status
		tokens []string
	}{
		{"unlisted", lists(roleList{}), review.NotChecked, listed},
		{"listed for another service", lists(roleList{demoRoles + "web": {"db"}}), review.NotMet, listed},
		{"newly listed", lists(roleList{demoRoles + "web": {"web"}, demoRoles + "shop": {"shop"}}), review.Met, nil},
		{"selected by name", selects(`entity_name == "api"`), review.NotMet, slices.Concat(listed, tagged)},
		{"selected by tag", selects(`entity_tags["consul.hashicorp.com.service-name"] == "web"`), review.NotMet, tagged[:1]},
	} {
		tc.change()
		report := s.review()
		if l := report.Lines.Find(review.LoginTokens); l.Status != tc.status || len(l.Findings) != len(tc.tokens) {
			t.Errorf("%s: login-tokens is %s with %+v, want %s with %d findings", tc.name, l.Status, l.Findings, tc.status, len(tc.tokens))
		}
		for _, accessor := range tc.tokens {
			if !slices.ContainsFunc(report.Access, func(e access.Entry) bool { return strings.Contains(strings.Join(e.Who, " "), accessor) }) {
				t.Errorf("%s: the access lacks the token %s", tc.name, accessor)
			}
		}
		selects("")()
		s.setup(file, "-yes")
		s.wantNoDrift()
	}
}

func TestPlan_RestoresLogins(t *testing.T) {
	s, file := newSite(t, awslocal.Demo()), fileWithRoles(roleList{demoRoles + "web": {"web"}})
	s.setup(file, "-yes")
	s.runTask("web", true)
	s.runTask("shop", true)

	s.editServiceRule("update", "-selector", `entity_name == "api"`)
	if _, plan := s.planOf(file); !strings.Contains(plan, "web, task ") || strings.Contains(plan, "binding-rule update") {
		t.Errorf("the plan should name the task that the selector excludes, and no command that erases it:\n%s", plan)
	}

	s.editServiceRule("delete")
	if _, plan := s.planOf(fileWithRoles(roleList{})); !strings.Contains(plan, "web, task ") {
		t.Errorf("a plan that unlists web does not name its task:\n%s", plan)
	}
	if plan := s.setup(file, "-yes"); strings.Contains(plan, "might not log in") {
		t.Errorf("the plan that restores the rule names tasks:\n%s", plan)
	}
	s.wantLogin("web", "default: web")
}
