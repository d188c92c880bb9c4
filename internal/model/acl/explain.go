package acl

import (
	"slices"
	"strconv"
	"strings"

	"github.com/lictor/lictor/internal/model/tenancy"
)

// Decider is the source of a decision.
type Decider string

// The deciders.
const (
	ByRule    Decider = "rule"           // a policy, role or identity of the token, or the namespace's defaults
	ByDefault Decider = "default-policy" // there is no matching rule
	ByNothing Decider = "no-permission"  // the requested permission does not exist
)

// Explanation is a decision with its reasons.
type Explanation struct {
	Allowed bool
	By      Decider
	// Rules are the matching rules, the deciding ones first; empty unless By is ByRule.
	Rules []DecidingRule
	// Change is the change that would grant the permission; empty if it is granted.
	Change string
}

// DecidingRule is a rule behind a decision.
type DecidingRule struct {
	Default bool   // a rule of the namespace's defaults
	Grant   int    // index of the rule's grant in own, or in defaults if Default is set
	Text    string // the rule's first line with the enclosing blocks: namespace "team" / service_prefix "web"
	Line    int    // line in the text of the policy, from 1
	Column  int
	Access  Access // granted access
	Decides bool   // false if another rule for the same target overrides this rule
}

// Explain returns the same decision as Compile(own, defaults, d).Allowed(s, p, segment), for a token in the scope of,
// with the reasons. It compiles the rules again for each call, since the Authorizer used for requests does not keep the
// origin of rules.
func Explain(of tenancy.Scope, own, defaults []Grant, d Defaults, s tenancy.Scope, p Permission, segment string) Explanation {
	a := Compile(own, defaults, d)
	out := Explanation{Allowed: a.Allowed(s, p, segment), By: ByNothing}
	if !p.exists() {
		return out
	}
	p, segment = normalizeCheck(p, segment)
	e := explainer{grants: [2][]Grant{own, defaults}}
	for i, grants := range e.grants {
		e.layers[i] = compileLayer(grants)
	}
	where, ok := e.locate(s, p, segment)
	out.By = ByDefault
	if ok {
		out.By, out.Rules = ByRule, e.rulesAt(where)
	}
	if !out.Allowed {
		out.Change = where.change(s, p, segment, e.held(s, p, segment, d))
		if rule, ok := strings.CutPrefix(out.Change, missingRule); ok {
			out.Change = explainMissingRule(rule, of, Home(s, p), func(g Grant) bool {
				return Compile(append(slices.Clone(own), g), defaults, d).Allowed(s, p, segment)
			})
		}
	}
	return out
}

const missingRule = "add this rule to a policy of the token: "

// explainMissingRule returns advice to add a rule in the scope at for a token in the scope of. Policies of a namespace cannot have
// rules for every namespace, and other rules may still deny a part of the access that the rule grants.
func explainMissingRule(rule string, of, at tenancy.Scope, suffices func(Grant) bool) string {
	rules, err := ParseRules(rule)
	reaches := of.IsDefault() || of == at || of == at.PartitionRoot()
	switch {
	case err != nil: // no rule can have this name
		return missingRule + rule
	case !reaches || rules.Check(of) != nil:
		return "no policy in this namespace can grant the permission: use a token of the default namespace and partition, with this rule: " + rule
	case !suffices(Grant{Rules: rules, Scope: of}):
		return "remove the token's more specific rules that grant less access, and add this rule to one of its policies: " + rule
	}
	return missingRule + rule
}

// explainer finds the original rules in compiled layers; a layer without rules is nil.
type explainer struct {
	grants [2][]Grant
	layers [2]*layer
}

// location is the place of a decision: a layer, a block and a target.
type location struct {
	layer  int
	block  *block
	to     target
	access Access
}

// locate returns the location of the decision by Authorizer.Allowed; ok is false if there is no matching rule.
func (e *explainer) locate(s tenancy.Scope, p Permission, segment string) (_ location, ok bool) {
	switch {
	case p.WritePrefix:
		s = Home(s, p)
		for _, at := range e.below(s, p.Resource, segment) {
			if !grants(at.access, p.Access) {
				return at, true
			}
		}
		return e.find(s, p.Resource, segment, true)
	case p.Resource == Intention && segment == tenancy.Wildcard:
		for _, at := range e.below(s, Intention, "") {
			if grants(at.access, Read) {
				return at, true
			}
		}
		return e.find(s, Intention, "", true)
	}
	for i := range e.layers {
		if at, ok := e.locateInLayer(i, Home(s, p), p, segment); ok {
			return at, true
		}
	}
	return location{}, false
}

// locateInLayer is layer.access with the location.
func (e *explainer) locateInLayer(i int, s tenancy.Scope, p Permission, segment string) (at location, ok bool) {
	if at, ok = e.findIn(i, s, p.Resource, segment, false); ok {
		return at, true
	}
	switch {
	case p.Resource == Node && s != s.PartitionRoot():
		return e.findIn(i, s.PartitionRoot(), Node, segment, false)
	case (p.Resource == Mesh || p.Resource == Peering) && s.IsDefault():
		return e.findIn(i, s, Operator, "", false)
	}
	return location{}, false
}

func (e *explainer) find(s tenancy.Scope, r Resource, segment string, whole bool) (location, bool) {
	for i := range e.layers {
		if at, ok := e.findIn(i, s, r, segment, whole); ok {
			return at, true
		}
	}
	return location{}, false
}

// findIn is layer.find with the location.
func (e *explainer) findIn(i int, s tenancy.Scope, r Resource, segment string, whole bool) (location, bool) {
	l := e.layers[i]
	if l == nil {
		return location{}, false
	}
	for n := range len(l.wide) + 1 {
		b := l.at(s, n)
		if b == nil || b.tables[r] == nil {
			continue
		}
		if to, access := b.tables[r].locate(r, segment, whole); access != Unset {
			return location{i, b, to, access}, true
		}
	}
	return location{}, false
}

// locate is find, and also returns the target.
func (t *table) locate(r Resource, segment string, whole bool) (target, Access) {
	if a := t.exact[segment]; a != Unset && !whole {
		return target{r, false, segment}, a
	}
	for _, n := range t.lengths {
		if n <= len(segment) {
			if a := t.prefixes[segment[:n]]; a != Unset {
				return target{r, true, segment[:n]}, a
			}
		}
	}
	return target{}, Unset
}

// below returns the locations of the rules with a label that begins with segment and that apply in s, by label.
func (e *explainer) below(s tenancy.Scope, r Resource, segment string) []location {
	var out []location
	for i, l := range e.layers {
		if l == nil {
			continue
		}
		for n := range len(l.wide) + 1 {
			b := l.at(s, n)
			if b == nil || b.tables[r] == nil {
				continue
			}
			for _, to := range b.tables[r].targets(r, segment) {
				if at, ok := e.find(s, r, to.label, to.prefix); ok && at.layer == i && at.block == b && at.to == to {
					out = append(out, at)
				}
			}
		}
	}
	return out
}

// targets returns the table's targets with a label that begins with segment, by label, exact ones first.
func (t *table) targets(r Resource, segment string) []target {
	var out []target
	for label := range t.exact {
		if strings.HasPrefix(label, segment) {
			out = append(out, target{r, false, label})
		}
	}
	for label := range t.prefixes {
		if strings.HasPrefix(label, segment) {
			out = append(out, target{r, true, label})
		}
	}
	slices.SortFunc(out, func(a, b target) int {
		if c := strings.Compare(a.label, b.label); c != 0 || a.prefix == b.prefix {
			return c
		}
		if b.prefix {
			return -1
		}
		return 1
	})
	return out
}

// rulesAt returns the rules that were merged at a location, the deciding ones first.
func (e *explainer) rulesAt(at location) []DecidingRule {
	var decided, overruled []DecidingRule
	for i, g := range e.grants[at.layer] {
		for j := range g.Rules.rules {
			r := &g.Rules.rules[j]
			if !r.hasTarget(at, g.Scope) {
				continue
			}
			out := DecidingRule{
				Default: at.layer == 1, Grant: i, Text: r.head(), Line: r.at.line, Column: r.at.col, Access: r.accessTo(at.to.resource),
			}
			if out.Decides = out.Access == at.access; out.Decides {
				decided = append(decided, out)
			} else {
				overruled = append(overruled, out)
			}
		}
	}
	return append(decided, overruled...)
}

// hasTarget reports whether the rule, of a policy in s, has the target of a location.
func (r *rule) hasTarget(at location, s tenancy.Scope) bool {
	partition, namespace := r.selectors(s)
	to := at.to
	if to.resource == Intention {
		to.resource = Service
	}
	return r.access != Unset && partition == at.block.partition && namespace == at.block.namespace && r.target() == to
}

// accessTo returns the access of the rule on a resource: a service rule also applies to intentions.
func (r *rule) accessTo(to Resource) Access {
	switch {
	case to != Intention:
		return r.access
	case r.intentions != Unset:
		return r.intentions
	case r.access == Write:
		return Read
	}
	return r.access
}

// head returns the first line of the rule without its access, with the enclosing blocks.
func (r *rule) head() string {
	var parts []string
	if r.partition.how != own && r.resource != partitionObject {
		parts = append(parts, r.partition.describe("partition"))
	}
	if r.namespace.how != own && r.resource != namespaceObject {
		parts = append(parts, r.namespace.describe("namespace"))
	}
	text := r.keyword
	if keywords[strings.TrimSuffix(r.keyword, "_prefix")].labelled {
		text = r.title()
	}
	return strings.Join(append(parts, text), " / ")
}

// change describes the change that would grant p. The zero location is a decision without a matching rule. An exact
// rule for the target is sufficient, unless there is already such a rule with deny, or a longer rule with less access
// than a recursive write needs.
func (at location) change(s tenancy.Scope, p Permission, segment string, service Access) string {
	s = Home(s, p)
	if at.block != nil && at.layer == 0 && at.block.partition.is(s.Partition) && at.block.namespace.is(s.Namespace) {
		same := at.to == wanted(p, segment)
		switch {
		case same && at.access == Deny:
			return "remove the deny rule: it overrides every other rule for the same resource"
		case !same && p.WritePrefix && strings.HasPrefix(at.to.label, segment):
			return "change the rules for names that start with " + strconv.Quote(segment) + " so that all of them grant " + p.Access.String()
		}
	}
	return missingRule + suggestion(s, p, segment, service)
}

// held returns the current access on the service of an intention, since a new rule for the intention has to repeat the
// access on the service.
func (e *explainer) held(s tenancy.Scope, p Permission, segment string, d Defaults) Access {
	to := wanted(p, segment)
	if at, ok := e.find(s, Service, to.label, to.prefix); ok {
		return at.access
	}
	if d.Allow {
		return Write
	}
	return Read
}

// wanted returns the target of a minimal rule for p on segment.
func wanted(p Permission, segment string) target {
	switch {
	case p.Resource == Intention && segment == tenancy.Wildcard:
		return target{Intention, true, ""}
	case p.Resource == Intention || keywords[p.Resource.String()].labelled:
		return target{p.Resource, p.WritePrefix, segment}
	}
	return target{p.Resource, true, ""}
}

// suggestion returns a rule for p on segment in s, on one line, for a policy of the default namespace in the default
// partition. A rule for an intention also grants service on the service.
func suggestion(s tenancy.Scope, p Permission, segment string, service Access) string {
	to, access := wanted(p, segment), strconv.Quote(p.Access.String())
	word, body := p.Resource.String(), "policy = "+access
	if p.Resource == Intention {
		word, body = Service.String(), "policy = "+strconv.Quote(service.String())+" intentions = "+access
	}
	text := word + " = " + access
	if keywords[word].labelled {
		if to.prefix {
			word += "_prefix"
		}
		text = word + " " + strconv.Quote(to.label) + " { " + body + " }"
	}
	if s.Namespace != tenancy.DefaultName {
		text = "namespace " + strconv.Quote(s.Namespace) + " { " + text + " }"
	}
	if s.Partition != tenancy.DefaultName {
		text = "partition " + strconv.Quote(s.Partition) + " { " + text + " }"
	}
	return text
}
