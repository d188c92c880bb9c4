package configentry

import (
	"cmp"
	"fmt"
	"regexp"
	"slices"
	"strings"
)

// Warnings about valid names, paths and rules that do not match what their author is likely to mean.

var (
	// pathPattern matches globs, the parameters of web frameworks, regular expressions and lists.
	pathPattern = regexp.MustCompile(`\*|\{.*\}|<.+>|/:\w|\$$|\[.*[-^].*\]|\(.*\|.*\)|\\[dw][+{]|\.\+|[,|] ?/`)
	// regexGlob matches a segment of a regular expression that is a glob or a parameter.
	regexGlob = regexp.MustCompile(`/(\*|:\w+|\{[A-Za-z]\w*\+?\})(/|\$?$)`)
	// networkName matches addresses, URLs, ARNs and private DNS names. Other names with dots are common for external services.
	networkName = regexp.MustCompile(`(?i):\d+$|://|^arn:|^\d+(\.\d+){3}$|\.(consul|local|internal)\.?$`)
)

// addService adds a warning for a service name that looks like something else.
func (f *warnings) addService(field, name string) {
	fix := ""
	switch {
	case strings.ContainsAny(name, ",;|"):
		fix = "lists are not supported, so write one rule for each service"
	case strings.Contains(name, "$"):
		fix = "variables are not replaced"
	case strings.ContainsAny(name, `"'[]`):
		fix = "remove the quotes or brackets"
	case networkName.MatchString(name):
		fix = "write the name that consul catalog services shows, not a DNS name, an address or an ARN"
	default:
		return
	}
	*f = append(*f, fmt.Sprintf("%s %q matches only a service with exactly this name: %s", field, name, fix))
}

// addLiteralPath adds a warning for a path or prefix with a pattern or a query, and reports whether it did.
func (f *warnings) addLiteralPath(field, path string) bool {
	switch start := strings.TrimSuffix(strings.TrimRight(path, "*"), "."); {
	case strings.Contains(path, "?"):
		*f = append(*f, fmt.Sprintf("%s matches nothing: %q has a query, but only the path is compared", field, path))
	case strings.HasSuffix(path, "*") && !pathPattern.MatchString(start):
		*f = append(*f, fmt.Sprintf("%s %q is compared literally, so * is not a wildcard: use the prefix %q", field, path, start))
	case pathPattern.MatchString(path):
		*f = append(*f, fmt.Sprintf("%s %q is compared literally: for a pattern, use a regex match, "+
			"with [^/]+ for a segment", field, path))
	default:
		return false
	}
	return true
}

// addPath is addLiteralPath for normalized requests. It also adds a warning for a path or prefix that none of them has.
func (f *warnings) addPath(field, path string, prefix bool) {
	if !strings.HasPrefix(path, "/") || f.addLiteralPath(field, path) {
		return
	}
	rest := ""
	if prefix {
		rest = "x" // the last segment may go on: "/." matches "/.git"
	}
	if normal := strings.TrimSuffix(NormalizePath(path+rest), rest); normal != path {
		*f = append(*f, fmt.Sprintf("%s matches no normalized path: write %q instead of %q", field, normal, path))
	}
}

// addPathRegex adds a warning for a regular expression that is written as a glob.
func (f *warnings) addPathRegex(field, regex string) {
	if m := regexGlob.FindStringSubmatch(regex); m != nil {
		*f = append(*f, fmt.Sprintf("%s %q is a regular expression, where /%s is not a wildcard: write /[^/]+ for a segment, "+
			"or /.* for the rest of the path", field, regex, m[1]))
	}
}

// ruleMatch has the conditions of a route or a permission.
type ruleMatch struct {
	path    textMatcher
	methods uint   // see methodSet
	others  string // the remaining conditions, for comparison; "" for none
}

// methodSet returns a bit for each method, and all bits for an empty list.
func methodSet(names []string) (set uint) {
	for _, name := range names {
		set |= 1 << (1 + slices.Index(methods, strings.ToUpper(name)))
	}
	return cmp.Or(set, ^uint(0))
}

func (m *RouteMatch) ruleMatch() ruleMatch {
	h := cmp.Or(cmp.Or(m, &RouteMatch{}).HTTP, &RouteHTTPMatch{})
	path := textMatcher{exact: h.PathExact, prefix: h.PathPrefix, regex: h.PathRegex, anyCase: h.CaseInsensitive}
	out := ruleMatch{path: path, methods: methodSet(h.Methods)}
	if len(h.Header)+len(h.QueryParam) > 0 {
		out.others = fmt.Sprintf("%#v %#v", h.Header, h.QueryParam)
	}
	return out
}

func (p *Permission) ruleMatch() ruleMatch {
	h := cmp.Or(p.HTTP, &HTTPPermission{})
	out := ruleMatch{path: textMatcher{exact: h.PathExact, prefix: h.PathPrefix, regex: h.PathRegex}, methods: methodSet(h.Methods)}
	if len(h.Header) > 0 || p.JWT != nil {
		out.others = fmt.Sprintf("%#v %p", h.Header, p.JWT) // two JWT requirements count as different
	}
	return out
}

// covers reports whether m is certain to match every request that later matches.
func (m ruleMatch) covers(later ruleMatch) bool {
	a, b := m.path, later.path
	switch regex := strings.Trim(a.regex, "^$"); {
	case later.methods&^m.methods != 0, m.others != "" && m.others != later.others:
		return false
	case a == b, a.prefix == "/", count(a.exact, a.prefix, a.regex) == 0, regex == ".*", regex == "/.*":
		return true
	}
	return a.prefix != "" && (a.anyCase || !b.anyCase) && strings.HasPrefix(cmp.Or(b.exact, b.prefix), a.prefix)
}

// maxShadowing is how many rules at the start of a list are compared with all later ones. It keeps the work linear.
const maxShadowing = 100

// shadowing returns the index of an earlier rule that covers m, or -1.
func (m ruleMatch) shadowing(earlier []ruleMatch) int {
	return slices.IndexFunc(earlier[:min(len(earlier), maxShadowing)], func(e ruleMatch) bool { return e.covers(m) })
}

const shadowed = "%s[%d] matches all its requests, and the first match decides; put the more specific one first"

// Warnings returns the warnings of the function Warnings for one intention.
func (s *Source) Warnings(destination string) []string {
	f := &warnings{}
	f.addService("the destination", destination)
	s.warn(f, "")
	return *f
}

func (s *Source) warn(f *warnings, prefix string) {
	f.addService("the source", s.Name)
	var earlier []ruleMatch
	for i, p := range s.Permissions {
		at, m := fmt.Sprintf("%sPermissions[%d]", prefix, i), p.ruleMatch()
		f.addPath(at+".HTTP.PathExact", m.path.exact, false)
		f.addPath(at+".HTTP.PathPrefix", m.path.prefix, true)
		f.addPathRegex(at+".HTTP.PathRegex", m.path.regex)
		if first := m.shadowing(earlier); first >= 0 {
			f.add(s.Permissions[first].Action != p.Action || p.JWT != nil, at, fmt.Sprintf(shadowed, "Permissions", first))
		}
		earlier = append(earlier, m)
	}
}

func (r *ServiceRouter) warnMatches(f *warnings) {
	var earlier []ruleMatch
	for i := range r.Routes {
		at, m := fmt.Sprintf("Routes[%d]", i), r.Routes[i].Match.ruleMatch()
		f.addLiteralPath(at+".Match.HTTP.PathExact", m.path.exact)
		f.addLiteralPath(at+".Match.HTTP.PathPrefix", m.path.prefix)
		f.addPathRegex(at+".Match.HTTP.PathRegex", m.path.regex)
		first := m.shadowing(earlier)
		f.add(first >= 0, at, fmt.Sprintf(shadowed, "Routes", first))
		earlier = append(earlier, m)
	}
}
