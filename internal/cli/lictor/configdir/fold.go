package configdir

import (
	"slices"
	"strings"
)

// maxFoldedWidth is the length up to which an object or a list is shown in one line.
const maxFoldedWidth = 130

// fold joins the short objects and lists in the result of lictor.HCLLines into one line each. With onlyElements it joins only the
// elements of lists, so that a diff still shows which field or element has changed.
func fold(lines []string, onlyElements bool) (folded []string) {
	for len(lines) > 0 {
		length := valueLength(lines)
		line := joinLines(lines[:length])
		isElement := strings.TrimSpace(lines[0]) == "{"
		if len(line) > maxFoldedWidth || onlyElements && !isElement {
			line, length = lines[0], 1
		}
		folded = append(folded, line)
		lines = lines[length:]
	}
	return folded
}

// valueLength returns the number of lines of the value that begins in the first one.
func valueLength(lines []string) int {
	if !opensBlock(lines[0]) {
		return 1
	}
	return 2 + slices.IndexFunc(lines[1:], func(line string) bool { return indentation(line) == indentation(lines[0]) })
}

// joinLines returns the lines of a value as one, or only its beginning once that is too long.
func joinLines(lines []string) string {
	text := lines[0]
	for _, line := range lines[1:] {
		line = strings.TrimSpace(line)
		separator := ", "
		switch {
		case len(text) > maxFoldedWidth:
			return text
		case strings.HasSuffix(text, "["), strings.HasPrefix(line, "]"):
			separator = ""
		case strings.HasSuffix(text, "{"), strings.HasPrefix(line, "}"):
			separator = " "
		}
		text = strings.TrimSuffix(text, ",") + separator + line
	}
	return text
}

func opensBlock(line string) bool {
	return strings.HasSuffix(line, "{") || strings.HasSuffix(line, "[")
}

func indentation(line string) int { return len(line) - len(strings.TrimLeft(line, " ")) }
