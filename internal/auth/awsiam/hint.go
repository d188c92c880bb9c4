package awsiam

import (
	"encoding/json"
	"fmt"
	"slices"
	"strings"

	"github.com/lictor/lictor/internal/lib/errs"
	"github.com/lictor/lictor/internal/lib/shellquote"
	"github.com/lictor/lictor/internal/model/authmethod"
	"github.com/lictor/lictor/internal/model/taskrole"
)

// notTrusted returns the error for a principal without a matching entry. STS does not return paths, so an entry with a
// path needs entity details; the error mentions it.
func (s *settings) notTrusted(arn string, p principal, tags map[string]string) error {
	denied := errs.Errorf(errs.Denied, "IAM principal %s is not trusted", clip(arn))
	hint := authmethod.Hint{Principal: arn, Session: p.session, Trusted: s.BoundIAMPrincipalARNs}
	named := func(bound string) bool {
		b, err := parseARN(bound)
		return err == nil && b.canonical() == p.canonical() && b.canonical() != bound
	}
	ofSession := func(bound string) bool {
		return strings.HasPrefix(strings.Replace(bound, ":iam:", ":sts:", 1)+"/",
			"arn:"+p.partition+":sts::"+p.account+":assumed-role/"+p.name+"/")
	}
	if p.kind == "role" && slices.ContainsFunc(s.BoundIAMPrincipalARNs, ofSession) {
		hint.Change = "add the ARN of the role to the auth method: an assumed-role ARN never matches"
		hint.Config = map[string]any{"BoundIAMPrincipalARNs": []string{arn}}
		return authmethod.WithHint(errs.Errorf(errs.Denied,
			"IAM principal %s is not trusted: in BoundIAMPrincipalARNs, replace the assumed-role ARN with this role ARN", arn), hint)
	}
	if !s.EnableIAMEntityDetails && slices.ContainsFunc(s.BoundIAMPrincipalARNs, named) {
		hint.Change, hint.Config = "set EnableIAMEntityDetails=true on the auth method", map[string]any{"EnableIAMEntityDetails": true}
		return authmethod.WithHint(errs.Errorf(errs.Denied,
			"IAM principal %s is not trusted: BoundIAMPrincipalARNs lists it with its path, which requires EnableIAMEntityDetails=true", arn), hint)
	}
	ofAccount := func(bound string) bool { return strings.HasPrefix(bound, "arn:"+p.partition+":iam::"+p.account+":") }
	if slices.ContainsFunc(s.BoundIAMPrincipalARNs, ofAccount) {
		hint.Change = "log in with a trusted role, such as one under a trusted IAM path, or add this role to the auth method"
		hint.Config = map[string]any{"BoundIAMPrincipalARNs": []string{arn}}
	} else { // anybody with an AWS account can try to log in, so a command that trusts them would be a trap
		hint.Change = "log in with a role that the auth method trusts; this one belongs to another AWS account"
	}
	if s.isForTasks(p) {
		denied = fmt.Errorf("%w: %s", denied, s.policy.Advice(p.canonical(), tags))
		if len(s.TaskRoles) > 0 && hint.Config != nil { // a command for the whole Config would bypass its owners
			hint.Change, hint.Config = "admit the role in one of the ways that the reason names", nil
		}
	}
	return authmethod.WithHint(denied, hint)
}

// isForTasks reports whether advice about task roles applies to the login of p.
func (s *settings) isForTasks(p principal) bool {
	return p.kind == "role" && (len(s.TaskRoles) > 0 || s.readsServiceTag())
}

// entityFailed adds to the error of the IAM request for p how its login can succeed.
func (s *settings) entityFailed(err error, p principal) error {
	if s.isForTasks(p) {
		err = fmt.Errorf("%w; trust by tags or by path needs a call to IAM, and the role needs iam:GetRole on itself; "+
			"to admit the role without either, %s", err, taskrole.ListAdvice)
	}
	return entityDenied(err, p)
}

// entityDenied adds a hint to the error of an IAM request that AWS refused because p may not read itself. Other errors
// are unchanged.
func entityDenied(err error, p principal) error {
	if errs.KindOf(err) != errs.Denied || !strings.Contains(err.Error(), "<Code>AccessDenied</Code>") {
		return err
	}
	action, command, name := actionGetRole, "put-role-policy", "--role-name"
	if p.kind == "user" {
		action, command, name = actionGetUser, "put-user-policy", "--user-name"
	}
	own := "arn:" + p.partition + ":iam::" + p.account + ":" + p.kind + "/"
	policy, _ := json.Marshal(map[string]any{"Version": "2012-10-17", "Statement": []any{map[string]any{ // strings only, so it cannot fail
		"Effect": "Allow", "Action": "iam:" + action, "Resource": []string{own + p.name, own + "*/" + p.name}, // with and without a path
	}}})
	return authmethod.WithHint(err, authmethod.Hint{
		Principal: p.canonical(), Session: p.session, Change: "the " + p.kind + " needs the permission iam:" + action + " on itself",
		Command: shellquote.Command("aws", "iam", command, name, p.name, "--policy-name", "consul-login", "--policy-document", string(policy)),
	})
}
