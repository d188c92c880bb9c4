// Package linediff compares texts by lines. It is apart from textlines, so that consul-ecs does not link its library.
package linediff

import (
	"strconv"
	"strings"
	"unicode/utf8"

	"github.com/sergi/go-diff/diffmatchpatch"
)

// Hunk replaces the lines of a text in the range [From, To).
type Hunk struct {
	From, To int
	Lines    []string
}

// Diff returns the hunks that turn a into b, in order, with as few lines as possible. Where lines repeat, a hunk takes the last place that
// fits, so that a merge recognizes the same change beside different others.
func Diff(a, b []string) (hunks []Hunk) {
	var dmp diffmatchpatch.DiffMatchPatch // without a timeout, the result is minimal and does not depend on the machine
	runesA, runesB, _ := dmp.DiffLinesToRunes(join(a), join(b))

	i, j := 0, 0       // the next lines of a and b
	from, next := 0, 0 // where the open hunk starts in a and b
	endHunk := func() {
		if from < i || next < j {
			hunks = append(hunks, Hunk{from, i, b[next:j:j]})
		}
		from, next = i, j
	}
	for _, d := range dmp.DiffMainRunes(runesA, runesB, false) {
		count := utf8.RuneCountInString(d.Text)
		switch d.Type {
		case diffmatchpatch.DiffDelete:
			i += count
		case diffmatchpatch.DiffInsert:
			j += count
		case diffmatchpatch.DiffEqual:
			for range count {
				if a[from] != b[next] { // otherwise the open hunk moves down by a line
					endHunk()
				}
				i, j = i+1, j+1
				from, next = from+1, next+1
			}
		}
	}
	endHunk()
	return hunks
}

// join returns a text with one line for each element, also for one that contains \n.
func join(lines []string) string {
	var text strings.Builder
	for _, line := range lines {
		text.WriteString(strconv.Quote(line) + "\n")
	}
	return text.String()
}
