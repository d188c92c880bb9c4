package importecs

import (
	"fmt"
	"slices"
	"strings"

	"github.com/lictor/lictor/internal/lib/textlines"
)

// sameLine ignores the spaces that a formatter changes.
func sameLine(a, b string) bool { return slices.Equal(strings.Fields(a), strings.Fields(b)) }

// mergeLines applies the changes from base to wanted to edited, which the user has made from base. It is an error if both change
// the same lines.
func mergeLines(base, wanted, edited string) (string, error) {
	split := func(text string) []string { return strings.Split(strings.TrimSuffix(text, "\n"), "\n") }
	baseLines, lines := split(base), split(edited)
	edits := textlines.Diff(baseLines, lines, sameLine)
	changes := textlines.Diff(baseLines, split(wanted), sameLine)

	for _, change := range slices.Backward(changes) { // so that the other positions stay valid
		if slices.ContainsFunc(edits, func(edit textlines.Hunk) bool { return sameHunk(edit, change) }) {
			continue
		}
		shift := 0
		for _, edit := range edits {
			if edit.To <= change.From {
				shift += len(edit.Lines) - (edit.To - edit.From)
			} else if edit.From < change.To {
				return "", fmt.Errorf("you have edited lines that have to become these:\n%s", strings.Join(change.Lines, "\n"))
			}
		}
		lines = slices.Concat(lines[:change.From+shift], change.Lines, lines[change.To+shift:])
	}
	return strings.Join(lines, "\n") + "\n", nil
}

func sameHunk(a, b textlines.Hunk) bool {
	return a.From == b.From && a.To == b.To && slices.EqualFunc(a.Lines, b.Lines, sameLine)
}
