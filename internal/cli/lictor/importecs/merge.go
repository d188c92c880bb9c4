package importecs

import (
	"fmt"
	"slices"
	"strings"

	"github.com/lictor/lictor/internal/lib/linediff"
)

// unformatted returns lines without the spaces that a formatter changes.
func unformatted(lines []string) []string {
	out := make([]string, len(lines))
	for i, line := range lines {
		out[i] = strings.Join(strings.Fields(line), " ")
	}
	return out
}

// changedLines is linediff.Diff that ignores formatting. The hunks have the lines of b as they are written.
func changedLines(a, b []string) []linediff.Hunk {
	hunks := linediff.Diff(unformatted(a), unformatted(b))
	shift := 0
	for i, h := range hunks {
		hunks[i].Lines = b[h.From+shift:][:len(h.Lines)]
		shift += len(h.Lines) - (h.To - h.From)
	}
	return hunks
}

// mergeLines applies the changes from base to wanted to edited, which the user has made from base. It is an error if both change
// the same lines.
func mergeLines(base, wanted, edited string) (string, error) {
	split := func(text string) []string { return strings.Split(strings.TrimSuffix(text, "\n"), "\n") }
	baseLines, lines := split(base), split(edited)
	edits := changedLines(baseLines, lines)
	changes := changedLines(baseLines, split(wanted))

	for _, change := range slices.Backward(changes) { // so that the other positions stay valid
		if slices.ContainsFunc(edits, func(edit linediff.Hunk) bool { return sameHunk(edit, change) }) {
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

func sameHunk(a, b linediff.Hunk) bool {
	return a.From == b.From && a.To == b.To && slices.Equal(unformatted(a.Lines), unformatted(b.Lines))
}
