package acl

import (
	"cmp"
	"slices"

	"github.com/lictor/lictor/internal/model/tenancy"
)

// Grant has the rules of a policy and the policy's scope, in which unscoped rules apply.
type Grant struct {
	Rules *Rules
	Scope tenancy.Scope
}

// Defaults is the decision without a matching rule. The zero value denies.
type Defaults struct {
	Allow bool // the agent's default_policy is "allow"; never extends to acl
}

// Compile merges rules into an authorizer. own are the rules of a token's policies, roles and identities; defaults are
// the rules of the namespace's default policies and roles, which apply only without a matching rule in own. The order
// does not matter: for equal targets deny takes precedence over write, list and read.
func Compile(own, defaults []Grant, d Defaults) *Authorizer {
	a := &Authorizer{allow: d.Allow}
	for _, grants := range [][]Grant{own, defaults} {
		if l := compileLayer(grants); l != nil {
			a.layers = append(a.layers, l)
		}
	}
	return a
}

func compileLayer(grants []Grant) *layer {
	type place struct{ partition, namespace selector }
	merged := map[place]map[target]verdict{}
	for _, g := range grants {
		for i := range g.Rules.rules {
			r := &g.Rules.rules[i]
			if r.access == Unset {
				continue
			}
			var at place
			at.partition, at.namespace = r.selectors(g.Scope)
			if merged[at] == nil {
				merged[at] = map[target]verdict{}
			}
			to := r.target()
			v := merged[at][to]
			merged[at][to] = verdict{merge(v.access, r.access), merge(v.intentions, r.intentions)}
		}
	}
	if len(merged) == 0 {
		return nil
	}
	l := &layer{exact: map[tenancy.Scope]*block{}}
	for at, rules := range merged {
		b := &block{partition: at.partition, namespace: at.namespace}
		b.fill(rules)
		if at.partition.how == exactly && at.namespace.how == exactly {
			l.exact[tenancy.Scope{Partition: at.partition.name, Namespace: at.namespace.name}] = b
		} else {
			l.wide = append(l.wide, b)
		}
	}
	slices.SortFunc(l.wide, func(a, b *block) int {
		return cmp.Or(a.partition.compare(b.partition), a.namespace.compare(b.namespace))
	})
	return l
}

// target is the resource and label of a rule in a block; verdict is the merged access of all rules for a target.
type target struct {
	resource Resource
	prefix   bool
	label    string
}

type verdict struct{ access, intentions Access }

// target returns the target of the rule. Labels that differ only in case are equal.
func (r *rule) target() target { return target{r.resource, r.prefix, r.resource.fold(r.label)} }

// merge combines two rules for the same thing.
func merge(a, b Access) Access {
	if a == Deny || b == Deny {
		return Deny
	}
	return max(a, b)
}

// fill builds the block's tables. A service rule without intentions also grants intentions:read if it grants
// service:read or service:write.
func (b *block) fill(rules map[target]verdict) {
	for to, v := range rules {
		b.set(to, v.access)
		if to.resource != Service {
			continue
		}
		to.resource = Intention
		switch {
		case v.intentions != Unset:
			b.set(to, v.intentions)
		case v.access == Write:
			b.set(to, Read)
		default:
			b.set(to, v.access)
		}
	}
	for _, t := range b.tables {
		if t != nil {
			slices.SortFunc(t.lengths, func(a, b int) int { return b - a })
		}
	}
}

// set enters a rule; each target is entered once.
func (b *block) set(to target, a Access) {
	t := b.tables[to.resource]
	if t == nil {
		t = &table{}
		b.tables[to.resource] = t
	}
	if !to.prefix {
		if t.exact == nil {
			t.exact = map[string]Access{}
		}
		t.exact[to.label] = a
		return
	}
	if t.prefixes == nil {
		t.prefixes = map[string]Access{}
	}
	t.prefixes[to.label] = a
	if !slices.Contains(t.lengths, len(to.label)) {
		t.lengths = append(t.lengths, len(to.label))
	}
}
