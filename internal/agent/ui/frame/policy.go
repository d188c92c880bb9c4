package frame

import (
	"cmp"
	"maps"
	"slices"
	"strings"

	"github.com/lictor/lictor/internal/model/acl"
	"github.com/lictor/lictor/internal/model/tenancy"
)

// Policy is ACL rules, written for the namespace in which they have to be stored.
type Policy struct {
	Rules string
	tenancy.Scope
	// OtherToken is set if the session's token cannot get these rules: it can link only the policies of its own namespace.
	OtherToken bool
}

// scopedRules are rules that have to apply in a scope, whose namespace may be the wildcard.
type scopedRules struct {
	scope tenancy.Scope
	rules string
}

// ScopeOf returns a namespace of the page's partition, which may be the wildcard; "" is that of the page.
func (r *Request) ScopeOf(namespace string) tenancy.Scope {
	return tenancy.Scope{Partition: r.Partition(), Namespace: cmp.Or(tenancy.Fold(namespace), r.Namespace())}
}

// NeedRules adds to the rules that suffice for the whole page. Show calls it if the token lacks some.
func (r *Request) NeedRules(scope tenancy.Scope, rules string) {
	if needed := (scopedRules{scope, rules}); !slices.Contains(r.needed, needed) {
		r.needed = append(r.needed, needed)
	}
}

// NeededPolicy returns the rules of NeedRules, nil without any.
func (r *Request) NeededPolicy() *Policy {
	if len(r.needed) == 0 {
		return nil
	}
	return new(newPolicy(r.tokenScope(), r.needed...))
}

// tokenScope returns the scope of the session's token, or of the anonymous one.
func (r *Request) tokenScope() tenancy.Scope {
	if r.session == nil {
		return tenancy.Default
	}
	return Service(r.session.scope.Partition, r.session.scope.Namespace, "").Scope
}

// newPolicy returns a policy for a token of the given scope, or else for the narrowest scope that can have all the rules.
func newPolicy(token tenancy.Scope, needed ...scopedRules) Policy {
	p := Policy{Scope: tenancy.Default}
	for _, stored := range []tenancy.Scope{token, needed[0].scope, needed[0].scope.PartitionRoot()} {
		beyondReach := func(n scopedRules) bool { return !reaches(stored, n.scope) }
		if stored.Namespace != tenancy.Wildcard && !slices.ContainsFunc(needed, beyondReach) {
			p.Scope = stored
			break
		}
	}
	p.OtherToken = p.Scope != token

	// A policy may have each block only once.
	byPartition := map[string]map[string][]string{}
	for _, n := range needed {
		if byPartition[n.scope.Partition] == nil {
			byPartition[n.scope.Partition] = map[string][]string{}
		}
		byNamespace := byPartition[n.scope.Partition]
		byNamespace[n.scope.Namespace] = append(byNamespace[n.scope.Namespace], n.rules)
	}
	var all []string
	for _, partition := range slices.Sorted(maps.Keys(byPartition)) {
		var namespaces []string
		for _, namespace := range slices.Sorted(maps.Keys(byPartition[partition])) {
			namespaces = append(namespaces, block("namespace", namespace, p.Namespace, byPartition[partition][namespace]))
		}
		all = append(all, block("partition", partition, p.Partition, namespaces))
	}
	p.Rules = strings.Join(all, "\n")
	return p
}

// reaches reports whether a policy that is stored in one scope can have rules for another.
func reaches(stored, target tenancy.Scope) bool {
	return stored.IsDefault() || stored == target || stored == target.PartitionRoot()
}

// block returns the rules for a namespace or a partition. Those for the policy's own need no block.
func block(word, name, own string, rules []string) string {
	text := strings.Join(rules, "\n")
	if name == own {
		return text
	}
	head := word + " " + acl.Quote(name)
	if name == tenancy.Wildcard {
		head = word + `_prefix ""`
	}
	return head + " {\n  " + strings.ReplaceAll(text, "\n", "\n  ") + "\n}"
}
