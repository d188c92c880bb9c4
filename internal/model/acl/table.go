package acl

import (
	"cmp"
	"slices"
	"strings"

	"github.com/lictor/lictor/internal/model/tenancy"
)

// layer has merged rules by partition and namespace. exact has the blocks for a single partition and namespace; wide
// has the blocks for several, the most specific first.
type layer struct {
	exact map[tenancy.Scope]*block
	wide  []*block
}

// block has the rules for a selection of partitions and namespaces.
type block struct {
	partition selector
	namespace selector
	tables    [numTables]*table
}

// compare sorts selectors by specificity: exact ones, then prefixes by falling length.
func (s selector) compare(other selector) int {
	return cmp.Or(cmp.Compare(s.how, other.how), cmp.Compare(len(other.name), len(s.name)), cmp.Compare(s.name, other.name))
}

// matches reports whether s, which is not own, selects name.
func (s selector) matches(name string) bool {
	if s.how == exactly {
		return s.name == name
	}
	return strings.HasPrefix(name, s.name)
}

// grantsAny reports whether any rule grants access.
func (l *layer) grantsAny() bool {
	for _, b := range l.exact {
		if b.grantsAny() {
			return true
		}
	}
	return slices.ContainsFunc(l.wide, (*block).grantsAny)
}

func (b *block) grantsAny() bool {
	return slices.ContainsFunc(b.tables[:], func(t *table) bool {
		return t != nil && !t.below("", overridesNone, func(a Access) bool { return !grants(a, Read) })
	})
}

// grantsOn reports whether any rule for r grants access.
func (l *layer) grantsOn(r Resource, access Access) bool {
	on := func(b *block) bool {
		return b.tables[r] != nil && !b.tables[r].below("", overridesNone, func(a Access) bool { return !grants(a, access) })
	}
	for _, b := range l.exact {
		if on(b) {
			return true
		}
	}
	return slices.ContainsFunc(l.wide, on)
}

func overridesNone(string, bool) bool { return false }

// table has the rules for a resource in a block. Rules of resources without labels are prefix rules with an empty
// label.
type table struct {
	exact    map[string]Access
	prefixes map[string]Access
	lengths  []int // of the prefixes, longest first, each once
}

// find returns the access of the exact rule for segment, else of the longest matching prefix, Unset if there is none;
// whole ignores exact rules.
func (t *table) find(segment string, whole bool) Access {
	if t == nil {
		return Unset
	}
	if !whole {
		if a := t.exact[segment]; a != Unset {
			return a
		}
	}
	for _, n := range t.lengths {
		if n <= len(segment) {
			if a := t.prefixes[segment[:n]]; a != Unset {
				return a
			}
		}
	}
	return Unset
}

// below yields the rules with a label that begins with segment, without overruled rules, until yield returns false; it
// returns the last result of yield.
func (t *table) below(segment string, overruled func(label string, whole bool) bool, yield func(Access) bool) bool {
	for label, a := range t.exact {
		if strings.HasPrefix(label, segment) && !overruled(label, false) && !yield(a) {
			return false
		}
	}
	for label, a := range t.prefixes {
		if strings.HasPrefix(label, segment) && !overruled(label, true) && !yield(a) {
			return false
		}
	}
	return true
}
