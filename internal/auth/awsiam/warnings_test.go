package awsiam

import (
	"strings"
	"testing"

	"github.com/lictor/lictor/internal/lib/errs"
)

func TestWarnings_ARNsThatNeverMatch(t *testing.T) {
	const iam, sts = "arn:aws:iam::123456789012:", "arn:aws:sts::123456789012:"
	for _, c := range []struct {
		bound   string
		details bool
		want    string
	}{
		{iam + "role/web", false, ""},
		{iam + "user/me", false, ""},
		{iam + "role/ecs/*", true, ""},
		{iam + "*", true, ""},
		{sts + "assumed-role/web/task", false, "use " + iam + "role/web"},
		{sts + "assumed-role/web", false, "use " + iam + "role/web"},
		{sts + "assumed-role/web/*", true, "use " + iam + "role/web, with the role's path"},
		{sts + "role/web", false, "use " + iam + "role/web"},
		{"arn:aws:iam:us-east-1:123456789012:role/web", false, "use " + iam + "role/web"},
		{iam + "role/web ", false, "use " + iam + "role/web"},
		{iam + "root", false, "use " + iam + "role/*"},
		{iam + "instance-profile/web", false, "only roles and users"},
		{iam + "role/ecs/web", false, "needs EnableIAMEntityDetails=true"},
	} {
		config := methodConfig{BoundIAMPrincipalARNs: []string{c.bound}, EnableIAMEntityDetails: c.details}
		v := &verifier{settings: settings{methodConfig: config}}
		if got := strings.Join(v.Warnings(), "\n"); !strings.Contains(got, c.want) || (got == "") != (c.want == "") {
			t.Errorf("Warnings() for %s = %q, want %q", c.bound, got, c.want)
		}
	}
}

func TestTrust_AssumedRoleARN(t *testing.T) {
	const session, role = "arn:aws:sts::123456789012:assumed-role/ecs-task-web", "arn:aws:iam::123456789012:role/ecs-task-web"
	login := func(bound ...string) error {
		_, err := open(t, with(simple(), "BoundIAMPrincipalARNs", bound), newFakeAWS()).Verify(t.Context(), forge(t, func(*parts) {}))
		return err
	}
	for _, bound := range []string{session, session + "/abc"} {
		wantError(t, login(bound), errs.Denied,
			"IAM principal "+role+" is not trusted: in BoundIAMPrincipalARNs, replace the assumed-role ARN with this role ARN")
		if err := login(bound, role); err != nil {
			t.Errorf("login after following the hint = %v, want success", err)
		}
	}
}
