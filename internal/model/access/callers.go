package access

import (
	"cmp"
	"maps"
	"slices"
	"strings"

	"github.com/lictor/lictor/internal/model/acl"
	"github.com/lictor/lictor/internal/model/configentry"
	"github.com/lictor/lictor/internal/model/tenancy"
)

// CallersOf returns who in entries may call under which name, by the rule caller. A rule for a prefix yields the known names that
// it matches, and for the rest a name that ends with `*`.
func CallersOf(entries []Entry, namespaces []*tenancy.Namespace, known []configentry.Service) map[configentry.Service][]string {
	holders := map[configentry.Service][]string{}
	for _, e := range entries {
		add := func(permissions []Permission, condition string) {
			for _, name := range callNames(permissions, namespaces, known) {
				for _, who := range e.Who {
					if !slices.Contains(holders[name], who) {
						holders[name] = union(holders[name], []string{who + condition})
					}
				}
			}
		}
		add(e.Permissions, "")
		for _, c := range e.Cases {
			add(slices.Concat(e.Permissions, c.Permissions), " if "+DescribeConditions(c.If))
		}
	}
	return holders
}

// callNames returns the names for which permissions have caller:write.
func callNames(permissions []Permission, namespaces []*tenancy.Namespace, known []configentry.Service) []configentry.Service {
	rules := slices.DeleteFunc(slices.Clone(permissions), func(p Permission) bool { return p.Resource != acl.CallerName.String() })
	if len(rules) == 0 {
		return nil
	}
	candidates := slices.Clone(known)
	for _, p := range rules {
		name := withRest(acl.Pattern{Name: p.Name, Prefix: p.Prefix}, tenancy.Wildcard)
		if !strings.Contains(p.Partition+p.Namespace, tenancy.Wildcard) { // the namespace may not exist yet
			candidates = append(candidates, configentry.Service{Name: name, Partition: p.Partition, Namespace: p.Namespace})
		}
		for _, ns := range namespaces {
			if s := (configentry.Service{Name: name, Scope: ns.Scope()}); p.appliesTo(s) {
				candidates = append(candidates, s)
			}
		}
	}

	granted := map[configentry.Service]bool{}
	for _, s := range candidates {
		level := ""
		for _, p := range rules {
			if p.appliesTo(s) {
				level = p.Access
			}
		}
		if level == acl.Write.String() {
			granted[s] = true
		}
	}
	return slices.SortedFunc(maps.Keys(granted), func(a, b configentry.Service) int { return cmp.Compare(a.String(), b.String()) })
}

func (p Permission) appliesTo(s configentry.Service) bool {
	matches := func(pattern, name string) bool {
		prefix, wildcard := strings.CutSuffix(pattern, tenancy.Wildcard)
		return acl.Pattern{Name: prefix, Prefix: wildcard}.Covers(acl.Pattern{Name: name})
	}
	return matches(p.Partition, s.Partition) && matches(p.Namespace, s.Namespace) &&
		acl.Pattern{Name: p.Name, Prefix: p.Prefix}.Covers(acl.Pattern{Name: s.Name})
}
