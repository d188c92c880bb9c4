package gateway

import (
	"regexp"
	"slices"
	"strings"

	"github.com/lictor/lictor/internal/model/configentry"
)

// SlashGuard describes requests of a route that would match a rule with a JWT if they had a slash after the route's prefix.
// With the rewrite "/" for "/api", "/apiadmin" has the same result as "/api/admin".
type SlashGuard struct {
	Rest       string                      // pattern for the start of the path after the prefix
	Conditions *configentry.RouteHTTPMatch // those of the rule with the JWT, without its path
}

// SlashGuards returns the requests that route i has to reject.
func (h *VirtualHost) SlashGuards(i int) (all []SlashGuard) {
	prefix := h.Routes[i].Match.HTTP.PathPrefix
	if d := h.Routes[i].Destination; d == nil || !strings.HasSuffix(d.PrefixRewrite, "/") || prefix == "" || strings.HasSuffix(prefix, "/") {
		return nil
	}
	for _, r := range h.Routes[:i] {
		if r.JWT == nil {
			continue
		}
		m := *r.Match.HTTP
		if rest := patternBelow(&m, prefix+"/"); rest != "" {
			m.PathExact, m.PathPrefix, m.PathRegex = "", "", ""
			all = append(all, SlashGuard{rest, &m})
		}
	}
	return all
}

// patternBelow returns a pattern for what follows dir in the paths of m, or "" if m has none there. A regular expression counts as
// the prefix that all its matches have.
func patternBelow(m *configentry.RouteHTTPMatch, dir string) string {
	start := m.PathExact + m.PathPrefix
	if m.PathRegex != "" {
		if re, err := regexp.Compile(strings.TrimPrefix(m.PathRegex, "^")); err == nil {
			start, _ = re.LiteralPrefix()
		}
	}
	rest, below := strings.CutPrefix(start, dir)
	switch {
	case m.PathPrefix == dir, m.PathRegex != "" && strings.HasPrefix(dir, start):
		return "[^/]"
	case !below || rest == "" || rest[0] == '/':
		return ""
	}
	pattern := "(?:" + configentry.LiteralSpellings("./") + ")?" + configentry.LiteralSpellings(rest)
	if m.PathExact != "" {
		return pattern + "$"
	}
	return pattern
}

// NamesPaths reports whether one of the host's own routes depends on the path of a request.
func (h *VirtualHost) NamesPaths() bool {
	return slices.ContainsFunc(h.Routes, func(r Route) bool { return r.NamesPaths() })
}
