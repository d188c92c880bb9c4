package filter

import (
	"cmp"
	"errors"
	"fmt"
	"maps"
	"reflect"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"sync"

	"github.com/lictor/lictor/internal/lib/strict"
)

// errorPosition matches the line, column and offset with which the library's errors begin.
var errorPosition = regexp.MustCompile(`^(\d+:\d+) \(\d+\): `)

var stringLiteral = regexp.MustCompile("\"[^\"]*\"|`[^`]*`")

// mistake is a pattern in an expression without its string literals, and the correction.
type mistake struct {
	pattern *regexp.Regexp
	hint    string
}

// mistakes are mostly the syntax of other languages. The first match applies.
var mistakes = sync.OnceValue(func() []mistake {
	return []mistake{
		{regexp.MustCompile(`['‘’“”\\]`), `put plain double quotes around a value, such as "web"`},
		{regexp.MustCompile("[\"`]"), "a string lacks its closing quote"},
		{regexp.MustCompile(`[=!]~|~=|\s(?i:like|starts_?with|ends_?with)\s`), `use matches with a regular expression, such as matches "^web"`},
		{regexp.MustCompile(`[&|]|![^=]`), `write "and", "or" and "not" instead of &&, || and !`},
		{regexp.MustCompile(`(^|\s)(AND|OR|NOT|IN|IS|CONTAINS|MATCHES|And|Or|Not)\s`), "write operators in lower case, such as and, or, not, in"},
		{regexp.MustCompile(`(^|[\s(])\$?\.|\.\.|\.(\s|$)`), "a selector has dots only between its names"},
		{regexp.MustCompile(`[<>]`), "< and > are not supported: use ==, != or matches"},
		{regexp.MustCompile(`[^=!]=[^=]|[=!]==`), "compare with == or !="},
		{regexp.MustCompile(`\sin\s*[\[(]|,`), `lists are not supported: join comparisons with "or", or use matches "^(a|b)$"`},
	}
})

// syntaxError replaces an error of the library, which lists the tokens that could follow, by the likely mistake in text.
func (c *compiler) syntaxError(text string, err error) error {
	if strings.Contains(err.Error(), "max number of expressions") {
		return errors.New("the expression is nested too deeply: use fewer levels of parentheses")
	}
	match := errorPosition.FindStringSubmatch(err.Error())
	if match == nil {
		return err
	}
	return fmt.Errorf("at %s: %s", match[1], c.syntaxHint(text))
}

func (c *compiler) syntaxHint(text string) string {
	code := stringLiteral.ReplaceAllString(text, "0")
	for _, m := range mistakes() {
		if m.pattern.MatchString(code) {
			return m.hint
		}
	}
	if strings.Count(code, "(") != strings.Count(code, ")") {
		return "a parenthesis lacks its counterpart"
	}
	for word := range strings.FieldsFuncSeq(code, func(r rune) bool { return strings.ContainsRune(" \t\r\n()=!", r) }) {
		if plainWord.MatchString(word) {
			continue
		}
		path := strings.Split(strings.NewReplacer("[", ".", "]", "").Replace(word), ".")
		if _, t, _ := resolve(c.example, path[:1]); t != nil && path[0] != "" {
			return c.selectorHint(path)
		}
		return fmt.Sprintf(`%.100s needs double quotes: write a value as %.100[1]q, and the key of a map as Map["key"]`, word)
	}
	return `expected comparisons such as Field == "value", "value" in Field, Field matches "^a" or Field is empty, joined by "and" or "or"`
}

// plainWord matches the numbers, names and selectors that need no quotes. 0 stands for a string literal.
var plainWord = regexp.MustCompile(`^(-?\d+(\.\d+)?|[a-zA-Z][\w/]*(\.[a-zA-Z][\w/]*|\[0\])*)$`)

// selectorHint describes what can follow the longest valid beginning of an invalid selector.
func (c *compiler) selectorHint(path []string) string {
	var t reflect.Type
	valid := 0
	for ; valid < len(path); valid++ {
		_, next, _ := resolve(c.example, path[:valid+1])
		if next == nil {
			break
		}
		if t = next; t.Kind() == reflect.Map && selectable(t) && valid+1 < len(path) {
			key, rest := path[valid+1:], ""
			if isStruct(t.Elem()) {
				if plainWord.MatchString(key[0]) {
					continue
				}
				key, rest = key[:1], ".FIELD"
			}
			return fmt.Sprintf("write the key in brackets and quotes: %s[%s]%s",
				strings.Join(path[:valid+1], "."), strconv.Quote(strings.Join(key, ".")), rest)
		}
	}
	parent, names := strings.Join(path[:valid], "."), strings.Join(c.fields(path[:valid], t), ", ")
	switch {
	case valid == 0:
		return "the fields are " + cmp.Or(names, "none")
	case names != "":
		return "the fields of " + parent + " are " + names
	case selectable(t):
		return parent + " has no fields; " + operatorHint(t)
	}
	return "filters cannot use " + parent
}

// fields returns the names that can follow path, which leads to type t; t is nil for the empty path. Structs end in ".*".
func (c *compiler) fields(path []string, t reflect.Type) (names []string) {
	if t == nil {
		if !c.example.IsValid() {
			return nil
		}
		if attributes, dynamic := c.example.Interface().(map[string]any); dynamic {
			return slices.Sorted(maps.Keys(attributes))
		}
		t = c.example.Type()
	}
	for t.Kind() == reflect.Pointer || t.Kind() == reflect.Slice {
		t = t.Elem()
	}
	if t.Kind() != reflect.Struct {
		return nil
	}
	for _, name := range strict.JSONFields(t).Names {
		switch _, field, ok := resolve(c.example, append(slices.Clip(path), name)); {
		case field != nil && (isStruct(field) || field.Kind() == reflect.Slice && isStruct(field.Elem())):
			names = append(names, name+".*")
		case ok:
			names = append(names, name)
		}
	}
	return names
}

// operatorHint names the operators for a selectable type.
func operatorHint(t reflect.Type) string {
	switch {
	case t.Kind() == reflect.String:
		return "for a string use ==, !=, contains or matches"
	case t.Kind() == reflect.Map:
		return `for a map use contains or is empty, or select a value with ["key"]`
	case isTexts(t):
		return "for a list use contains or is empty"
	case t.Kind() == reflect.Slice:
		return "for a list of objects use is empty, or select one of their fields"
	}
	return "use == or !="
}
