package configdir

import (
	"errors"
	"fmt"
	"regexp"
	"slices"
	"strconv"
	"strings"

	"github.com/lictor/lictor/internal/lib/fields"
	"github.com/lictor/lictor/internal/lib/strict"
)

var (
	syntaxLine = regexp.MustCompile(`^(?:[Aa]t|line) (\d+)(?::\d+)?: `)
	fieldPath  = regexp.MustCompile(`[A-Za-z_][\w-]*(?:\.[\w*-]+|\[[^\]\s]+\])*`)
	pathPart   = regexp.MustCompile(`\[\d+\]|[\w*-]+`)
)

// errorAt returns the problems in a message about f, each in a line that begins with file and line.
func (f *file) errorAt(message string) error {
	problems := []string{message}
	if list := strings.Split(strings.TrimSpace(message), "\n\t* "); len(list) > 1 { // Consul's layout, after a count
		problems = list[1:]
	}
	var all []error
	for _, problem := range problems {
		if m := syntaxLine.FindStringSubmatch(problem); m != nil {
			all = append(all, fmt.Errorf("%s:%s: %s", f.path, m[1], problem[len(m[0]):]))
			continue
		}
		problem = f.inTextOrder(problem)
		all = append(all, fmt.Errorf("%s: %s", f.position(problem), problem))
	}
	return errors.Join(all...)
}

// position returns the file with the line that a message is about. Validation knows no lines, but its messages name the field,
// or quote its value. A message with neither is about the whole entry, and gets its first line.
func (f *file) position(message string) string {
	message, _, _ = strings.Cut(message, fields.Misplaced)
	var named [][]string
	for _, path := range fieldPath.FindAllString(message, -1) {
		named = append(named, foldPath(pathPart.FindAllString(path, -1)))
	}
	repeated := strings.Contains(message, "duplicate") || strings.Contains(message, "twice")
	line, best := 1, -1
	for _, p := range strict.Positions(f.text) {
		path, score := foldPath(p.Path), 0
		if len(path) == 0 {
			continue
		}
		for _, name := range named {
			switch {
			case len(name) >= len(path) && slices.Equal(name[:len(path)], path):
				score = max(score, 4*len(path))
			case name[len(name)-1] == path[len(path)-1]:
				score = max(score, 2)
			}
		}
		if p.Value != "" && strings.Contains(message, strconv.Quote(p.Value)) {
			if score++; !slices.Equal(path, []string{"name"}) { // many messages quote the entry's name
				score += 2
			}
		}
		if score > 0 && p.Path[len(p.Path)-1] == "[0]" && strings.Contains(message, "[0]") { // not the list itself
			score++
		}
		if score > best || score == best && repeated {
			line, best = p.Line, score
		}
	}
	return fmt.Sprintf("%s:%d", f.path, line)
}

// foldPath returns the same parts for CamelCase and snake_case, for singular and plural (Route[0] is in Routes), and for a block
// and the first element of a list.
func foldPath(parts []string) (folded []string) {
	for _, part := range parts {
		if part != "[0]" {
			folded = append(folded, strings.TrimSuffix(strings.ToLower(strings.ReplaceAll(part, "_", "")), "s"))
		}
	}
	return folded
}
