package access

import (
	"cmp"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/lictor/lictor/internal/model/acl"
	"github.com/lictor/lictor/internal/model/finding"
	"github.com/lictor/lictor/internal/model/people"
	"github.com/lictor/lictor/internal/model/taskrole"
	"github.com/lictor/lictor/internal/model/tenancy"
)

// tokens returns an entry for each token that logins do not explain, and those of them that a login has issued.
func (d *deriver) tokens(logins []*login) (entries []Entry, stale []finding.Finding) {
	tasks := map[taskKey]taskrole.RunningTask{}
	for _, task := range d.Tasks {
		tasks[taskKey{task.Partition, tenancy.Fold(task.AuthMethod), task.Task}] = task
	}
	own := map[principalKey][]*login{} // the tasks of a role share them
	for _, t := range d.Tokens {
		links := d.tokenLinks(t)
		var problem finding.Code
		var values finding.Values
		if t.AuthMethod != "" {
			key := principalKey{t.Scope, t.AuthMethodNamespace, t.AuthMethod, t.Entity(), isOfUser(t)}
			if own[key] == nil {
				own[key] = d.loginsOf(t, logins)
			}
			task := tasks[taskKey{t.Partition, tenancy.Fold(t.AuthMethod), t.Task()}]
			problem, values = tokenProblem(t, links, own[key], task)
			if problem == "" {
				continue
			}
		}
		permissions := d.difference(noRights, d.tokenRights(t.Scope, links))
		entries = append(entries, Entry{Who: []string{describeToken(t)}, Scope: t.Scope, Links: names(links), Permissions: permissions})
		if t.AuthMethod == "" || len(permissions) == 0 {
			continue
		}
		values["token"] = describeToken(t)
		values["accessor"] = t.AccessorID
		stale = append(stale, newDrift(problem, subject(t.Scope, t.AccessorID, permissions), values))
	}
	return entries, stale
}

// TokenAccess has the permissions that rules give to a token, without those of the default policy.
type TokenAccess struct {
	All      []Permission
	Own      []Permission // by its links alone; only for the anonymous token
	Defaults []Permission // by its namespace alone; likewise
}

// tokenAccess returns the access of each token by its accessor.
func (d *deriver) tokenAccess() map[string]TokenAccess {
	all := map[string]TokenAccess{}
	for _, t := range d.Tokens {
		links := d.tokenLinks(t)
		a := TokenAccess{All: d.difference(noRights, d.tokenRights(t.Scope, links))}
		if t.AccessorID == acl.AnonymousAccessor {
			a.Own = compare(noRights, newRights(d.grants(t.Scope, links), nil, false), false)
			a.Defaults = d.difference(noRights, d.tokenRights(t.Scope, nil))
		}
		all[t.AccessorID] = a
	}
	return all
}

type taskKey struct{ partition, method, id string }

type principalKey struct {
	scope                           tenancy.Scope
	methodNamespace, method, entity string
	user                            bool
}

func isOfUser(t *acl.Token) bool { return strings.HasSuffix(t.Principal, " (IAM user)") }

// tokenProblem returns the finding for what t has beyond the logins of its principal, "" for nothing.
// task is zero unless t is of a running task.
func tokenProblem(t *acl.Token, links []link, logins []*login, task taskrole.RunningTask) (finding.Code, finding.Values) {
	lost, listed := links, false
	for _, l := range logins {
		missing := l.missing(links)
		if len(missing) < len(lost) {
			lost = missing
		}
		listed = listed || l.principal.listed
	}
	if len(lost) > 0 || len(logins) == 0 {
		return finding.LoginTokenKeepsAccess, finding.Values{"links": list(names(lost)), "method": t.AuthMethod}
	}
	why := task.Problem
	if why == "" && t.Listed && !listed && !task.TagsKnown {
		why = taskrole.Unlisted
	}
	if why == "" {
		return "", nil
	}
	code := finding.LoginTokenUntrusted
	if why == taskrole.Unlisted {
		code = finding.LoginTokenUnlisted
	}
	return code, finding.Values{"links": list(names(links)), "reason": why}
}

// loginsOf returns the logins that the principal of t can have. Those of a pattern are derived again with the principal's name.
func (d *deriver) loginsOf(t *acl.Token, logins []*login) (own []*login) {
	name := t.Entity()
	for _, l := range logins {
		if !l.isOf(t) {
			continue
		}
		if name == "" || l.method.Type != typeIAM || !hasUnknown(l.principal.name) {
			own = append(own, l)
			continue
		}
		if _, listed := l.method.trust.Listed(roleIn(l.principal.who, name)); listed && !isOfUser(t) {
			continue // the list alone decides
		}
		named := d.logins(l.method, l.principal.withName(name))
		own = append(own, slices.DeleteFunc(named, func(n *login) bool { return n.scope != t.Scope })...)
	}
	return own
}

func describeToken(t *acl.Token) string {
	if t.AccessorID == acl.AnonymousAccessor {
		return "requests without a token"
	}
	expiry := "no expiry"
	if t.ExpirationTime != nil {
		expiry = "until " + t.ExpirationTime.UTC().Format(time.DateOnly)
	}
	return fmt.Sprintf("token %s (%.80q, %s)", t.AccessorID, cmp.Or(t.Principal, t.Name, t.Description), expiry)
}

// isOf reports whether l can be a login of the principal of t. Tokens of earlier releases name none.
func (l *login) isOf(t *acl.Token) bool {
	if !l.method.hasIssued(t) || l.scope != t.Scope {
		return false
	}
	name := t.Entity()
	return name == "" || canEqual(l.principal.name, name)
}

// missing returns the links that l cannot obtain. Someone who was promoted keeps a token with a lower built-in role.
func (l *login) missing(links []link) (lost []link) {
	possible := slices.Clone(l.links)
	for _, c := range l.cases {
		possible = append(possible, c.links...)
	}
	for _, have := range links {
		higher := func(p link) bool { return p.role != nil && people.Covers([]string{p.name}, have.name) }
		promoted := have.role != nil && people.IsBuiltin(have.name) && slices.ContainsFunc(l.links, higher)
		if promoted || slices.Contains(possible, have) {
			continue
		}
		i := slices.IndexFunc(possible, func(p link) bool {
			return p.kind == have.kind && p.policy == have.policy && canEqual(p.name, have.name) && canEqual(p.variable, have.variable)
		})
		if i < 0 {
			lost = append(lost, have)
			continue
		}
		possible = slices.Delete(possible, i, i+1) // an unknown value explains one link
	}
	return lost
}
