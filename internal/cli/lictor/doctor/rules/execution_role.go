package rules

import (
	"fmt"

	"github.com/lictor/lictor/internal/cli/lictor/doctor/facts"
	"github.com/lictor/lictor/internal/cli/lictor/doctor/inspect"
	"github.com/lictor/lictor/internal/lib/taskmeta"
	"github.com/lictor/lictor/internal/model/configentry"
	"github.com/lictor/lictor/internal/model/finding"
)

// executionRoles checks that ECS can still read the secrets of the mesh. Running tasks do not need that, so nothing else shows a lost
// permission before the next deployment.
func executionRoles(r report, f *facts.Facts) {
	var uses []facts.SecretUse
	users := map[facts.SecretUse][]configentry.Service{}
	first := map[facts.SecretUse]*facts.Deployment{}
	for _, d := range f.Reached(facts.CheckSecrets) {
		for _, s := range d.MeshSecrets() {
			use := d.SecretUse(s.ValueFrom)
			if first[use] == nil && f.Roles.Secrets[use].Done() {
				first[use] = d
				uses = append(uses, use)
			}
			users[use] = append(users[use], d.Subject())
		}
	}
	for _, use := range uses {
		r.affects = users[use]
		executionRole(r.aboutThe(finding.AboutRole, taskmeta.ResourceName(use.Role)), f, first[use], use)
	}
}

func executionRole(r report, f *facts.Facts, d *facts.Deployment, use facts.SecretUse) {
	role := r.subject.Name
	unchecked := fmt.Sprintf("cannot check whether the execution role %s can read %s", role, use.Resource)
	v := stopValues(d, "", use.Resource)
	v["action"] = use.Action
	denial := r.result(r.finding(finding.ExecutionRoleCannotReadSecret, v))

	access, err := f.Roles.Secrets[use].Get()
	switch policyErr := access.HasPolicy.Err(); {
	case err != nil:
		r.skipUnread(err, "%s (needs iam:SimulatePrincipalPolicy)", unchecked)
	case access.Allowed:
		r.ok("the execution role %s has %s on %s", role, use.Action, use.Resource)
	case access.Conditional:
		r.skip(finding.SkippedAsUndecidable, "%s: the simulation of IAM denies %s, but cannot evaluate all conditions", unchecked, use.Action)
	case access.HasPolicy.Value():
		r.skip(finding.SkippedAsUndecidable, "%s: the role lacks %s, but the secret has a policy of its own", unchecked, use.Action)
	case access.HasPolicy.Done() && policyErr != nil:
		r.skipUnread(policyErr, "%s (needs secretsmanager:GetResourcePolicy)", unchecked)
		if inspect.AccessDenied(policyErr) {
			denial.Level = finding.Warning
			denial.Caveat = "This is not confirmed, because the AWS credentials lack secretsmanager:GetResourcePolicy"
			r.out.Advice = append(r.out.Advice, denial)
		}
	default:
		r.addResult(denial)
	}
}
