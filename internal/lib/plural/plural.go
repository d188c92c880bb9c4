// Package plural writes numbers with their nouns, and lists, for people.
package plural

import (
	"fmt"
	"strings"
)

// Count returns a number with a noun whose plural ends in s, such as "1 call" or "2 calls".
func Count[N ~int | ~int64 | ~uint64](n N, noun string) string {
	if n == 1 {
		return "1 " + noun
	}
	return fmt.Sprintf("%d %ss", n, noun)
}

// List joins the first items up to a limit, and counts the others.
func List(items []string, limit int) string {
	if more := len(items) - limit; more > 0 {
		return fmt.Sprintf("%s and %d more", strings.Join(items[:limit], ", "), more)
	}
	return strings.Join(items, ", ")
}
