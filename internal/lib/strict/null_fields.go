package strict

import (
	"encoding/json"
	"strings"
)

// NullFields returns text with null as the value of some fields, and whether that has changed a value. A path has the keys that
// lead to a field, separated by dots and spelled as for Fields.Find; it applies to each element of a list. The keys stay, so that
// a decoder still finds unknown ones. Text that is invalid for j is not changed.
func (j JSON) NullFields(text []byte, paths []string) ([]byte, bool) {
	if j.Check(text) != nil {
		return text, false
	}
	tree, ok := readTree(text)
	if !ok {
		return text, false
	}

	changed := false
	for _, path := range paths {
		changed = setNull(tree, foldSpelling(path)) || changed
	}
	if !changed {
		return text, false
	}
	out, err := json.Marshal(tree)
	return out, err == nil
}

func setNull(tree any, path string) (changed bool) {
	switch tree := tree.(type) {
	case []any:
		for _, element := range tree {
			changed = setNull(element, path) || changed
		}
	case map[string]any:
		name, rest, nested := strings.Cut(path, ".")
		for key, value := range tree {
			switch {
			case value == nil || foldSpelling(key) != name:
			case nested:
				changed = setNull(value, rest) || changed
			default:
				tree[key] = nil
				changed = true
			}
		}
	}
	return changed
}
