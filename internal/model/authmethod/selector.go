package authmethod

import "github.com/lictor/lictor/internal/lib/filter"

// Selector is a boolean expression over the attributes of an identity, in the filter language of the API. The zero
// Selector matches everything.
type Selector struct{ filter filter.Filter }

// ParseSelector parses a selector of at most 4096 bytes for the attributes of example. "" matches everything. It
// returns errs.Invalid for syntax errors, unknown attributes, and operators that do not fit the attribute.
func ParseSelector(text string, example Identity) (Selector, error) {
	f, err := filter.ParseSelector(text, example.Attributes)
	return Selector{f}, err
}

// Match reports whether id matches. A missing key of a map equals no value.
func (s Selector) Match(id Identity) bool { return s.filter.Match(id.Attributes) }
