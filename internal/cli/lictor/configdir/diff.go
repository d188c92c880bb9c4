package configdir

import "github.com/lictor/lictor/internal/lib/linediff"

// diffLine is a line of a difference. sign is '-', '+' or ' '.
type diffLine struct {
	sign byte
	text string
}

// diff returns the lines that change before into after.
func diff(before, after []string) (lines []diffLine) {
	add := func(sign byte, texts []string) {
		for _, text := range texts {
			lines = append(lines, diffLine{sign, text})
		}
	}
	next := 0
	for _, h := range linediff.Diff(before, after) {
		add(' ', before[next:h.From])
		add('-', before[h.From:h.To])
		add('+', h.Lines)
		next = h.To
	}
	add(' ', before[next:])
	return lines
}
