package access

import (
	"cmp"
	"crypto/sha256"
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/lictor/lictor/internal/lib/plural"
	"github.com/lictor/lictor/internal/lib/shellquote"
	"github.com/lictor/lictor/internal/model/acl"
	"github.com/lictor/lictor/internal/model/authmethod"
	"github.com/lictor/lictor/internal/model/finding"
	"github.com/lictor/lictor/internal/model/setuprecord"
	"github.com/lictor/lictor/internal/model/tenancy"
)

// subject returns a name with a digest of the access that it stands for, so that accepting it accepts no later change.
func subject(scope tenancy.Scope, name string, access ...any) finding.Subject {
	return finding.Subject{Name: name + "@" + Digest(access...), Scope: scope}
}

// Digest identifies what a user accepts. Pipelines contain the result, so it must not change between releases.
func Digest(accepted ...any) string {
	sum := sha256.Sum256(fmt.Append(nil, accepted...))
	return fmt.Sprintf("%x", sum[:4])
}

// newDrift returns a finding whose command has the subject's scope, since the user's environment can name another.
func newDrift(code finding.Code, about finding.Subject, values finding.Values) finding.Finding {
	all := finding.Values{"partition": about.Partition, "namespace": about.Namespace}
	maps.Copy(all, values)
	return finding.New(code, about, all)
}

// list returns the first of some texts.
func list(texts []string) string {
	const most = 4
	return cmp.Or(plural.List(texts, most), "none")
}

func describe(permissions []Permission) string { return strings.Join(Describe(permissions), "; ") }

// methodDrift reviews an auth method, its rules, and the roles and policies that its logins reach.
func (d *deriver) methodDrift(m *method, logins []*login) []finding.Finding {
	all := d.settingsDrift(m)
	for _, rule := range m.rules {
		var who []string
		reached := map[tenancy.Scope][]link{}
		for _, l := range logins {
			for _, g := range l.grants {
				if g.rule == rule {
					who = union(who, []string{l.principal.who})
					reached[l.scope] = union(reached[l.scope], []link{g.link})
				}
			}
		}
		limit, standard := m.standardRule(m.withoutLimit(rule))
		if !standard {
			all = append(all, d.ruleDrift(m, rule, who, reached))
			continue
		}
		if narrow := m.narrowerRule(rule); narrow != nil {
			all = append(all, m.wideRuleDrift(rule, narrow))
		}
		all = append(all, m.furtherRuleDrift(rule)...)
		for _, ns := range d.Namespaces {
			for _, l := range d.stored[ns.Scope()] {
				named := l.kind == rule.BindType && strings.EqualFold(l.name, rule.BindName)
				if named && (ns.Scope() == m.Scope || reached[ns.Scope()] != nil) {
					all = append(all, d.objectDrift(ns.Scope(), l, limit, who)...)
				}
			}
		}
	}
	return all
}

func (d *deriver) ruleDrift(m *method, rule *authmethod.BindingRule, who []string, reached map[tenancy.Scope][]link) finding.Finding {
	var objects []string
	var permissions []Permission // of roles and policies: those of an identity follow from the rule
	for _, ns := range d.Namespaces {
		for _, l := range reached[ns.Scope()] {
			if l.role != nil || l.policy != nil {
				objects = union(objects, []string{l.kind + " " + qualified(ns.Scope(), l.name)})
				permissions = union(permissions, d.excess(ns.Scope(), []link{l}, ""))
			}
		}
	}
	bound := link{kind: rule.BindType, name: rule.BindName}
	if rule.BindVars != nil {
		bound.variable = rule.BindVars.Name
	}
	code, selector := m.ruleCode(rule)
	values := finding.Values{
		"method": m, "bound": bound, "principals": list(who), "id": rule.ID, "selector": selector, "selection": "", "permissions": "",
	}
	if rule.Selector != "" {
		values["selection"] = " with " + rule.Selector
	}
	if len(objects) > 1 {
		grants := slices.DeleteFunc(slices.Clone(permissions), func(p Permission) bool { return p.Access == acl.Deny.String() })
		values["permissions"] = "; it can name " + list(objects) + ", which grant at most: " + cmp.Or(describe(grants), "nothing")
	} else if len(permissions) > 0 {
		values["permissions"] = ": " + describe(permissions)
	}
	drift := newDrift(code, subject(rule.Scope, "binding-rule/"+rule.ID, bound, rule.Selector, permissions), values)
	isWider := func(r *authmethod.BindingRule) bool { return m.narrowerRule(r) == rule }
	if code == finding.DriftRuleAdded && slices.ContainsFunc(m.rules, isWider) {
		drift.Command = "" // Another finding deletes the wide rule, and logins need one of the two.
	}
	if code == finding.DriftRuleSelector && setuprecord.Narrows(rule.Selector, selector) {
		drift.Command = "" // It would admit those whom an admin has excluded.
	}
	return drift
}

// ruleCode returns the finding for a rule that setup does not write, and the selector to restore. No command deletes a rule that
// logins need in place of one of setup.
func (m *method) ruleCode(rule *authmethod.BindingRule) (code finding.Code, selector string) {
	var hasStandard, hasSameType, hasSameName bool
	for _, r := range m.rules {
		if _, standard := m.standardRule(r); standard {
			hasStandard = true
			hasSameType = hasSameType || r.BindType == rule.BindType
			hasSameName = hasSameName || r.BindType == rule.BindType && r.BindName == rule.BindName
		}
	}
	purpose := purposeOf(m.Method)
	additional := hasSameName || purpose == forClients && hasStandard // setup writes one of two rules for clients
	if selector, found := m.standardSelector(*rule); found && !additional {
		return finding.DriftRuleSelector, selector
	}
	lacksServiceRule := purpose == forServices && rule.BindType == authmethod.BindService && !hasSameType
	if lacksServiceRule || purpose != notOfSetup && !hasStandard {
		return finding.DriftRuleReplaced, ""
	}
	return finding.DriftRuleAdded, ""
}

// objectDrift compares a role or policy that a standard rule binds with its limit.
func (d *deriver) objectDrift(scope tenancy.Scope, l link, limit string, who []string) []finding.Finding {
	excess := d.excess(scope, []link{l}, limit)
	if len(excess) == 0 {
		return nil
	}
	about := subject(scope, l.kind+"/"+qualified(scope, l.name), excess)
	values := finding.Values{"principals": list(who), "permissions": describe(excess)}
	if l.role == nil {
		values["policy"] = l
		return []finding.Finding{newDrift(finding.DriftPolicy, about, values)}
	}
	links := d.roleLinks(l.role)
	values["role"] = l
	values["links"] = list(names(links))
	drift := newDrift(finding.DriftRole, about, values)
	drift.Command = d.restoreRole(l.role, links, limit)
	return []finding.Finding{drift}
}

// restoreRole returns the command that leaves a role with the policies within its limit, "" if it has none.
func (d *deriver) restoreRole(role *acl.Role, links []link, limit string) string {
	var kept []string
	for _, l := range links {
		if l.policy != nil && len(d.excess(role.Scope, []link{l}, limit)) == 0 {
			kept = append(kept, "-policy-name", l.name)
		}
	}
	if len(kept) == 0 {
		return ""
	}
	words := []string{"consul", "acl", "role", "update", "-id", role.ID, "-no-merge", "-name", role.Name, "-description", role.Description}
	return shellquote.Command(slices.Concat(words, kept, []string{"-partition", role.Partition, "-namespace", role.Namespace})...)
}

// defaultsDrift reviews what needs no binding rule: the defaults of namespaces, and the anonymous token.
func (d *deriver) defaultsDrift() (all []finding.Finding) {
	for _, ns := range d.Namespaces {
		scope := ns.Scope()
		links := d.defaultLinks(scope)
		if excess := d.excess(scope.PartitionRoot(), links, catalogReads); len(excess) > 0 {
			values := finding.Values{"scope": scope, "links": list(names(links)), "permissions": describe(excess)}
			all = append(all, newDrift(finding.DriftNamespaceDefaults, subject(scope, "namespace/"+scope.String(), excess), values))
		}
	}
	for _, t := range d.Tokens {
		if t.AccessorID != acl.AnonymousAccessor {
			continue
		}
		links := d.tokenLinks(t)
		if excess := d.excess(t.Scope, links, anonymousLimit); len(excess) > 0 {
			values := finding.Values{"accessor": t.AccessorID, "links": list(names(links)), "permissions": describe(excess)}
			all = append(all, newDrift(finding.DriftAnonymousToken, subject(t.Scope, "token/anonymous", excess), values))
		}
	}
	return all
}
