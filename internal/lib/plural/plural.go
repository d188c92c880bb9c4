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
	return Join(items[:min(len(items), limit)], len(items), ", ")
}

// Join joins the shown items of a total, and counts the others.
func Join(shown []string, total int, separator string) string {
	text := strings.Join(shown, separator)
	if total > len(shown) {
		text += " " + More(total-len(shown))
	}
	return text
}

// More returns the words that end a list of which n items are left out.
func More(n int) string { return fmt.Sprintf("and %d more", n) }
