// Package textlines breaks text into lines.
package textlines

// Wrap joins words into lines of at most width bytes. A longer word gets a line of its own.
func Wrap(words []string, separator string, width int) (lines []string) {
	for _, word := range words {
		last := len(lines) - 1
		if last >= 0 && len(lines[last])+len(separator)+len(word) <= width {
			lines[last] += separator + word
		} else {
			lines = append(lines, word)
		}
	}
	return lines
}
