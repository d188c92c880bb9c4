package acl

import (
	"cmp"
	"fmt"
	"maps"
	"slices"
	"strconv"
	"strings"
	"unicode/utf8"

	"github.com/lictor/lictor/internal/model/tenancy"
)

// Suggest returns the rules of a small policy in the scope of, for a token with the rules token and defaults. The
// policy allows the allowed uses, keeps deny rules, and grants nothing that the token is currently denied: uses of many
// names are recorded as a common prefix, which other names may share. Permissions that a policy in this scope cannot
// grant are omitted: the token needs them from elsewhere.
func Suggest(of tenancy.Scope, uses []Use, token, defaults []Grant, d Defaults) string {
	s := &suggester{of: of, token: token, defaults: defaults, now: Compile(token, defaults, d), rest: Compile(nil, defaults, d)}
	for _, u := range uses {
		if u.Allowed && u.exists() {
			s.uses = append(s.uses, u)
		}
	}
	var out strings.Builder
	var inside selector // partition of the open block
	for _, b := range s.blocks() {
		rules := s.rules(b)
		if len(rules) == 0 {
			continue
		}
		partition, own, indent := selector{}, of.Namespace, ""
		if !b.partition.is(of.Partition) {
			partition, own, indent = b.partition, tenancy.DefaultName, "  "
		}
		if partition != inside {
			closeBlock(&out, inside)
			if inside = partition; partition != (selector{}) {
				fmt.Fprintf(&out, "%s {\n", partition.describe("partition"))
			}
		}
		if b.namespace.is(own) {
			writeRules(&out, indent, rules)
			continue
		}
		fmt.Fprintf(&out, "%s%s {\n", indent, b.namespace.describe("namespace"))
		writeRules(&out, indent+"  ", rules)
		fmt.Fprintf(&out, "%s}\n", indent)
	}
	closeBlock(&out, inside)
	return out.String()
}

func closeBlock(out *strings.Builder, inside selector) {
	if inside != (selector{}) {
		out.WriteString("}\n")
	}
}

// suggester builds the rules of a suggestion.
type suggester struct {
	of              tenancy.Scope
	uses            []Use // allowed uses
	token, defaults []Grant
	now, rest       *Authorizer // with all rules of the token, and with only the defaults
}

// area is the partitions and namespaces of a block of rules.
type area struct{ partition, namespace selector }

// example returns a scope in a without a more specific block.
func (a area) example() tenancy.Scope {
	name := func(s selector) string {
		if s.how == withPrefix {
			return s.name + tenancy.Wildcard // is in no name
		}
		return s.name
	}
	return tenancy.Scope{Partition: name(a.partition), Namespace: name(a.namespace)}
}

// blocks returns the areas with uses or rules of the token, if a policy in s.of can have rules for them.
func (s *suggester) blocks() []area {
	all := map[area]bool{}
	for _, u := range s.uses {
		at := Home(u.Scope, u.Permission)
		a := area{selector{exactly, at.Partition}, selector{exactly, at.Namespace}}
		if at.Namespace == tenancy.Wildcard {
			a.namespace = selector{withPrefix, ""}
		}
		all[a] = true
	}
	for _, g := range s.token {
		for i := range g.Rules.rules {
			if r := &g.Rules.rules[i]; r.resource < numResources {
				partition, namespace := r.selectors(g.Scope)
				all[area{partition, namespace}] = true
			}
		}
	}
	maps.DeleteFunc(all, func(a area, _ bool) bool {
		inside := a.partition.is(s.of.Partition) && (s.of.Namespace == tenancy.DefaultName || a.namespace.is(s.of.Namespace))
		return !s.of.IsDefault() && !inside
	})
	return slices.SortedFunc(maps.Keys(all), func(a, b area) int {
		return cmp.Or(
			bools(a.partition.is(s.of.Partition), b.partition.is(s.of.Partition)), cmp.Compare(a.partition.how, b.partition.how), cmp.Compare(a.partition.name, b.partition.name),
			bools(a.namespace.is(s.of.Namespace), b.namespace.is(s.of.Namespace)), cmp.Compare(a.namespace.how, b.namespace.how), cmp.Compare(a.namespace.name, b.namespace.name),
		)
	})
}

// needs has the used access levels by name or prefix.
type needs map[target]Access

// needs returns the used access levels in a scope. A use in all namespaces counts in each, since the rules of a
// namespace take precedence over the rules for all.
func (s *suggester) needs(at tenancy.Scope) (n needs, everywhere bool) {
	n = needs{}
	for _, u := range s.uses {
		in := Home(u.Scope, u.Permission)
		all := in.Partition == at.Partition && in.Namespace == tenancy.Wildcard
		if in != at && !all {
			continue
		}
		everywhere = everywhere || all
		for !utf8.ValidString(u.Segment) { // no rule can have this name
			u.Segment, u.Many = u.Segment[:len(u.Segment)-1], true
		}
		to := target{u.Resource, u.Many || u.WritePrefix || u.Segment == "" || u.Access == List, u.Resource.fold(u.Segment)}
		if u.Segment == tenancy.Wildcard || !u.Resource.HasNames() {
			to.prefix, to.label = true, ""
		}
		n[to] = max(n[to], u.Access)
		if to.label == "" && u.Resource.HasNames() { // a rule can be about the empty name alone
			to.prefix = false
			n[to] = max(n[to], u.Access)
		}
	}
	return n, everywhere
}

// HasNames reports whether the rules for r have a name or a prefix.
func (r Resource) HasNames() bool { return r == Intention || keywords[r.String()].labelled }

// of returns the highest access used on names that match to, Unset if there was none.
func (n needs) of(to target) (most Access) {
	for t, access := range n {
		if t == to || t.prefix && t.resource == to.resource && strings.HasPrefix(to.label, t.label) {
			most = max(most, access)
		}
	}
	return most
}

// suggested is a rule with its access, and the reason for a rule without access.
type suggested struct {
	verdict
	denies bool // the token has a rule with deny
	limits bool // without this rule the token would get more access than now
}

// rules returns the rules of a block.
func (s *suggester) rules(a area) map[target]suggested {
	at := a.example()
	need, everywhere := s.needs(at)
	out := map[target]suggested{}
	operator := Unset // mesh and peering follow operator without rules of their own
	for _, to := range s.targets(at, need) {
		if Home(at, Permission{Resource: to.resource, Access: Read}) != at {
			continue
		}
		rule := suggested{denies: s.deniedBy(a, to), limits: everywhere}
		var used bool
		rule.access, used = s.limit(&rule, at, to, need.of(to), operator)
		if to.resource == Service {
			of := to
			of.resource = Intention
			wanted := need.of(of)
			if !used && wanted != Unset {
				rule.access = min(Read, most(s.now, at, to))
			}
			if used || wanted != Unset {
				wanted = max(wanted, implied(rule.access))
			}
			rule.intentions, _ = s.limit(&rule, at, of, wanted, Unset)
		}
		if to.resource == Operator {
			operator = rule.access
		}
		out[to] = rule
	}
	prune(out)
	return out
}

// limit returns the access for a rule: the used access, but not more than the token has now.
func (s *suggester) limit(rule *suggested, at tenancy.Scope, to target, used, operator Access) (Access, bool) {
	has, rest := most(s.now, at, to), most(s.rest, at, to)
	if to.resource == Mesh || to.resource == Peering {
		rest = max(rest, operator)
	}
	rule.limits = rule.limits || has < rest
	if used != Unset {
		return min(used, has), true
	}
	return min(has, rest), false
}

// implied returns the access to intentions that a service rule implies.
func implied(service Access) Access {
	if service == Write {
		return Read
	}
	return service
}

// most returns the highest access that a grants on to, Deny if there is none.
func most(a *Authorizer, at tenancy.Scope, to target) Access {
	found, segment := Deny, to.label
	if to.prefix && to.resource.HasNames() {
		segment += "\xff" // is in no rule
	}
	for _, access := range []Access{Read, List, Write} {
		p := Permission{Resource: to.resource, Access: access}
		if Home(at, p) == at && a.Allowed(at, p, segment) {
			found = access
		}
	}
	return found
}

// targets returns the possible targets of rules in a scope: used names, and targets of the token's rules. The operator
// comes first.
func (s *suggester) targets(at tenancy.Scope, need needs) []target {
	all := map[target]bool{}
	for to := range need {
		if to.resource == Intention {
			to.resource = Service
		}
		all[to] = true
	}
	for _, g := range slices.Concat(s.token, s.defaults) {
		for i := range g.Rules.rules {
			r := &g.Rules.rules[i]
			partition, namespace := r.selectors(g.Scope)
			shared := r.resource == Node && namespace.matches(tenancy.DefaultName) // applies to nodes seen from all namespaces
			if r.resource < numResources && partition.matches(at.Partition) && (namespace.matches(at.Namespace) || shared) {
				all[r.target()] = true
			}
		}
	}
	return slices.SortedFunc(maps.Keys(all), func(a, b target) int {
		return cmp.Or(bools(a.resource == Operator, b.resource == Operator), cmp.Compare(a.resource, b.resource), strings.Compare(a.label, b.label))
	})
}

// deniedBy reports whether the token has a deny rule for exactly this target.
func (s *suggester) deniedBy(a area, to target) bool {
	for _, g := range s.token {
		for i := range g.Rules.rules {
			r := &g.Rules.rules[i]
			partition, namespace := r.selectors(g.Scope)
			if r.target() == to && (r.access == Deny || r.intentions == Deny) && partition == a.partition && namespace == a.namespace {
				return true
			}
		}
	}
	return false
}

// prune removes rules with the same access as the next shorter prefix, or as without a rule.
func prune(rules map[target]suggested) {
	order := slices.SortedFunc(maps.Keys(rules), func(a, b target) int {
		return cmp.Or(cmp.Compare(len(a.label), len(b.label)), bools(a.prefix, b.prefix))
	})
	for _, to := range order {
		rule := rules[to]
		if rule.denies {
			continue
		}
		var wider target
		found := false
		for t := range rules {
			if t != to && t.prefix && t.resource == to.resource && strings.HasPrefix(to.label, t.label) && (!found || len(t.label) > len(wider.label)) {
				wider, found = t, true
			}
		}
		none := rule.access == Deny && rule.intentions <= Deny
		if found && rules[wider].verdict == rule.verdict || !found && none && !rule.limits {
			delete(rules, to)
		}
	}
}

func writeRules(out *strings.Builder, indent string, rules map[target]suggested) {
	for _, to := range slices.SortedFunc(maps.Keys(rules), func(a, b target) int {
		return cmp.Or(cmp.Compare(a.resource, b.resource), bools(a.prefix, b.prefix), strings.Compare(a.label, b.label))
	}) {
		rule, word := rules[to], to.resource.String()
		if !to.resource.HasNames() {
			fmt.Fprintf(out, "%s%s = %q\n", indent, word, rule.access)
			continue
		}
		if to.prefix {
			word += "_prefix"
		}
		fmt.Fprintf(out, "%s%s %s {\n%s  policy = %q\n", indent, word, Quote(to.label), indent, rule.access)
		if to.resource == Service && rule.intentions != implied(rule.access) {
			fmt.Fprintf(out, "%s  intentions = %q\n", indent, rule.intentions)
		}
		fmt.Fprintf(out, "%s}\n", indent)
	}
}

// Quote returns a quoted name for rules, which have no interpolation.
func Quote(name string) string { return strings.ReplaceAll(strconv.Quote(name), "${", `\x24{`) }
