// Package pathrules finds rules about paths that a request can bypass. It knows no spellings of a path, since each application accepts
// others. It looks for the order of rules that makes a spelling matter: a restriction, and then a wider allow.
package pathrules

import (
	"cmp"
	"fmt"
	"slices"

	"github.com/lictor/lictor/internal/mesh/gateway"
	"github.com/lictor/lictor/internal/mesh/intention"
	"github.com/lictor/lictor/internal/model/configentry"
	"github.com/lictor/lictor/internal/model/finding"
)

// Kinds are the kinds of entries that can have findings.
var Kinds = []configentry.Kind{configentry.KindMesh, configentry.KindServiceIntentions, configentry.KindAPIGateway}

// Check returns the findings about a stored entry: at most one for each intention, and for each service behind a gateway.
// defaultAllow is the servers' default for intentions, and entries has the routes of a gateway.
func Check(e *configentry.Entry, defaultAllow bool, entries *gateway.Entries) ([]finding.Finding, error) {
	c := &checker{entry: e}
	switch {
	case e.Mesh != nil:
		c.checkNormalization()
	case e.ServiceIntentions != nil:
		for n := range e.ServiceIntentions.Sources {
			c.checkIntention(intention.Of(e, &e.ServiceIntentions.Sources[n]), defaultAllow)
		}
	case e.APIGateway != nil:
		ports, err := entries.Ports(e)
		if err != nil {
			return nil, err
		}
		c.checkGateway(ports)
	}
	if c.work > maxWork {
		c.report(finding.PathRulesNotCompared, finding.Values{"entry": c.subject()})
	}
	return c.found, nil
}

type checker struct {
	entry *configentry.Entry
	found []finding.Finding
	work  int // see maxWork
}

func (c *checker) subject() string { return fmt.Sprintf("%s %s", c.entry.Kind, c.entry.Destination()) }

func (c *checker) report(code finding.Code, values finding.Values) {
	c.found = append(c.found, finding.New(code, finding.Subject{Name: c.subject()}, values))
}

func (c *checker) checkNormalization() {
	settings := c.entry.Mesh.Normalization()
	if settings.InsecureDisablePathNormalization {
		c.report(finding.NormalizationWeakened, finding.Values{"setting": "InsecureDisablePathNormalization", "path": "/public/../admin"})
	}
	if settings.PathWithEscapedSlashesAction == "KEEP_UNCHANGED" {
		c.report(finding.NormalizationWeakened, finding.Values{
			"setting": "PathWithEscapedSlashesAction = KEEP_UNCHANGED", "path": "/public/..%2fadmin",
		})
	}
}

// checkIntention needs no other intention: a request that no permission matches is left to the default, and never to a wildcard.
func (c *checker) checkIntention(i intention.Intention, defaultAllow bool) {
	var rules []rule
	for n, p := range i.Permissions {
		match := cmp.Or(p.HTTP, &configentry.HTTPPermission{})
		r := rule{
			paths: c.newPaths(match.PathExact, match.PathPrefix, match.PathRegex), methods: match.Methods,
			deny: p.Action == configentry.Deny, tokens: i.Tokens(&p), conditional: len(match.Header) > 0 || p.JWT != nil,
		}
		r.name = fmt.Sprintf("Permissions[%d] (%s)", n, r.paths)
		rules = append(rules, r)

		// What only a token would have allowed is not left to the default, unless the entry has its own requirement.
		decides := p.JWT == nil || !r.deny && i.JWT == nil
		if decides && r.paths.all && len(match.Methods)+len(match.Header) == 0 {
			defaultAllow = false
		}
	}
	if defaultAllow {
		rules = append(rules, rule{name: "the servers' default policy", paths: c.newPaths("", "", ""), isDefault: true})
	}

	// Permissions with unrelated tokens, such as one for each role, are separate grants.
	restricts := func(first, later *rule) bool {
		return first.deny || later.isDefault || c.implies(first.tokens, later.tokens) && !c.implies(later.tokens, first.tokens)
	}
	c.checkRules(fmt.Sprintf("%s => %s", i.Origin().Label(i.Source().String()), i.Destination()), rules, restricts)
}

func (c *checker) checkGateway(ports []gateway.Port) {
	reported := map[configentry.Service]bool{}
	for _, port := range ports {
		for _, chain := range port.FilterChains {
			for _, host := range chain.Hosts {
				c.checkRoutes(host.Routes, reported)
			}
		}
	}
}

// checkRoutes compares the routes of each service, since a request that another service gets does not reach the protected path.
func (c *checker) checkRoutes(routes []gateway.Route, reported map[configentry.Service]bool) {
	if !slices.ContainsFunc(routes, func(r gateway.Route) bool { return r.JWT != nil }) {
		return
	}
	var services []configentry.Service
	rules := map[configentry.Service][]rule{}
	for _, route := range routes {
		match := route.Match.HTTP
		r := rule{
			paths: c.newPaths(match.PathExact, match.PathPrefix, match.PathRegex), methods: match.Methods,
			conditional: len(match.Header)+len(match.QueryParam) > 0,
		}
		r.name = fmt.Sprintf("the route for %s", r.paths)
		if route.JWT != nil {
			r.tokens = append(r.tokens, *route.JWT)
			r.name += " with its JWT"
		}
		for _, s := range route.Services {
			if rules[s.Service] == nil {
				services = append(services, s.Service)
			}
			rules[s.Service] = append(rules[s.Service], r)
		}
	}

	restricts := func(first, later *rule) bool { return !c.implies(later.tokens, first.tokens) }
	for _, s := range services {
		if !reported[s] {
			reported[s] = c.checkRules(fmt.Sprintf("%s => %s", c.subject(), s), rules[s], restricts)
		}
	}
}
