package clusterdiag

import (
	"cmp"
	"regexp"
	"strings"

	"github.com/lictor/lictor/internal/model/finding"
)

// ECS and the controller truncate their texts, so the patterns for a name require the character after it.
var (
	deniedStart  = regexp.MustCompile(`(ResourceInitializationError|CannotPull).*(AccessDenied|not authorized to perform)`)
	deniedRole   = regexp.MustCompile(`:assumed-role/([\w+=,.@-]+)/`)
	deniedAction = regexp.MustCompile(`perform: ([a-z0-9-]+:[A-Za-z]+)(?:[ ,;]|$)`)
)

// DeniedAction returns the action that IAM has denied according to the stop reason of a task, "" if that does not show it.
func DeniedAction(reason string) string {
	if found := deniedAction.FindStringSubmatch(reason); found != nil {
		return found[1]
	}
	if strings.Contains(reason, "secret from asm") {
		return "secretsmanager:GetSecretValue"
	}
	return ""
}

// executionRoleRemedy returns "" unless IAM has denied the start of a task. Lictor's policies do not cover KMS keys.
func executionRoleRemedy(reason string) string {
	action := DeniedAction(reason)
	if !deniedStart.MatchString(reason) || strings.Contains(reason, "Access to KMS") || strings.HasPrefix(action, "kms:") {
		return ""
	}
	role := "the execution role"
	if found := deniedRole.FindStringSubmatch(reason); found != nil {
		role += " " + found[1]
	}
	return role + " lacks " + cmp.Or(action, "a permission") + "; " + finding.LostPolicy
}

const getRoleRemedy = "the role needs the permission iam:GetRole on itself; " + finding.LostPolicy

// deniesGetRole reports whether IAM has denied a role to read itself, according to the hint of a login or to the forecast of one.
func deniesGetRole(text string) bool {
	return strings.Contains(text, "needs the permission iam:GetRole") || strings.Contains(text, "IAM has denied iam:GetRole")
}
