package configentry

import (
	"fmt"
	"regexp"
	"slices"
	"strings"

	"github.com/lictor/lictor/internal/model/envoyconfig"
)

// Request has the parts of an HTTP request that routes and intentions match, as Envoy sees them.
type Request struct {
	Method string
	Path   string            // without the query
	Query  string            // raw query
	Header map[string]string // by names in lower case; a line for each time that the request has the header
}

// LowerCaseMethod matches the methods that a proxy rejects if its rules name methods.
const LowerCaseMethod = "[^a-z]*[a-z].*"

// joinedHeaders are those whose values Envoy joins with commas if they are repeated.
var joinedHeaders = []string{
	"accept", "accept-encoding", "access-control-request-headers", "access-control-request-method", "authentication", "authorization",
	"cache-control", "cdn-loop", "content-encoding", "content-type", "expect", "grpc-accept-encoding", "grpc-timeout", "if-match",
	"if-modified-since", "if-none-match", "if-range", "if-unmodified-since", "origin", "pragma", "referer", "user-agent", "via",
	"x-client-trace-id", "x-forwarded-for", "x-forwarded-host", "x-forwarded-port", "x-forwarded-proto", "x-request-id",
}

// AddHeader adds a value of a header. r.Header must not be nil.
func (r *Request) AddHeader(name, value string) {
	name, value = strings.ToLower(name), strings.Trim(value, " \t")
	before, repeated := r.Header[name]
	switch {
	case !repeated:
		r.Header[name] = value
	case !slices.Contains(joinedHeaders, name):
		r.Header[name] = before + "\n" + value
	case before != "" && value != "":
		r.Header[name] = before + "," + value
	default:
		r.Header[name] = before + value
	}
}

// Target returns the path with the query.
func (r *Request) Target() string {
	if r.Query == "" {
		return r.Path
	}
	return r.Path + "?" + r.Query
}

// headerValue returns the lines of a header, which can be a pseudo-header.
func (r *Request) headerValue(name string) (value string, there bool) {
	switch name = strings.ToLower(name); name {
	case ":method":
		return r.Method, true
	case ":path":
		return r.Target(), true
	case ":authority":
		name = "host"
	}
	value, there = r.Header[name]
	return value, there
}

// textMatcher has conditions for a text; empty conditions are ignored.
type textMatcher struct {
	exact, prefix, suffix, contains, regex string
	anyCase                                bool
}

// mismatch describes the first condition that text does not satisfy, "" if it satisfies all.
func (w textMatcher) mismatch(text string) string {
	fold := func(s string) string { return s }
	if w.anyCase {
		fold = strings.ToLower
	}
	shown := fmt.Sprintf("%q ", text)
	switch {
	case w.exact != "" && fold(text) != fold(w.exact):
		return shown + fmt.Sprintf("is not %q", w.exact)
	case !strings.HasPrefix(fold(text), fold(w.prefix)):
		return shown + fmt.Sprintf("does not begin with %q", w.prefix)
	case !strings.HasSuffix(fold(text), fold(w.suffix)):
		return shown + fmt.Sprintf("does not end with %q", w.suffix)
	case !strings.Contains(fold(text), fold(w.contains)):
		return shown + fmt.Sprintf("does not contain %q", w.contains)
	case w.regex != "" && !w.matches(text):
		return shown + fmt.Sprintf("does not match %q", w.regex)
	}
	return ""
}

// matches matches the whole text, like Envoy. A pattern above Envoy's size limit matches nothing.
func (w textMatcher) matches(text string) bool {
	if _, err := envoyconfig.RE2Pattern(w.regex); err != nil {
		return false
	}
	flags := ""
	if w.anyCase {
		flags = "i"
	}
	pattern, err := regexp.Compile("^(?" + flags + ":" + w.regex + ")$")
	return err == nil && pattern.MatchString(text)
}

// NamesMethods reports whether the route depends on the method of a request.
func (r *ServiceRoute) NamesMethods() bool {
	return r.Match != nil && r.Match.HTTP != nil && len(r.Match.HTTP.Methods) > 0
}

// NamesPaths reports whether the route is for some paths only, or rewrites them.
func (r *ServiceRoute) NamesPaths() bool {
	if r.Destination != nil && r.Destination.PrefixRewrite != "" {
		return true
	}
	if r.Match == nil || r.Match.HTTP == nil {
		return false
	}
	m := r.Match.HTTP
	return m.PathExact != "" || m.PathRegex != "" || len(m.PathPrefix) > len("/")
}

// Mismatch returns the reason why m does not match a request, "" if it matches. nil matches all requests.
func (m *RouteMatch) Mismatch(r *Request) string {
	if m == nil || m.HTTP == nil {
		return ""
	}
	h := m.HTTP
	if why := (textMatcher{exact: h.PathExact, prefix: h.PathPrefix, regex: h.PathRegex, anyCase: h.CaseInsensitive}).mismatch(r.Path); why != "" {
		return "the path " + why
	}
	if len(h.Methods) > 0 && !slices.Contains(h.Methods, r.Method) {
		return fmt.Sprintf("the method %s is not one of %s", r.Method, strings.Join(h.Methods, ", "))
	}
	for _, h := range h.Header {
		empty := h.Invert && !h.Present // a missing header then counts as empty
		if why := r.header(h.Name, textMatcher{exact: h.Exact, prefix: h.Prefix, suffix: h.Suffix, regex: h.Regex}, h.Invert, empty); why != "" {
			return why
		}
	}
	for _, q := range h.QueryParam {
		value, there := r.parameter(q.Name)
		if !there {
			return fmt.Sprintf("the query string has no parameter %s", q.Name)
		}
		if why := (textMatcher{exact: q.Exact, regex: q.Regex}).mismatch(value); why != "" {
			return "in query parameter " + q.Name + ", the value " + why
		}
	}
	return ""
}

// header returns the reason why a header does not satisfy w, or with invert, why it does; with empty, a missing header
// counts as empty. A repeated header satisfies w if one of its values does.
func (r *Request) header(name string, w textMatcher, invert, empty bool) string {
	values, there := r.headerValue(name)
	why := "the request has no header " + name
	if there || empty {
		for value := range strings.SplitSeq(values, "\n") {
			why = w.mismatch(value)
			if why == "" {
				break
			}
			why = "in header " + name + ", the value " + why
		}
	}
	switch {
	case !invert:
		return why
	case why == "":
		return "header " + name + " matches the condition, but Invert requires that it does not"
	}
	return ""
}

// parameter returns the first query parameter with a name. Like Envoy, it does not decode the value.
func (r *Request) parameter(name string) (value string, there bool) {
	for part := range strings.SplitSeq(r.Query, "&") {
		if key, value, _ := strings.Cut(part, "="); key == name && part != "" {
			return value, true
		}
	}
	return "", false
}

// Mismatch returns the reason why h does not match a request, "" if it matches. nil matches all requests.
func (h *HTTPPermission) Mismatch(r *Request) string {
	if h == nil {
		return ""
	}
	if why := (textMatcher{exact: h.PathExact, prefix: h.PathPrefix, regex: h.PathRegex}).mismatch(r.Path); why != "" {
		return "the path " + why
	}
	if len(h.Methods) > 0 && !slices.Contains(h.Methods, r.Method) {
		return fmt.Sprintf("the method %s is not one of %s", r.Method, strings.Join(h.Methods, ", "))
	}
	for _, h := range h.Header {
		if why := r.header(h.Name, textMatcher{h.Exact, h.Prefix, h.Suffix, h.Contains, h.Regex, h.IgnoreCase}, h.Invert, false); why != "" {
			return why
		}
	}
	return ""
}
