package meshdir

import (
	"cmp"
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
	quoted     = regexp.MustCompile(`"(?:[^"\\]|\\.)*"`)
	pathPart   = regexp.MustCompile(`\[\d+\]|[\w*-]+`)
)

// ErrorAt returns the problems in a message about f, each in a line that begins with file and line.
func (f *File) ErrorAt(message string) error {
	problems := []string{message}
	if list := strings.Split(strings.TrimSpace(message), "\n\t* "); len(list) > 1 { // Consul's layout, after a count
		problems = list[1:]
	}
	var all []error
	for _, problem := range problems {
		if m := syntaxLine.FindStringSubmatch(problem); m != nil {
			all = append(all, fmt.Errorf("%s:%s: %s", f.Path, m[1], problem[len(m[0]):]))
			continue
		}
		if line := f.lineInServices(problem); line != 0 {
			all = append(all, fmt.Errorf("%s:%d: %s", f.servicesPath, line, elementPrefix.ReplaceAllString(problem, "")))
			continue
		}
		problem = f.inTextOrder(problem)
		all = append(all, fmt.Errorf("%s: %s", f.Position(problem), problem))
	}
	return errors.Join(all...)
}

// elementPrefix matches the index at the start of a message, which means nothing in services.yaml.
var elementPrefix = regexp.MustCompile(`^(?:Names|Sources)\[\d+\]: `)

// lineInServices returns the line of services.yaml that a message is about, or 0 if it is about the entry's own file.
func (f *File) lineInServices(message string) int {
	if f.described == nil {
		return 0
	}
	for _, word := range fieldPath.FindAllString(message, -1) {
		element, _, _ := strings.Cut(word, "].")
		if line := cmp.Or(f.described.Lines[word], f.described.Lines[element+"]"]); line != 0 {
			return line
		}
		if strings.Contains(word, "[") && f.described.Written != nil {
			return 0
		}
	}
	if f.described.Written == nil {
		return f.described.Line
	}
	return 0
}

// Position returns the file with the line that a message is about. Validation knows no lines, but its messages name the field,
// or quote its value. A message with neither is about the whole entry, and gets its first line.
func (f *File) Position(message string) string {
	if f.described != nil && f.described.Written == nil {
		return fmt.Sprintf("%s:%d", f.Path, f.lineInServices(message))
	}
	if f.lines == nil {
		f.lines = newLineIndex(f.text)
	}
	message, _, _ = strings.Cut(message, fields.Misplaced)
	var named [][]string
	for _, path := range fieldPath.FindAllString(message, -1) {
		named = append(named, foldPath(pathPart.FindAllString(path, -1)))
	}
	repeated := strings.Contains(message, "duplicate") || strings.Contains(message, "twice")
	line, best := 1, -1
	for _, p := range f.lines.candidates(named, quoted.FindAllString(message, -1)) {
		if score := p.score(message, named); score > best || score == best && repeated {
			line, best = p.Line, score
		}
	}
	return fmt.Sprintf("%s:%d", f.Path, line)
}

// position is a key or an element of the text.
type position struct {
	strict.Position
	folded []string
}

func (p *position) isFirstElement() bool { return p.Path[len(p.Path)-1] == "[0]" }

// score returns how well p fits a message, in which these folded paths are named.
func (p *position) score(message string, named [][]string) (score int) {
	for _, name := range named {
		switch {
		case len(name) >= len(p.folded) && slices.Equal(name[:len(p.folded)], p.folded):
			score = max(score, 4*len(p.folded))
		case name[len(name)-1] == p.folded[len(p.folded)-1]:
			score = max(score, 2)
		}
	}
	if p.Value != "" && strings.Contains(message, strconv.Quote(p.Value)) {
		if score++; !slices.Equal(p.folded, []string{"name"}) { // many messages quote the entry's name
			score += 2
		}
	}
	if score > 0 && p.isFirstElement() && strings.Contains(message, "[0]") { // not the list itself
		score++
	}
	return score
}

// lineIndex finds the few positions that can fit a message best. A name table can get thousands of messages.
type lineIndex struct {
	all     []*position
	byPath  map[string][]int
	byValue map[string][]int  // quoted
	byKey   map[lastKey][]int // only the first and the last, since the others fit no better
}

type lastKey struct {
	name         string
	firstElement bool
}

func newLineIndex(text []byte) *lineIndex {
	x := &lineIndex{byPath: map[string][]int{}, byValue: map[string][]int{}, byKey: map[lastKey][]int{}}
	for _, found := range strict.Positions(text) {
		p, i := &position{found, foldPath(found.Path)}, len(x.all)
		if len(p.folded) == 0 {
			continue
		}
		x.all = append(x.all, p)
		path, value, key := strings.Join(p.folded, "."), strconv.Quote(p.Value), lastKey{p.folded[len(p.folded)-1], p.isFirstElement()}
		x.byPath[path] = append(x.byPath[path], i)
		x.byKey[key] = append(x.byKey[key][:min(1, len(x.byKey[key]))], i)
		if p.Value != "" {
			x.byValue[value] = append(x.byValue[value], i)
		}
	}
	return x
}

// candidates returns the positions for a message with these folded paths and quoted values, in the order of the text.
func (x *lineIndex) candidates(named [][]string, values []string) (found []*position) {
	if len(x.all) == 0 {
		return nil
	}
	indexes := []int{0, len(x.all) - 1}
	for _, name := range named {
		for n := range name {
			indexes = append(indexes, x.byPath[strings.Join(name[:n+1], ".")]...)
		}
		last := name[len(name)-1]
		indexes = append(append(indexes, x.byKey[lastKey{last, false}]...), x.byKey[lastKey{last, true}]...)
	}
	for _, value := range values {
		indexes = append(indexes, x.byValue[value]...)
	}
	slices.Sort(indexes)
	for _, i := range slices.Compact(indexes) {
		found = append(found, x.all[i])
	}
	return found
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
