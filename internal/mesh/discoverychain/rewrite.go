package discoverychain

import (
	"regexp"
	"strings"
)

// slashes matches what proxies or applications read as the separator of path segments.
const slashes = `[/\\]|%2f|%5c`

var separator = regexp.MustCompile(slashes)

// DotSegmentPattern returns a regular expression for the text that forms the segment "." or ".." if it follows a path prefix
// that is replaced: with "/static/" for "/pub", "/pub../a" becomes "/static/../a". It returns "" if no text does.
func DotSegmentPattern(prefix, replacement string) string {
	if prefix == "" || replacement == "" || strings.HasSuffix(prefix, "/") && strings.HasSuffix(replacement, "/") {
		return ""
	}
	segments := separator.Split(strings.ToLower(replacement), -1)
	var rests []string
	for _, dots := range []string{".", "%2e", "..", ".%2e", "%2e.", "%2e%2e"} {
		if rest, found := strings.CutPrefix(dots, segments[len(segments)-1]); found && rest != "" {
			rests = append(rests, regexp.QuoteMeta(rest))
		}
	}
	if len(rests) == 0 {
		return ""
	}
	return "(?i:(?:" + strings.Join(rests, "|") + ")(?:$|;|" + slashes + "))" // servlet containers read "..;" as ".."
}
