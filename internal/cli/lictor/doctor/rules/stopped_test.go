package rules

import (
	"encoding/json"
	"strings"
	"testing"

	"github.com/lictor/lictor/internal/cli/lictor/doctor/facts"
	"github.com/lictor/lictor/internal/cli/lictor/doctor/inspect"
	"github.com/lictor/lictor/internal/model/finding"
)

func TestStopCause(t *testing.T) {
	const unable = "ResourceInitializationError: unable to pull secrets or registry auth: execution resource retrieval failed: "
	const refused = "AccessDeniedException: User: arn:aws:sts::123456789012:assumed-role/execution/1 is not authorized to perform: "
	for _, c := range []struct{ text, what, remedy string }{
		{unable + "unable to retrieve ecr registry auth: service call has been retried 1 time(s): " + refused +
			"ecr:GetAuthorizationToken on resource: * because no identity-based policy allows the ecr:GetAuthorizationToken action",
			"the execution role execution lacks the permission ecr:GetAuthorizationToken", "AmazonECSTaskExecutionRolePolicy"},
		{"ResourceInitializationError: failed to validate logger args: create stream has been retried 1 times: failed to create " +
			"Cloudwatch log stream: " + refused + "logs:CreateLogStream on resource: " +
			"arn:aws:logs:us-west-2:123456789012:log-group:/ecs/web:log-stream:web/web/1",
			"the execution role execution lacks the permission logs:CreateLogStream", "AmazonECSTaskExecutionRolePolicy"},
		{unable + "unable to retrieve secrets from ssm: " + refused + "ssm:GetParameters on resource: " +
			"arn:aws:ssm:us-west-2:123456789012:parameter/token because no",
			"the execution role execution may not read the secret arn:aws:ssm:us-west-2:123456789012:parameter/token", `"ssm:GetParameters"`},
		{unable + "unable to retrieve secret from asm: service call has been retried 1 time(s): failed to fetch secret " +
			"arn:aws:secretsmanager:us-west-2:123456789012:secret:ca from secrets manager: " + refused + "secretsmanager:GetSecretValue " +
			"on resource: arn:aws:secretsmanager:us-west-2:123456789012:secret:ca",
			"the execution role execution may not read the secret arn:aws:secretsmanager:us-west-2:123456789012:secret:ca",
			`"secretsmanager:GetSecretValue"`},
	} {
		definition := inspect.Definition{ExecutionRoleARN: "arn:aws:iam::123456789012:role/execution"}
		d := facts.Deployment{Task: &inspect.Task{StoppedReason: c.text}, Definition: definition}
		got := stopCauseOf(report{}, &d, "")
		if !strings.Contains(got.Finding.What, c.what) || !strings.Contains(got.Remedy, c.remedy) || got.Finding.Remedy != finding.LostPolicy {
			t.Errorf("%s\n→ %+v", c.text, got)
		}
	}
}

// TestStopCause_AllSecrets permits all secrets of a task at once, and no others: put-role-policy replaces a policy.
func TestStopCause_AllSecrets(t *testing.T) {
	const prefix = "arn:aws:secretsmanager:us-west-2:123456789012:secret:"
	var d facts.Deployment
	d.Task = &inspect.Task{TaskARN: "arn:aws:ecs:us-west-2:123456789012:task/prod/1",
		StoppedReason: "ResourceInitializationError: AccessDeniedException: User: u is not authorized to perform: " +
			"secretsmanager:GetSecretValue on resource: " + prefix + "ca"}
	if err := json.Unmarshal([]byte(`{"family": "web", "executionRoleArn": "arn:aws:iam::123456789012:role/execution", `+
		`"containerDefinitions": [
		{"name": "a", "secrets": [{"name": "A", "valueFrom": "`+prefix+`ca"}]},
		{"name": "b", "secrets": [{"name": "A", "valueFrom": "`+prefix+`db-aB3dEf:password::"}, {"name": "B",
			"valueFrom": "/web/key"}]}]}`), &d.Definition); err != nil {
		t.Fatal(err)
	}
	want := `aws iam put-role-policy --role-name execution --policy-name consul-secrets-web --policy-document ` +
		`'{"Version":"2012-10-17","Statement":[` +
		`{"Effect":"Allow","Action":"secretsmanager:GetSecretValue","Resource":["` + prefix + `ca","` + prefix + `ca-??????","` +
		prefix + `db-aB3dEf","` + prefix + `db-aB3dEf-??????"]},` +
		`{"Effect":"Allow","Action":"ssm:GetParameters","Resource":["arn:aws:ssm:us-west-2:123456789012:parameter/web/key"]}]}'`
	if got := stopCauseOf(report{}, &d, "").Finding.Command; got != want {
		t.Errorf("got\n%s\nwant\n%s", got, want)
	}
}
