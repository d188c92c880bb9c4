package configentry

import (
	"errors"
	"fmt"
	"strconv"
	"strings"
)

// The reasons why Envoy does not forward a path.
var (
	ErrSlashRejected   = errors.New("escaped slashes are rejected")
	ErrSlashRedirected = errors.New("escaped slashes are redirected")
	ErrNullInPath      = errors.New("the path has %00")
)

// Normalize returns the path that an Envoy with these settings matches and forwards. The path begins with a slash and has no query.
func (n RequestNormalization) Normalize(path string) (string, error) {
	return n.normalize(path, removeDotParameters)
}

// NormalizeLikeOlderEnvoy is Normalize for an Envoy without the security fixes of August 2026, which keeps segments such as "..;".
func (n RequestNormalization) NormalizeLikeOlderEnvoy(path string) (string, error) {
	return n.normalize(path, func(path string) string { return path })
}

func (n RequestNormalization) normalize(path string, prepare func(string) string) (string, error) {
	var err error
	if unescaped := strings.NewReplacer("%2F", "/", "%2f", "/", "%5C", `\`, "%5c", `\`).Replace(path); unescaped != path {
		switch n.PathWithEscapedSlashesAction {
		case RejectRequest:
			return path, ErrSlashRejected
		case UnescapeAndRedirect:
			path, err = unescaped, ErrSlashRedirected
		case UnescapeAndForward:
			path = unescaped
		}
	}
	if !n.InsecureDisablePathNormalization {
		prepared := prepare(path)
		if strings.Contains(prepared, "%00") {
			return path, ErrNullInPath
		}
		path = removeDotSegments(normalizeEscapes(prepared))
	}
	if n.MergeSlashes && strings.Contains(path, "//") {
		path = mergeSlashes(path)
	}
	return path, err
}

// HiddenDotSegment returns a regular expression for a dot segment that is left in a normalized path, and that an application or the
// next proxy may resolve: servlet containers read "..;a" as "..", and nginx reads "..%2f" as "../". A proxy whose rules name paths
// rejects such a path. The result is "" if paths are not normalized.
func (n RequestNormalization) HiddenDotSegment() string {
	if n.InsecureDisablePathNormalization {
		return ""
	}
	slash := "(?:/|%2f|%5c)"
	if n.PathWithEscapedSlashesAction == keepUnchanged {
		slash = "/"
	}
	return `(?i:` + slash + `(?:\.\.?(?:;|%3b)|\.\.(?:$|` + slash + `)))`
}

// mergeSlashes replaces repeated slashes with one. Like Envoy, it returns "//" for a path of nothing else.
func mergeSlashes(path string) string {
	merged := "/" + strings.Join(strings.FieldsFunc(path, func(c rune) bool { return c == '/' }), "/")
	if strings.HasSuffix(path, "/") {
		merged += "/"
	}
	return merged
}

// NormalizePath normalizes a path, which begins with a slash, like Envoy by default: unreserved characters are unescaped, those that
// a URL cannot have are escaped, and dot segments removed.
func NormalizePath(path string) string {
	return removeDotSegments(normalizeEscapes(removeDotParameters(path)))
}

// removeDotParameters replaces the segment "..;a" with "..". It comes first, so it does not apply to "%2e%2e;a".
func removeDotParameters(path string) string {
	segments := strings.Split(path, "/")
	for i, segment := range segments {
		if name, _, _ := strings.Cut(segment, ";"); name == "." || name == ".." {
			segments[i] = name
		}
	}
	return strings.Join(segments, "/")
}

func normalizeEscapes(path string) string {
	var out strings.Builder
	for path != "" {
		c, rest := cutCharacter(path)
		switch {
		case c == '\\':
			out.WriteByte('/')
		case c <= ' ' || c >= 0x7f || strings.IndexByte("\"#<>^`{|}", c) >= 0 || c == '%' && formsEscape(rest):
			fmt.Fprintf(&out, "%%%02X", c)
		default:
			out.WriteByte(c)
		}
		path = rest
	}
	return out.String()
}

// cutCharacter returns the first byte of a text that is not empty, or the unreserved character whose escape it begins with.
func cutCharacter(text string) (c byte, rest string) {
	if text[0] == '%' && len(text) > 2 {
		if code, err := strconv.ParseUint(text[1:3], 16, 8); err == nil && unreserved(byte(code)) {
			return byte(code), text[3:]
		}
	}
	return text[0], text[1:]
}

// formsEscape reports whether unescaping makes two hexadecimal digits of the text after a percent sign, as in "%%32%65".
func formsEscape(text string) bool {
	rest := text
	for range 2 {
		if rest == "" {
			return false
		}
		var c byte
		c, rest = cutCharacter(rest)
		if strings.IndexByte("0123456789abcdefABCDEF", c) < 0 {
			return false
		}
	}
	return len(text)-len(rest) > 2
}

func removeDotSegments(path string) string {
	var kept []string
	parts := strings.Split(path[1:], "/")
	for i, part := range parts {
		if part != "." && part != ".." {
			kept = append(kept, part)
			continue
		}
		if part == ".." && len(kept) > 0 {
			kept = kept[:len(kept)-1]
		}
		if i == len(parts)-1 {
			kept = append(kept, "")
		}
	}
	return "/" + strings.Join(kept, "/")
}

func unreserved(c byte) bool {
	return 'a' <= c && c <= 'z' || 'A' <= c && c <= 'Z' || '0' <= c && c <= '9' || strings.IndexByte("-._~", c) >= 0
}
