package importconsul

import (
	"cmp"
	"fmt"
	"slices"
	"strings"

	"github.com/lictor/lictor/internal/model/taskrole"
	"github.com/lictor/lictor/internal/task/aclsetup"
)

// methodGrants are the binding rules and trusted IAM roles that one cluster contributes to an auth method.
type methodGrants struct {
	rules []*object
	roles []string
}

func grantsByMethod(objects map[ref]*object, include func(*object) bool) map[ref]methodGrants {
	methods := map[ref]methodGrants{}
	for _, o := range objects {
		isRole := o.part != nil && o.part.trusts() && o.part.element != aclsetup.PlaceholderRole
		isRole = isRole || o.part != nil && strings.EqualFold(o.part.name, taskrole.ConfigKey)
		if !isRole && o.kind != kindBindingRule || !include(o) {
			continue
		}
		g := methods[*o.parent]
		if isRole {
			g.roles = append(g.roles, cmp.Or(o.part.element, "the tagged and listed roles"))
		} else {
			g.rules = append(g.rules, o)
		}
		methods[*o.parent] = g
	}
	return methods
}

// noteMerges reports the binding rules that a merged auth method applies to the IAM roles of the other cluster.
func (p *plan) noteMerges() {
	if p.unsure { // a missing list may have the equal rules
		return
	}
	old := grantsByMethod(p.wanted, func(*object) bool { return true })
	local := grantsByMethod(p.existing, func(o *object) bool {
		row, known := p.record.rows[o.key()]
		return row.Shared || !known && p.wanted[o.ref] == nil
	})
	for method, own := range local {
		p.merges = slices.Concat(p.merges, own.appliedTo(old[method], "new"), old[method].appliedTo(own, "old"))
	}
	slices.Sort(p.merges)
	p.notes = append(p.notes, p.merges...)
}

// appliedTo returns a note for each rule that only g has, if there are roles that only other has. cluster is the name of g's.
func (g methodGrants) appliedTo(other methodGrants, cluster string) (notes []string) {
	roles := slices.DeleteFunc(slices.Clone(other.roles), func(role string) bool { return slices.Contains(g.roles, role) })
	slices.Sort(roles)
	effect := func(rule *object) digest { return rule.parent.digestOf(rule.content.without("ID", "Description")) }
	for _, rule := range g.rules {
		if len(roles) == 0 || slices.ContainsFunc(other.rules, func(o *object) bool { return effect(o) == effect(rule) }) {
			continue
		}
		notes = append(notes, fmt.Sprintf("auth method %s is merged, so %s (%s %s) of the %s cluster also applies to %s, "+
			"unless its selector excludes them. They can get permissions that neither cluster granted: check the selector",
			rule.parent.id, rule, rule.content.text("BindType"), rule.content.text("BindName"), cluster, strings.Join(roles, ", ")))
	}
	return notes
}
