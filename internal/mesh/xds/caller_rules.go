package xds

import (
	"cmp"
	"maps"
	"regexp"
	"slices"
	"strings"

	"github.com/lictor/lictor/internal/mesh/proxycfg"
	"github.com/lictor/lictor/internal/model/configentry"
	"github.com/lictor/lictor/internal/model/tenancy"
)

// callerRules are the allowed callers as a tree: partitions at the top, then namespaces, then services. allow applies
// to all names without an entry in named.
type callerRules struct {
	allow bool
	named map[string]*callerRules
}

// child returns the rules for a name. A new entry starts with the value of the parent.
func (v *callerRules) child(name string) *callerRules {
	name = strings.ToLower(name)
	if v.named[name] == nil {
		if v.named == nil {
			v.named = map[string]*callerRules{}
		}
		v.named[name] = &callerRules{allow: v.allow}
	}
	return v.named[name]
}

// callerRulesOf returns the callers allowed to connect. An intention with permissions applies to requests and allows no
// connections.
func callerRulesOf(s *proxycfg.Snapshot) *callerRules {
	inForce := s.InForce()
	all := &callerRules{allow: inForce.DefaultAllow}
	for _, a := range slices.Backward(effectiveIntentions(inForce.Intentions)) { // the least specific first
		rules := all.child(cmp.Or(a.source.Partition, tenancy.DefaultName))
		if a.source.Namespace != tenancy.Wildcard {
			rules = rules.child(a.source.Namespace)
			if a.source.Name != tenancy.Wildcard {
				rules = rules.child(a.source.Name)
			}
		}
		rules.allow = a.Action == configentry.Allow && len(a.Permissions) == 0
	}
	return all
}

// patterns returns regular expressions for the certificate URIs of all allowed callers.
func (v *callerRules) patterns(trustDomain string) []string {
	const service = "/dc/" + anySegment + "/svc/"
	var out []string
	add := func(path string) { out = append(out, "^spiffe://"+regexp.QuoteMeta(trustDomain)+path+"$") }
	v.child(tenancy.DefaultName) // its URIs have no partition
	for _, partition := range slices.Sorted(maps.Keys(v.named)) {
		p, in := v.named[partition], "/ap/"+regexp.QuoteMeta(partition)
		if partition == tenancy.DefaultName {
			in = ""
		}
		for _, namespace := range slices.Sorted(maps.Keys(p.named)) {
			for _, names := range p.named[namespace].namePatterns() {
				add(in + "/ns/" + regexp.QuoteMeta(namespace) + service + names)
			}
		}
		if p.allow {
			for _, names := range allExcept(slices.Sorted(maps.Keys(p.named))) {
				add(in + "/ns/" + names + service + anySegment)
			}
		}
	}
	if v.allow {
		for _, names := range allExcept(slices.Sorted(maps.Keys(v.named))) {
			add("/ap/" + names + "/ns/" + anySegment + service + anySegment)
		}
	}
	return out
}

// namePatterns returns patterns for the allowed services of a namespace.
func (v *callerRules) namePatterns() []string {
	var included, excluded []string
	for _, name := range slices.Sorted(maps.Keys(v.named)) {
		if v.named[name].allow {
			included = append(included, regexp.QuoteMeta(name))
		} else {
			excluded = append(excluded, name)
		}
	}
	if v.allow {
		return allExcept(excluded)
	}
	var out []string
	for names := range slices.Chunk(included, maxPatternNames) {
		out = append(out, "(?i:"+strings.Join(names, "|")+")")
	}
	return out
}

const (
	nameCharacters = "-.0123456789_abcdefghijklmnopqrstuvwxyz" // all characters of names in certificates, apart from case

	// Limits for the size of a pattern in Envoy.
	maxPatternNames   = 64  // names in a pattern
	maxExcludedLength = 512 // total length of excluded names, which need long patterns
)

// allExcept returns patterns for all names except the excluded ones.
func allExcept(excluded []string) []string {
	excluded = slices.DeleteFunc(slices.Clone(excluded), func(name string) bool { return strings.Trim(name, nameCharacters) != "" })
	return exceptWithPrefix("", append(excluded, ""))
}

// exceptWithPrefix returns patterns for all names with a prefix, except the ones that continue with one of ends.
func exceptWithPrefix(prefix string, ends []string) []string {
	if len(strings.Join(ends, "")) <= maxExcludedLength {
		return []string{"(?i:" + regexp.QuoteMeta(prefix) + exceptPattern(ends) + ")"}
	}
	tails := groupByLetter(ends)
	var out []string
	for _, letter := range slices.Sorted(maps.Keys(tails)) {
		out = append(out, exceptWithPrefix(prefix+letter, tails[letter])...)
		tails[letter] = nil
	}
	return append(out, "(?i:"+regexp.QuoteMeta(prefix)+alternatives(tails, slices.Contains(ends, ""))+")")
}

// exceptPattern returns a pattern for every text except the excluded ones.
func exceptPattern(excluded []string) string {
	return alternatives(groupByLetter(excluded), slices.Contains(excluded, ""))
}

// alternatives returns a pattern for every text, except the combinations of a first letter and one of its tails. A
// letter with nil tails matches nothing. Unless empty is set, the empty text matches too.
func alternatives(tails map[string][]string, empty bool) string {
	var all []string
	left := nameCharacters
	for _, letter := range slices.Sorted(maps.Keys(tails)) {
		left = strings.Replace(left, letter, "", 1)
		if tails[letter] != nil {
			all = append(all, regexp.QuoteMeta(letter)+exceptPattern(tails[letter]))
		}
	}
	if left != "" {
		all = append(all, "["+strings.Replace(left, "-", `\-`, 1)+`][\-.0-9_a-z]*`)
	}
	if len(all) == 0 {
		all = []string{`[^\x00-\xff]`} // never matches
	}
	out := "(?:" + strings.Join(all, "|") + ")"
	if !empty {
		out += "?"
	}
	return out
}

// groupByLetter groups texts by the first letter, without the letter.
func groupByLetter(texts []string) map[string][]string {
	out := map[string][]string{}
	for _, text := range texts {
		if text != "" {
			out[text[:1]] = append(out[text[:1]], text[1:])
		}
	}
	return out
}
