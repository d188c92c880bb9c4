//go:build linux && (ci || release)

package firstday

import (
	"context"
	"net/url"
	"path"
)

// emptyPolicy replaces a deleted one, since the local AWS deletes nothing.
const emptyPolicy = `{"Version": "2012-10-17", "Statement": {"Effect": "Allow", "Action": "sts:GetCallerIdentity", "Resource": "*"}}`

// managedPolicy is one of the account's own. The local AWS has only those of AWS, so each role gets it as an inline policy.
type managedPolicy struct {
	document string
	roles    map[string]bool
}

func (g *gateway) mirrorManagedPolicy(ctx context.Context, c *call) error {
	action, arn, role := c.form.Get("Action"), c.form.Get("PolicyArn"), c.form.Get("RoleName")
	policy := g.policies[arn]
	switch {
	case action == "CreatePolicy":
		g.policies[field(c.response, "Arn")] = &managedPolicy{document: c.form.Get("PolicyDocument"), roles: map[string]bool{}}
	case policy == nil && action == "AttachRolePolicy":
		_, err := g.localQuery(ctx, "iam", c.form, "RoleName", "Policy")
		return err
	case policy == nil: // one of AWS's stays attached
	case action == "AttachRolePolicy":
		policy.roles[role] = true
		return g.putPolicy(ctx, role, path.Base(arn), policy.document)
	case action == "DetachRolePolicy":
		delete(policy.roles, role)
		return g.putPolicy(ctx, role, path.Base(arn), emptyPolicy)
	case action == "CreatePolicyVersion":
		policy.document = c.form.Get("PolicyDocument")
		for role := range policy.roles {
			if err := g.putPolicy(ctx, role, path.Base(arn), policy.document); err != nil {
				return err
			}
		}
	}
	return nil
}

func (g *gateway) putPolicy(ctx context.Context, role, name, document string) error {
	form := url.Values{
		"Action": {"PutRolePolicy"}, "Version": {"2010-05-08"}, "RoleName": {role}, "PolicyName": {name}, "PolicyDocument": {document},
	}
	_, err := g.localQuery(ctx, "iam", form, "RoleName", "Policy")
	return err
}
