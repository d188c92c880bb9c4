// Package pathrules finds the order of rules in which the spelling of a path matters: a restriction, and then a wider allow. It
// returns the rules with which proxies reject other spellings there, and findings about what only the author of the rules can correct.
package pathrules

import (
	"cmp"
	"fmt"

	"github.com/lictor/lictor/internal/mesh/intention"
	"github.com/lictor/lictor/internal/model/configentry"
	"github.com/lictor/lictor/internal/model/finding"
)

// Kinds are the kinds of entries that can have findings.
var Kinds = []configentry.Kind{configentry.KindMesh, configentry.KindServiceIntentions}

// Check returns the findings about a stored entry: at most one for each intention. defaultAllow is the servers' default for intentions.
func Check(e *configentry.Entry, defaultAllow bool) []finding.Finding {
	c := &checker{entry: e}
	switch {
	case e.Mesh != nil:
		c.checkNormalization()
	case e.ServiceIntentions != nil:
		for n := range e.ServiceIntentions.Sources {
			c.checkIntention(intention.Of(e, &e.ServiceIntentions.Sources[n]), defaultAllow)
		}
	}
	if c.work > maxWork {
		c.report(finding.PathRulesNotCompared, finding.Values{"entry": c.subject()})
	}
	return c.found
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
	rules := c.permissionRules(&intention.Enforced([]intention.Intention{i}, defaultAllow)[0])
	for n := range rules {
		rules[n].name = "the servers' default policy" // Enforced appends what it allows with the JWT of the entry
		if n < len(i.Permissions) {
			rules[n].name = fmt.Sprintf("Permissions[%d] (%s)", n, rules[n].paths)
		}
	}
	c.checkRules(fmt.Sprintf("%s => %s", i.Origin().Label(i.Source().String()), i.Destination()), rules)
}

// permissionRules returns a rule without a name for each permission of a result of intention.Enforced.
func (c *checker) permissionRules(i *intention.Intention) (rules []rule) {
	for _, p := range i.Permissions {
		match := cmp.Or(p.HTTP, &configentry.HTTPPermission{})
		deny := p.Action == configentry.Deny
		ownJWT := p.JWT != nil && (deny || p.JWT != i.JWT)
		rules = append(rules, rule{
			paths: c.newPaths(match.PathExact, match.PathPrefix, match.PathRegex), methods: match.Methods,
			deny: deny, tokens: i.Tokens(&p), conditional: len(match.Header) > 0 || ownJWT,
		})
	}
	return rules
}
