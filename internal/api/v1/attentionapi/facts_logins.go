package attentionapi

import (
	"github.com/lictor/lictor/internal/api/operation"
	"github.com/lictor/lictor/internal/diagnosis/clusterdiag"
	"github.com/lictor/lictor/internal/model/acl"
)

// maxExpiring is the maximum number of checked tokens.
const maxExpiring = 10_000

// logins leaves out the denials that a later change of the rules has solved. It predicts that for as many as a response lists.
func (l *request) logins(c *Concern) error {
	if !l.Resolver.Enabled {
		return nil
	}
	type attempt struct{ namespace, method, principal, reason string }
	accepted, denied := map[attempt]bool{}, 0
	for _, r := range l.DeniedLogins(l.caller, l.scope) {
		key := attempt{r.Namespace, r.AuthMethod, r.Principal, r.Reason}
		if _, known := accepted[key]; !known && r.Unreachable == "" {
			accepted[key] = denied < maxItems && r.Accepted != nil && r.Accepted(l.ctx)
			if !accepted[key] {
				denied++
			}
		}
		if !accepted[key] {
			l.facts.Logins = append(l.facts.Logins, r.DeniedLogin)
		}
	}
	if denied == 0 {
		l.hasPermission(c, l.scope.PartitionRoot(), acl.ACLRead)
	}
	return nil
}

// issuers adds to the facts of logins.
func (l *request) issuers(*Concern) error {
	if l.Resolver.Enabled && l.IAMFallback != nil {
		l.facts.IAMFallback = l.IAMFallback()
	}
	return nil
}

// tokens leaves out the tokens of logins, which are renewed automatically.
func (l *request) tokens(c *Concern) error {
	if !l.Resolver.Enabled || !l.hasPermission(c, l.scope.PartitionRoot(), acl.ACLRead) {
		return nil
	}
	soon, err := l.tx.TokensExpiring(l.facts.Now.Add(clusterdiag.TokenNotice), maxExpiring)
	if err != nil {
		return err
	}
	for _, t := range soon {
		if t.AuthMethod != "" || t.Partition != l.scope.Partition || t.Expired(l.facts.Now) {
			continue
		}
		fact := *t
		fact.SecretID = ""
		if fact.Policies, err = operation.ShowPolicies(l.tx, t.Scope, t.Policies); err != nil {
			return err
		}
		if fact.Roles, err = operation.ShowRoles(l.tx, t.Scope, t.Roles); err != nil {
			return err
		}
		l.facts.Tokens = append(l.facts.Tokens, fact)
	}
	return nil
}

func (l *request) taskRoles(c *Concern) (err error) {
	if l.RunningTasks != nil && l.Resolver.Enabled && l.hasPermission(c, l.scope.PartitionRoot(), acl.ACLRead) {
		l.facts.RunningTasks, err = l.RunningTasks(l.ctx, l.caller, l.scope)
	}
	return err
}
