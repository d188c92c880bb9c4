package clusterdiag

import (
	"strings"
	"testing"
	"time"

	"github.com/lictor/lictor/internal/model/ecsstatus"
	"github.com/lictor/lictor/internal/model/finding"
	"github.com/lictor/lictor/internal/model/taskrole"
)

func TestFailedTasks_ExecutionRole(t *testing.T) {
	const (
		unable = "ResourceInitializationError: unable to pull secrets or registry auth: execution resource retrieval failed: "
		secret = unable + "unable to retrieve secret from asm: service call has been retried 1 time(s): failed to fetch secret " +
			"arn:aws:secretsmanager:eu-central-1:123456789012:secret:lictor-ca-cert-20270104110000000000000001-aB3dEf from secrets manager: "
		user = "AccessDeniedException: User: arn:aws:sts::123456789012:assumed-role/shop-production-execution/" +
			"f83b93a4dc3442a18eaaf8c2a235cd37 is not authorized to perform: "
		lacks   = "the execution role shop-production-execution lacks "
		readLog = "read the log of that task"
	)
	for _, c := range []struct{ reason, want string }{
		{secret + user + "secretsmanager:GetSecretValue on resource: arn", lacks + "secretsmanager:GetSecretValue; " + finding.LostPolicy},
		{secret + user[:50], "the execution role lacks secretsmanager:GetSecretValue; "},
		{unable + "unable to retrieve ecr registry auth: " + user + "ecr:GetAuthorizationToken on", lacks + "ecr:GetAuthorizationToken; "},
		{unable + "unable to retrieve ecr registry auth: " + user + "ecr:GetAu…", lacks + "a permission; "},
		{"ResourceInitializationError: failed to validate logger args: " + user + "logs:CreateLogStream on", lacks + "logs:CreateLogStream; "},
		{secret + "AccessDeniedException: Access to KMS is not allowed", readLog},
		{secret + "RequestCanceled: request context canceled", readLog},
		{"Essential container in task exited", readLog},
	} {
		failure := ecsstatus.Failure{Family: "web", Created: now.Add(-time.Minute), Stopped: now, Reason: ecsstatus.Shorten(c.reason)}
		found := FailedTasks(ECSCluster{Failures: []ecsstatus.Failure{failure, failure, failure}}, now)
		if len(found) != 1 || !strings.HasPrefix(found[0].Remedy, c.want) {
			t.Errorf("FailedTasks(%q) = %+v, want the remedy %q", c.reason, found, c.want)
		}
	}
}

func TestLogins_LostPolicy(t *testing.T) {
	for reason, want := range map[string]bool{
		"the role needs the permission iam:GetRole on itself":             true,
		"IAM has denied iam:GetRole at the last login of its role":        true,
		"Throttling: Rate exceeded; the role needs iam:GetRole on itself": false,
	} {
		facts := &Facts{Logins: []DeniedLogin{{Change: reason}}, RunningTasks: []taskrole.RunningTask{{Problem: reason}}}
		for _, f := range []finding.Finding{deniedLogins(facts)[0], untrustedRoles(facts)[0]} {
			if got := strings.Contains(f.Remedy, finding.LostPolicy); got != want {
				t.Errorf("%s for %q has the remedy %q, want the one for a lost policy: %v", f.Code, reason, f.Remedy, want)
			}
		}
	}
}
