package setuprecord

import (
	"fmt"
	"regexp"
	"slices"
	"strings"
)

// AnyOf returns a selector for the logins that match one of some selectors. Like them, it is "" for all logins.
func AnyOf(selectors []string) string {
	if len(selectors) == 0 || slices.Contains(selectors, "") {
		return ""
	}
	return "(" + strings.Join(slices.Compact(slices.Sorted(slices.Values(selectors))), ") or (") + ")"
}

// Limit returns a selector for the logins that match both a selector and limit, which is a result of AnyOf.
func Limit(selector, limit string) string {
	switch {
	case limit == "":
		return selector
	case selector == "" || selector == limit:
		return limit
	case hasOuterOr(selector):
		selector = "(" + selector + ")"
	case strings.HasSuffix(selector, " and ("+limit+")"):
		return selector
	}
	return fmt.Sprintf("%s and (%s)", selector, limit)
}

// Narrows reports whether a selector is base, alone or with a further condition before or after it.
func Narrows(selector, base string) bool {
	if base == "" || selector == base {
		return true
	}
	return (strings.HasPrefix(selector, base+" and ") || strings.HasSuffix(selector, " and "+base)) && !hasOuterOr(selector)
}

var selectorToken = regexp.MustCompile("\"(\\\\.|[^\"])*\"|`[^`]*`|[(){}]|\\w+")

// hasOuterOr reports whether a selector has the operator "or" outside all strings and brackets.
func hasOuterOr(selector string) bool {
	depth := 0
	for _, token := range selectorToken.FindAllString(selector, -1) {
		switch token {
		case "(", "{":
			depth++
		case ")", "}":
			depth--
		case "or":
			if depth == 0 {
				return true
			}
		}
	}
	return false
}
