package acl

import (
	"maps"
	"slices"

	"github.com/lictor/lictor/internal/model/tenancy"
)

// ViewerRules returns the rules of the built-in role viewer, for a policy in the default scope. They omit what holds secrets or
// the data of applications: keys, events, prepared queries and the gossip keyring.
func ViewerRules() string { return roleRules(prefixRule("service", Read)) }

// OperatorRules returns the rules of the built-in role operator: those of a viewer, and writes of intentions, routing and
// revocations in scopes. Without scopes the writes apply everywhere.
func OperatorRules(scopes []tenancy.Scope) string {
	writes := join(nest("service_prefix", "", unlabelledRule("policy", Read)+unlabelledRule("intentions", Write)),
		unlabelledRule("routing", Write), unlabelledRule("revocation", Write))
	if len(scopes) == 0 {
		return roleRules(writes)
	}
	namespaces := map[string][]string{}
	for _, s := range scopes {
		namespaces[s.Partition] = append(namespaces[s.Partition], nest("namespace", s.Namespace, writes))
	}
	rules := []string{ViewerRules()}
	for _, partition := range slices.Sorted(maps.Keys(namespaces)) {
		slices.Sort(namespaces[partition])
		rules = append(rules, nest("partition", partition, join(slices.Compact(namespaces[partition])...)))
	}
	return join(rules...)
}

// CallAsRules returns the rules of the built-in role for one name of the setting call_as.
func CallAsRules(s tenancy.Scope, name string) string {
	return nest("partition", s.Partition, nest("namespace", s.Namespace, labelledRule("caller", name, Write)))
}

// CallerRules returns the rules of the built-in role caller: the reads that the tasks of a partition have, without secrets.
func CallerRules(partition string) string {
	return unlabelledRule("secrets", Deny) +
		nest("partition", partition, nest("namespace_prefix", "", prefixRule("node", Read)+prefixRule("service", Read)))
}

// roleRules returns the reads that the roles share, with further rules for every namespace.
func roleRules(inNamespaces string) string {
	return unlabelledRule("operator", Read) + unlabelledRule("secrets", Deny) + nest("partition_prefix", "", join(
		prefixRule("agent", Read), prefixRule("node", Read), unlabelledRule("mesh", Read), unlabelledRule("peering", Read),
		nest("namespace_prefix", "", join(
			unlabelledRule("policy", Read), unlabelledRule("acl", Read), prefixRule("session", Read), inNamespaces))))
}
