package strict

import "strings"

// Suggest returns a suggestion with the most similar name, such as `: did you mean Name?`; "" without a similar name.
func Suggest(key string, names ...string) string {
	if name := Nearest(key, names...); name != "" {
		return ": did you mean " + name + "?"
	}
	return ""
}

// Nearest returns the most similar name other than key itself; "" without a similar name.
func Nearest(key string, names ...string) string {
	best, most, own := "", 0.7, normalizeKey(key)
	for _, name := range names {
		with := normalizeKey(name)
		if name == key || len(own) > 64 { // a correct name in the wrong place, or arbitrary text
			continue
		}
		if alike := 2 * float64(commonLength(own, with)) / float64(len(own)+len(with)); alike > most {
			best, most = name, alike
		}
	}
	return best
}

var separators = strings.NewReplacer("_", "", "-", "", " ", "")

// normalizeKey returns a key without the differences between CamelCase, snake_case and hyphens.
func normalizeKey(key string) string {
	return strings.ToLower(separators.Replace(key))
}

// commonLength returns the length of the longest common subsequence of a and b.
func commonLength(a, b string) int {
	last := make([]int, len(b)+1)
	for i := range len(a) {
		before := 0
		for j := range len(b) {
			here := last[j+1]
			if a[i] == b[j] {
				last[j+1] = before + 1
			} else {
				last[j+1] = max(here, last[j])
			}
			before = here
		}
	}
	return last[len(b)]
}
