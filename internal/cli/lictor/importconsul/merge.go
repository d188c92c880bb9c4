package importconsul

import (
	"bytes"
	"fmt"
	"reflect"
	"slices"
	"strings"

	"github.com/lictor/lictor/internal/model/acl"
)

// merge finds the writes that would grant what neither cluster does, because they combine with the new cluster's own objects. An auth
// method gives each principal that it trusts the result of each binding rule, and rules name roles and policies. Intentions need no such
// check: the one that decides a call in the merged set also decides it in its own cluster.
type merge struct {
	*plan
	old, current map[ref]*login // by auth method, in the old cluster and in the new one
	oldNames     map[ref]bool   // of policies and roles, by nameRef

	// These are sorted, for the same message in each round.
	own            []*object // the new cluster's own ACL objects and config entries
	existingGrants []*object // its roles and binding rules
	adoptedRoles   []*object // the controller's roles that both clusters have, as they will be written
}

func newMerge(p *plan) *merge {
	m := &merge{plan: p, old: loginsOf(p.wanted), current: loginsOf(p.existing), oldNames: map[ref]bool{}}
	for _, o := range p.wanted {
		if o.kind == kindPolicy || o.kind == kindRole {
			m.oldNames[o.nameRef()] = true
		}
	}
	for _, o := range p.existing {
		if o.kind >= kindPolicy && o.kind <= kindIntention && m.isOwn(o) {
			m.own = append(m.own, o)
		}
		if o.kind == kindRole || o.kind == kindBindingRule {
			m.existingGrants = append(m.existingGrants, o)
		}
		if wanted := p.wanted[o.ref]; o.kind == kindRole && wanted != nil && wanted.adopted {
			m.adoptedRoles = append(m.adoptedRoles, wanted)
		}
	}
	for _, objects := range [][]*object{m.own, m.existingGrants, m.adoptedRoles} {
		slices.SortFunc(objects, byID)
	}
	return m
}

// isOwn reports whether the new cluster has not got this version of an object from the old one.
func (m *merge) isOwn(o *object) bool {
	row, known := m.record.rows[o.key()]
	if m.wanted[o.ref] == nil {
		return row.Shared || !known
	}
	return row.Synced != o.digest
}

// check returns why the write of o has to stop the import, or "".
func (m *merge) check(o *object) string {
	switch {
	case m.keepsLocalEdit(o):
		return ""
	case o.kind == kindBindingRule:
		return m.checkRule(o)
	case o.kind == kindAuthMethod && o.part == nil:
		return m.checkMethod(o)
	case o.kind == kindAuthMethod:
		return m.checkMethodPart(o)
	case o.kind == kindPolicy || o.kind == kindRole:
		return m.checkGrant(o)
	case o.kind == kindToken || o.kind == kindNamespaceDefaults:
		return m.checkLinks(o)
	case o.kind == kindEntry && o.part == nil:
		return m.checkReplacedEntry(o)
	}
	return ""
}

// merged returns the reason for a stop at an auth method that both clusters have.
func merged(method ref, format string, args ...any) string {
	return fmt.Sprintf("the new cluster has its own auth method %s, so %s, which neither cluster grants. Delete the method in the new "+
		"cluster, which ends the tokens of its logins; or if the access is intended, make the same change there first",
		method.id, fmt.Sprintf(format, args...))
}

func (m *merge) checkRule(rule *object) string {
	if m.current[*rule.parent].hasRule(rule) {
		return ""
	}
	if principal := m.ownPrincipal(rule); principal != "" {
		return merged(*rule.parent, "this rule would give %s to %s", binding(rule), principal)
	}
	for _, o := range m.own {
		isGrant := o.kind == kindPolicy || o.kind == kindRole
		if isGrant && !m.oldNames[o.nameRef()] && rule.mayBind(o) { // an equal name is a conflict, or the controller's
			return fmt.Sprintf("it would give the logins of auth method %s the new cluster's own %s, which neither cluster grants. Change "+
				"its BindName in the old cluster, or rename that %s", rule.parent.id, o, kindNames[o.kind])
		}
	}
	return m.checkExtendedRoles(rule.mayBind)
}

// ownPrincipal returns a principal that only the new cluster trusts and that a rule can match, or "".
func (m *merge) ownPrincipal(rule *object) string {
	for _, principal := range m.ownPrincipals(*rule.parent) {
		if principal.mayMatch(rule) {
			return principal.String()
		}
	}
	return ""
}

func (m *merge) ownPrincipals(method ref) (all []principal) {
	for _, o := range m.own {
		if o.kind == kindAuthMethod && o.holder() == method {
			all = append(all, m.old[method].untrusted(o)...)
		}
	}
	return all
}

// checkMethod checks the replacement of a method as a whole, which is how all types but aws-iam are written.
func (m *merge) checkMethod(o *object) string {
	existing := m.existing[o.ref]
	switch {
	case existing == nil || !m.isOwn(existing):
		return ""
	case existing.content.text("Type") != o.content.text("Type"):
		return fmt.Sprintf("the new cluster has an auth method of this name with the type %s: delete one of them", existing.content.text("Type"))
	case o.content.text("Type") == typeIAM || sameField(o, existing, "Config"):
		return ""
	}
	for _, rule := range m.current[o.ref].bindingRules() {
		if m.isOwn(rule) && !m.old[o.ref].hasRule(rule) {
			return merged(o.ref, "its %s would give %s to the logins of the old cluster", rule, binding(rule))
		}
	}
	return ""
}

func (m *merge) checkMethodPart(o *object) string {
	method := *o.parent
	if own := m.ownPrincipals(method); len(own) > 0 && o.part.decidesIdentity() {
		return merged(method, "this setting could give another identity to %s", own[0])
	}
	for _, principal := range m.current[method].untrusted(o) {
		if reason := m.checkPrincipal(method, principal); reason != "" {
			return reason
		}
	}
	return ""
}

// checkPrincipal checks what a method of the new cluster would give to a principal that it does not trust yet. That includes the rules
// which the plan replaces, since it writes them after the method.
func (m *merge) checkPrincipal(method ref, principal principal) string {
	for _, o := range m.own {
		if o.kind == kindAuthMethod && o.holder() == method && o.part != nil && o.part.decidesIdentity() && m.wanted[o.ref] == nil {
			return merged(method, "its %s could give another identity to %s", o.part.name, principal)
		}
	}
	for _, rule := range m.current[method].bindingRules() {
		if !principal.mayMatch(rule) {
			continue
		}
		replacement := m.wanted[rule.ref]
		stays := m.isOwn(rule) || replacement != nil && m.checkRule(replacement) != ""
		if stays && !m.old[method].hasRule(rule) {
			return merged(method, "its %s would give %s to %s", rule, binding(rule), principal)
		}
		if reason := m.checkExtendedRoles(rule.mayBind); reason != "" {
			return reason
		}
	}
	return ""
}

// checkExtendedRoles checks the controller's roles that a principal or token of the old cluster is about to get. They keep their links to
// the new cluster's own policies.
func (m *merge) checkExtendedRoles(gets func(role *object) bool) string {
	for _, role := range m.adoptedRoles {
		if !gets(role) {
			continue
		}
		for _, link := range role.links() {
			if policy := m.existing[link]; policy != nil && m.wanted[link] == nil && m.isOwn(policy) {
				return fmt.Sprintf("it would grant %s, which has the new cluster's own %s there, so the result is more than either "+
					"cluster grants. Remove that policy from the role in the new cluster, and add it again after the import", role, policy)
			}
		}
	}
	return ""
}

func (m *merge) checkLinks(o *object) string {
	existing := m.existing[o.ref]
	return m.checkExtendedRoles(func(role *object) bool {
		return slices.Contains(o.links(), role.ref) && (existing == nil || !slices.Contains(existing.links(), role.ref))
	})
}

// checkGrant checks who in the new cluster would get a policy or role.
func (m *merge) checkGrant(o *object) string {
	existing := m.existing[o.ref]
	if o.adopted && m.addsAccess(o, existing) {
		if holder := m.ownHolder(existing); holder != "" {
			return fmt.Sprintf("the new cluster has its own %s of this name, so %s could get what neither cluster grants. Remove that "+
				"access in the new cluster; or if it is intended, make the same change there first", kindNames[o.kind], holder)
		}
	}
	if existing != nil && existing.name == o.name {
		return ""
	}
	for _, rule := range m.existingGrants {
		// A rule that both clusters have is no longer the new one's own, but it still applies to that cluster's own principals.
		if rule.kind != kindBindingRule || !rule.mayBind(o) || !m.isOwn(rule) && !m.record.rows[rule.key()].Shared {
			continue
		}
		// An admin who has copied a rule of the old cluster intends this. Controllers create the same rules without anybody's decision.
		copied := !controllerName.MatchString(o.name)
		if intended := m.old[*rule.parent].hasRule(rule) && (copied || m.ownPrincipal(rule) == ""); !intended {
			return fmt.Sprintf("the new cluster's own %s would give it to the logins of auth method %s, which neither cluster grants. "+
				"Delete that rule, and create it again after the import if the access is intended", rule, rule.parent.id)
		}
	}
	return ""
}

// addsAccess reports whether a policy or role may allow more than the existing one. Any other rules may.
func (m *merge) addsAccess(o, existing *object) bool {
	compact := func(o *object) string { return strings.Join(strings.Fields(o.content.text("Rules")), "") }
	if compact(o) != compact(existing) || !sameField(o, existing, "Datacenters") {
		return true
	}
	for name := range grantFields {
		for _, grant := range o.content.objects(name) {
			if !slices.ContainsFunc(existing.content.objects(name), func(other fields) bool { return reflect.DeepEqual(grant, other) }) {
				return true
			}
		}
	}
	return slices.ContainsFunc(existing.links(), func(link ref) bool { return !slices.Contains(o.links(), link) && m.restricts(link) })
}

// ownHolder returns a token or principal that has a policy or role, and that only the new cluster knows; "" if there is none.
func (m *merge) ownHolder(grant *object) string {
	for _, o := range m.own {
		if o.kind == kindToken && o.id != acl.AnonymousAccessor && slices.Contains(o.links(), grant.ref) {
			return o.String()
		}
	}
	for _, o := range m.existingGrants {
		switch {
		case o.kind == kindRole && slices.Contains(o.links(), grant.ref):
			if holder := m.ownHolder(o); holder != "" {
				return holder
			}
		case o.kind != kindBindingRule || !o.mayBind(grant):
		case m.wanted[*o.parent] == nil && m.isOwn(o):
			return "the logins of auth method " + o.parent.id
		case m.ownPrincipal(o) != "":
			return m.ownPrincipal(o) + ", which auth method " + o.parent.id + " trusts,"
		}
	}
	return ""
}

// checkReplacedEntry checks the config entries that decide whom the new cluster's own intentions and routes admit.
func (m *merge) checkReplacedEntry(o *object) string {
	existing := m.existing[o.ref]
	if existing == nil || !m.isOwn(existing) {
		return ""
	}
	for _, own := range m.own {
		if own.entry == nil || m.wanted[own.ref] != nil {
			continue
		}
		depends := false
		switch o.entryKind() {
		case intentionsKind:
			depends = own.intention != nil && own.holder() == o.ref && existing.content["JWT"] != nil && !sameField(o, existing, "JWT")
		case "jwt-provider", "sameness-group":
			depends = bytes.Contains(encode(own.content.without("Name")), encode(o.entry["Name"]))
		}
		if depends {
			return fmt.Sprintf("it would replace the new cluster's own entry, so that %s could admit calls that neither cluster does. "+
				"Make the two entries equal, or delete the latter", own)
		}
	}
	return ""
}

func sameField(a, b *object, name string) bool {
	return reflect.DeepEqual(canonical(fields{name: a.content[name]}, false), canonical(fields{name: b.content[name]}, false))
}

// binding returns what a binding rule grants.
func binding(rule *object) string {
	return rule.content.text("BindType") + " " + rule.content.text("BindName")
}
