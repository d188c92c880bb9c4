package inspect

import (
	"slices"

	"github.com/lictor/lictor/internal/lib/plural"
)

// FirstItems returns the first items of a list as text.
func FirstItems(list []string) string { return plural.List(list, 5) }

// Unique sorts a list, and returns it without repeated items.
func Unique(list []string) []string {
	slices.Sort(list)
	return slices.Compact(list)
}
