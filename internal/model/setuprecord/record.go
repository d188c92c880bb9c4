// Package setuprecord has the record of what controllers have granted in an admin partition. A controller makes no grant that is in
// the record, so what an admin removes stays removed. See decision 142.
package setuprecord

import (
	"cmp"
	"encoding/json"
	"maps"
	"slices"
	"strings"

	"github.com/lictor/lictor/internal/model/tenancy"
)

const (
	policyPrefix  = "lictor-setup-record-"
	commentPrefix = "# "

	// Description is that of the policy with a record.
	Description = "Grants nothing. Records what controllers have set up, so that what you remove stays removed. Do not change or delete it"
)

// PolicyName returns the name of the policy with a partition's record. The policy is in the default partition, so that it outlives
// the partition.
func PolicyName(partition string) string {
	return policyPrefix + strings.ToLower(cmp.Or(partition, tenancy.DefaultName))
}

// IsPolicy reports whether a policy of this name has a record.
func IsPolicy(name string) bool { return strings.HasPrefix(name, policyPrefix) }

// Record is a set of grants.
type Record map[Grant]bool

// Parse returns the record in the rules of a policy. Each line is a comment with a JSON array: the owner, the kind and the name of
// some grants, and then their values. Other lines are ignored, and unknown kinds are kept for the release that has written them.
func Parse(rules string) Record {
	record := Record{}
	for line := range strings.Lines(rules) {
		var fields []string
		if json.Unmarshal([]byte(strings.TrimPrefix(line, commentPrefix)), &fields) != nil || len(fields) < 4 {
			continue
		}
		for _, value := range fields[3:] {
			record.Add(Grant{Owner: fields[0], Kind: Kind(fields[1]), Name: fields[2], Value: value})
		}
	}
	return record
}

// Rules returns r in the form that Parse reads.
func (r Record) Rules() string {
	var lines [][]string
	for _, g := range r.Sorted() {
		group := []string{g.Owner, string(g.Kind), g.Name}
		if len(lines) == 0 || !slices.Equal(lines[len(lines)-1][:len(group)], group) {
			lines = append(lines, group)
		}
		lines[len(lines)-1] = append(lines[len(lines)-1], g.Value)
	}

	var rules strings.Builder
	for _, fields := range lines {
		text, _ := json.Marshal(fields) // Strings always have an encoding.
		rules.WriteString(commentPrefix + string(text) + "\n")
	}
	return rules.String()
}

// Add adds grants to r.
func (r Record) Add(grants ...Grant) {
	for _, g := range grants {
		r[g] = true
	}
}

// Forget removes the grants that match, so that a controller whose settings have them makes them again. It keeps those of the kind
// Started, without which a controller would take the partition for one that an earlier release has set up.
func (r Record) Forget(matches func(Grant) bool) {
	maps.DeleteFunc(r, func(g Grant, _ bool) bool { return g.Kind != Started && matches(g) })
}

// Contains reports whether a grant of r matches.
func (r Record) Contains(matches func(Grant) bool) bool {
	for g := range r {
		if matches(g) {
			return true
		}
	}
	return false
}

// HasPath reports whether a controller has, or has had, an entry of an auth method's BoundIAMPrincipalARNs.
func (r Record) HasPath(method, entry string) bool {
	return r.Contains(func(g Grant) bool {
		return (g.Kind == Path || g.Kind == FormerPath) && g.Name == method && g.Value == entry
	})
}

// Sorted returns the grants of r by owner, name, kind and value.
func (r Record) Sorted() []Grant {
	return slices.SortedFunc(maps.Keys(r), func(a, b Grant) int {
		return cmp.Or(cmp.Compare(a.Owner, b.Owner), cmp.Compare(a.Name, b.Name), cmp.Compare(a.Kind, b.Kind), cmp.Compare(a.Value, b.Value))
	})
}

// Describe returns the distinct descriptions of r's grants, in alphabetical order.
func (r Record) Describe() (texts []string) {
	for g := range r {
		texts = append(texts, g.String())
	}
	slices.Sort(texts)
	return slices.Compact(texts)
}
