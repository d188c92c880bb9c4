package acl

import "strings"

// Task returns the ID of the ECS task whose login created t, in lower case: the one that AWS proved, or else the one that the
// login claimed. It returns "" for other tokens, and for nil.
func (t *Token) Task() string {
	if t != nil && t.ProvenTask != "" {
		return t.ProvenTask
	}
	return t.ClaimedTask()
}

// ClaimedTask returns the task in the Meta of t's login, in lower case. Replicated commands depend on the result.
func (t *Token) ClaimedTask() string {
	if t == nil || t.AuthMethod == "" {
		return ""
	}
	_, rest, _ := strings.Cut(t.Description, `"consul.hashicorp.com/task-id":"`)
	id, _, _ := strings.Cut(rest, `"`)
	return strings.ToLower(id)
}

// Entity returns the name of the IAM role or user in the Principal of t.
func (t *Token) Entity() string {
	first, name, _ := strings.Cut(strings.TrimSuffix(t.Principal, ")"), " (") // see people.Entity.Principal
	if strings.HasPrefix(name, "IAM ") {
		return first
	}
	return name
}

// IsOfWorkload reports whether the token is from the login of a task or an agent, which logs out when it stops.
func (t *Token) IsOfWorkload() bool {
	return t.AuthMethod != "" && (t.ClaimedTask() != "" || len(t.ServiceIdentities)+len(t.NodeIdentities) > 0)
}
