// Package acl has the domain of the ACL system: tokens, their policies and roles, the rule language, and the Authorizer
// compiled from rules. It has no I/O and no clock: other packages store the tokens and resolve their links.
package acl

import (
	"iter"
	"slices"
	"sync/atomic"

	"github.com/lictor/lictor/internal/model/tenancy"
)

// Authorizer decides about the permissions of a caller. Create an Authorizer with Compile. It is immutable and safe for
// concurrent use; a decision does not allocate.
type Authorizer struct {
	layers []*layer // the token's own rules, then the rules of the namespace's defaults
	allow  bool     // where no rule decides
	all    bool     // allow everything, without rules

	// Key is equal for authorizers with the same permissions, on each server and client agent; "" is unknown. Set it before
	// the first use.
	Key string

	imports atomic.Pointer[importDecision] // the last decision about services of peers
}

var (
	allowAll = &Authorizer{all: true}
	denyAll  = &Authorizer{}
)

// AuthorizerID is the part of a cache key that stands for permissions.
type AuthorizerID struct {
	key        string
	withoutKey *Authorizer
}

// ID returns a value that is equal only for authorizers with the same permissions. One without a Key equals only itself.
func (a *Authorizer) ID() AuthorizerID {
	if a.Key == "" {
		return AuthorizerID{withoutKey: a}
	}
	return AuthorizerID{key: a.Key}
}

// AllowAll returns the authorizer that allows everything, including acl: for servers without ACLs, and for internal
// work of the server.
func AllowAll() *Authorizer { return allowAll }

// DenyAll returns the authorizer that allows nothing.
func DenyAll() *Authorizer { return denyAll }

// Allowed reports whether p on segment in s is granted. Segment is "" for resources without names. The exact rule for
// the segment takes precedence, then the longest prefix rule; without a rule in the namespace's block the next wider
// block applies; then the rules of the namespace's defaults; then the agent's default policy, except for acl and
// the narrow resources.
//
// Rules have names of this cluster and do not apply to objects imported from a peer. There, readsPeers decides about
// reads of services and nodes, and everything else is denied.
func (a *Authorizer) Allowed(s tenancy.Scope, p Permission, segment string) bool {
	if !p.exists() {
		return false
	}
	if s.IsImported() {
		return p.Access == Read && (p.Resource == Service || p.Resource == Node) && a.readsPeers(s.Importing().Partition)
	}
	if a.all {
		return true
	}
	p, segment = normalizeCheck(p, segment)
	switch {
	case p.WritePrefix:
		return a.allowedBelow(Home(s, p), p, segment)
	case p.Resource == Intention && segment == tenancy.Wildcard:
		return a.readsSomeOrAll(s, p, "")
	}
	for _, l := range a.layers {
		if got := l.access(s, p, segment); got != Unset {
			return grants(got, p.Access)
		}
	}
	return a.byDefault(p)
}

// normalizeCheck normalizes a permission check: names in lower case like the rules, and a write of the intentions for all
// services as a write with the prefix "".
func normalizeCheck(p Permission, segment string) (Permission, string) {
	segment = p.Resource.fold(segment)
	if p.Resource == Intention && p.Access == Write && segment == tenancy.Wildcard {
		p.WritePrefix, segment = true, ""
	}
	return p, segment
}

// allowedBelow decides about every name with the prefix segment: the prefix rule for segment must grant the access, and
// no longer rule may grant less. With the wildcard namespace this applies to each namespace.
func (a *Authorizer) allowedBelow(s tenancy.Scope, p Permission, segment string) bool {
	if s.Namespace == tenancy.Wildcard {
		for in := range a.namespaces(s.Partition) {
			if !a.allowedBelowIn(in, p, segment) {
				return false
			}
		}
	}
	return a.allowedBelowIn(s, p, segment)
}

// namespaces yields a representative namespace of a partition for each selector in the rules. Names ending in "*"
// represent a prefix, since no real name has a "*".
func (a *Authorizer) namespaces(partition string) iter.Seq[tenancy.Scope] {
	return func(yield func(tenancy.Scope) bool) {
		for _, l := range a.layers {
			for s := range l.exact {
				if s.Partition == partition && !yield(s) {
					return
				}
			}
			for _, b := range l.wide {
				name := b.namespace.name
				if b.namespace.how == withPrefix {
					name += tenancy.Wildcard
				}
				if b.partition.matches(partition) && !yield(tenancy.Scope{Partition: partition, Namespace: name}) {
					return
				}
			}
		}
	}
}

func (a *Authorizer) allowedBelowIn(s tenancy.Scope, p Permission, segment string) bool {
	for r := range a.rulesBelow(s, p.Resource, segment) {
		if !grants(r, p.Access) {
			return false
		}
	}
	if p.Resource == Node && s != s.PartitionRoot() { // the partition's rules apply too, see layer.access
		return findIn(a.layers, s, Node, segment, true) != Deny && a.allowedBelowIn(s.PartitionRoot(), p, segment)
	}
	if got := findIn(a.layers, s, p.Resource, segment, true); got != Unset {
		return grants(got, p.Access)
	}
	return a.byDefault(p)
}

// AllowedAll reports whether p is granted for every name in s, which may have the wildcard namespace.
func (a *Authorizer) AllowedAll(s tenancy.Scope, p Permission) bool {
	return a.all || a.allowedBelow(Home(s, p), p, "")
}

// ReadsBelow reports whether at least one key with the prefix is readable.
func (a *Authorizer) ReadsBelow(s tenancy.Scope, prefix string) bool {
	return a.all || a.readsSomeOrAll(s, KeyRead, prefix)
}

// readsSomeOrAll reports whether p is granted for any name with the prefix segment: by any matching rule, or by the
// default for all names without a rule. This applies to intentions for all services.
func (a *Authorizer) readsSomeOrAll(s tenancy.Scope, p Permission, segment string) bool {
	if a.readsSome(s, p.Resource, segment) {
		return true
	}
	if got := findIn(a.layers, s, p.Resource, segment, true); got != Unset {
		return grants(got, p.Access)
	}
	return a.byDefault(p)
}

func (a *Authorizer) readsSome(s tenancy.Scope, r Resource, segment string) bool {
	for got := range a.rulesBelow(s, r, segment) {
		if grants(got, Read) {
			return true
		}
	}
	return false
}

// byDefault is the answer where no rule decides.
func (a *Authorizer) byDefault(p Permission) bool {
	return a.allow && p.Resource != ACL && !p.Resource.narrow()
}

// grants reports whether a rule's access includes the wanted access.
func grants(rule, want Access) bool { return rule != Deny && rule >= want }

// Any reports whether any rule or the default policy grants anything. Without that, every check is denied.
func (a *Authorizer) Any() bool {
	return a.all || a.allow || slices.ContainsFunc(a.layers, (*layer).grantsAny)
}

// AllowedSome reports whether p is granted on something: by some rule, in any namespace, or by the default policy.
func (a *Authorizer) AllowedSome(p Permission) bool {
	return a.all || a.byDefault(p) || slices.ContainsFunc(a.layers, func(l *layer) bool { return l.grantsOn(p.Resource, p.Access) })
}

// AnyIn reports whether anything in the namespace of s is readable, by a rule or by the default policy.
func (a *Authorizer) AnyIn(s tenancy.Scope) bool {
	if s.IsImported() {
		return a.readsPeers(s.Importing().Partition)
	}
	if a.all || a.allow {
		return true
	}
	for r := range Resource(numTables) {
		if r != partitionObject && a.readsSome(s, r, "") {
			return true
		}
	}
	return false
}

// ManagesNamespace reports whether a rule grants want on the namespace s itself: the policy directly inside its block.
// The caller has to check the operator permission, an alternative, separately.
func (a *Authorizer) ManagesNamespace(s tenancy.Scope, want Access) bool {
	return a.all || grants(findIn(a.layers, s, namespaceObject, "", false), want)
}

// HidesSecrets reports whether the rule secrets = "deny" applies. It withholds the credentials that permissions to read
// otherwise include, such as those in the configuration of an auth method.
func (a *Authorizer) HidesSecrets() bool {
	return findIn(a.layers, tenancy.Default, Secrets, "", false) == Deny
}

// Home returns the scope of the rules for p on an object in s.
func Home(s tenancy.Scope, p Permission) tenancy.Scope {
	switch p.Resource {
	case Event, Keyring, Operator, Query, Secrets:
		return tenancy.Default // resources of the whole datacenter
	case Agent, Controller, Mesh, Peering:
		return s.PartitionRoot() // resources of the whole partition
	case Node:
		if p.Access == Write {
			return s.PartitionRoot()
		}
	}
	return s
}

// access returns the access that the layer's rules grant for p on segment, Unset without a matching rule. Nodes are
// also readable by a rule of the namespace; without rules of their own, mesh and peering follow operator.
func (l *layer) access(s tenancy.Scope, p Permission, segment string) Access {
	s = Home(s, p)
	got := l.find(s, p.Resource, segment, false)
	switch {
	case got != Unset:
		return got
	case p.Resource == Node && s != s.PartitionRoot():
		return l.find(s.PartitionRoot(), Node, segment, false)
	case (p.Resource == Mesh || p.Resource == Peering) && s.IsDefault():
		return l.find(s, Operator, "", false)
	}
	return Unset
}

// findIn is find in several layers, the first before the second.
func findIn(layers []*layer, s tenancy.Scope, r Resource, segment string, whole bool) Access {
	for _, l := range layers {
		if got := l.find(s, r, segment, whole); got != Unset {
			return got
		}
	}
	return Unset
}

// rulesBelow yields the access of each rule with a label that begins with segment and that applies in s, without rules
// that are overridden by a more specific block or an earlier layer.
func (a *Authorizer) rulesBelow(s tenancy.Scope, r Resource, segment string) iter.Seq[Access] {
	return func(yield func(Access) bool) {
		for n, l := range a.layers {
			for i := range len(l.wide) + 1 {
				b := l.at(s, i)
				if b == nil || b.tables[r] == nil {
					continue
				}
				overruled := func(label string, whole bool) bool {
					return findIn(a.layers[:n], s, r, label, whole) != Unset || l.findInBlocks(s, i, r, label, whole) != Unset
				}
				if !b.tables[r].below(segment, overruled, yield) {
					return
				}
			}
		}
	}
}

// at returns the i-th block that may apply to s, the most specific first, and nil if the block does not apply. There
// are len(l.wide)+1.
func (l *layer) at(s tenancy.Scope, i int) *block {
	if i == 0 {
		return l.exact[s]
	}
	if b := l.wide[i-1]; b.partition.matches(s.Partition) && b.namespace.matches(s.Namespace) {
		return b
	}
	return nil
}

// find returns the access of the deciding rule for segment, Unset if there is none. With whole set it decides about
// every name with the prefix segment, and ignores exact rules.
func (l *layer) find(s tenancy.Scope, r Resource, segment string, whole bool) Access {
	return l.findInBlocks(s, len(l.wide)+1, r, segment, whole)
}

// findInBlocks is find among the first n blocks.
func (l *layer) findInBlocks(s tenancy.Scope, n int, r Resource, segment string, whole bool) Access {
	for i := range n {
		if b := l.at(s, i); b != nil {
			if got := b.tables[r].find(segment, whole); got != Unset {
				return got
			}
		}
	}
	return Unset
}
