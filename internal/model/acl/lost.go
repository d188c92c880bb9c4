package acl

import (
	"slices"
	"strconv"

	"github.com/lictor/lictor/internal/model/tenancy"
)

// TokenGrants are the rules of a token, as for Compile.
type TokenGrants struct{ Own, Defaults []Grant }

// Lost describes the permissions that a token of a scope has with the rules before, and lacks with those after. It compares them for
// the target of each rule. The result is sorted.
func Lost(token tenancy.Scope, before, after TokenGrants, d Defaults) []string {
	had, has := Compile(before.Own, before.Defaults, d), Compile(after.Own, after.Defaults, d)
	var lost []string
	for _, g := range slices.Concat(before.Own, before.Defaults, after.Own, after.Defaults) {
		for i := range g.Rules.rules {
			r := &g.Rules.rules[i]
			partition, namespace := r.selectors(g.Scope)
			for _, p := range partition.examples(token.Partition) {
				for _, n := range namespace.examples(token.Namespace) {
					lost = append(lost, r.lost(tenancy.Scope{Partition: p, Namespace: n}, had, has)...)
				}
			}
		}
	}
	slices.Sort(lost)
	return slices.Compact(lost)
}

// inNoRule is the end of a name that only the rules for its prefix match.
const inNoRule = "\xff"

// examples returns names that the selector matches: one without a rule of its own, and own if that matches.
func (s selector) examples(own string) []string {
	switch {
	case s.how == exactly:
		return []string{s.name}
	case s.matches(own):
		return []string{s.name + inNoRule, own}
	}
	return []string{s.name + inNoRule}
}

// lost describes the highest access to the rule's target in a scope that had grants, and has does not.
func (r *rule) lost(s tenancy.Scope, had, has *Authorizer) (lost []string) {
	segment, of := r.label, " on "+strconv.Quote(r.label)
	if r.prefix {
		segment, of = r.label+inNoRule, " on "+strconv.Quote(r.label+"*")
	}
	if r.label == "" {
		of = ""
	}
	resources := []Resource{r.resource}
	if r.resource == Service {
		resources = append(resources, Intention)
	}
	for _, resource := range resources {
		for _, access := range []Access{Write, List, Read} {
			p := Permission{Resource: resource, Access: access}
			if resource == namespaceObject && access != List && had.ManagesNamespace(s, access) && !has.ManagesNamespace(s, access) {
				return []string{"namespace:" + access.String()}
			}
			if had.Allowed(s, p, segment) && !has.Allowed(s, p, segment) {
				lost = append(lost, p.String()+of)
				break
			}
		}
	}
	return lost
}
