package acl

import (
	"cmp"
	"maps"
	"slices"
	"strings"

	"github.com/lictor/lictor/internal/model/tenancy"
)

// UnusedRules returns the rules of own that grant access and decided about none of the uses.
func UnusedRules(own, defaults []Grant, uses []Use) []DecidingRule {
	e := explainer{grants: [2][]Grant{own, defaults}}
	for i, grants := range e.grants {
		e.layers[i] = compileLayer(grants)
	}
	type place struct{ grant, line, column int }
	used, whole := map[place]bool{}, map[Resource]bool{}
	for i := range uses {
		u := &uses[i]
		if !u.Allowed {
			continue
		}
		if u.Many {
			whole[u.Resource] = true // uses of many names do not record the deciding rules
			continue
		}
		p, segment := normalizeCheck(u.Permission, u.Segment)
		at, ok := e.locate(u.Scope, p, segment)
		if !ok {
			continue
		}
		for _, r := range e.rulesAt(at) {
			if r.Decides && !r.Default {
				used[place{r.Grant, r.Line, r.Column}] = true
			}
		}
	}
	var out []DecidingRule
	for i, g := range own {
		for j := range g.Rules.rules {
			r := &g.Rules.rules[j]
			intentions := r.resource == Service && whole[Intention]
			if r.access < Read || whole[r.resource] || intentions || used[place{i, r.at.line, r.at.col}] {
				continue
			}
			out = append(out, DecidingRule{Grant: i, Text: r.head(), Line: r.at.line, Column: r.at.col, Access: r.access})
		}
	}
	return out
}

// DeniedUses returns the uses that before allows and after denies. A use of many names is compared for each name or prefix
// that has a rule in one of the authorizers.
func DeniedUses(before, after *Authorizer, uses []Use) (out []Use) {
	for _, u := range uses {
		if !u.Allowed {
			continue
		}
		if !u.Many {
			if !after.Allowed(u.Scope, u.Permission, u.Segment) {
				out = append(out, u)
			}
			continue
		}
		for _, to := range distinctTargets(u, before, after) {
			u.Segment, u.Many = to.label, to.prefix
			name := to.label
			if to.prefix {
				name += "\xff" // is in no rule
			}
			if before.Allowed(u.Scope, u.Permission, name) && !after.Allowed(u.Scope, u.Permission, name) {
				out = append(out, u)
			}
		}
	}
	return out
}

// distinctTargets returns the target of a use of many names, and the targets of matching rules in the authorizers.
func distinctTargets(u Use, authorizers ...*Authorizer) []target {
	segment := u.Resource.fold(u.Segment)
	all := map[target]bool{{u.Resource, true, segment}: true}
	at := Home(u.Scope, u.Permission)
	for _, a := range authorizers {
		for _, l := range a.layers {
			for _, s := range []tenancy.Scope{at, at.PartitionRoot()} { // node rules of the partition also apply in its namespaces
				for i := range len(l.wide) + 1 {
					if b := l.at(s, i); b != nil && b.tables[u.Resource] != nil {
						for _, to := range b.tables[u.Resource].targets(u.Resource, segment) {
							all[to] = true
						}
					}
				}
			}
		}
	}
	return slices.SortedFunc(maps.Keys(all), func(a, b target) int {
		return cmp.Or(strings.Compare(a.label, b.label), bools(a.prefix, b.prefix))
	})
}
