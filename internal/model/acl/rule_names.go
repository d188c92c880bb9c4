package acl

import (
	"fmt"
	"slices"
	"strings"
)

// GrantsByCase returns the label of a rule that grants access to a name only because case is ignored, or "". In Consul
// such a rule does not match.
func (r *Rules) GrantsByCase(resource Resource, name string) string {
	for _, rule := range r.rules {
		if rule.resource == resource && rule.access != Deny && rule.matchesByCase(name) {
			return rule.label
		}
	}
	return ""
}

// LabelsAffectedByCase returns the labels of the rules that are likely to match more than in Consul because case is ignored:
// those with upper-case letters, and those that match one of the names only for that reason.
func (r *Rules) LabelsAffectedByCase(names map[Resource][]string) (labels []string) {
	for _, rule := range r.rules {
		resource := rule.resource
		if resource == Agent || resource == Session {
			resource = Node
		}
		if resource.fold(rule.label) != rule.label || slices.ContainsFunc(names[resource], rule.matchesByCase) {
			labels = append(labels, rule.label)
		}
	}
	slices.Sort(labels)
	return slices.Compact(labels)
}

func (r *rule) matchesByCase(name string) bool {
	if r.prefix && len(name) > len(r.label) {
		name = name[:len(r.label)]
	}
	return name != r.label && strings.EqualFold(name, r.label)
}

// Warnings describes the first rule with a * in its label, which matches only that character.
func (r *Rules) Warnings() []string {
	for _, rule := range r.rules {
		if prefix, _, found := strings.Cut(rule.label, "*"); found {
			return []string{fmt.Sprintf("* is not a wildcard in %s %.100q: to match names by their beginning, write %s_prefix %.100q",
				rule.keyword, rule.label, strings.TrimSuffix(rule.keyword, "_prefix"), prefix)}
		}
	}
	return nil
}
