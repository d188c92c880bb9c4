package security

import (
	"cmp"
	"strings"

	"github.com/lictor/lictor/internal/lib/command"
	"github.com/lictor/lictor/internal/lib/plural"
	"github.com/lictor/lictor/internal/model/access"
	"github.com/lictor/lictor/internal/model/people"
	"github.com/lictor/lictor/internal/model/review"
)

// shownEntries is the number of entries of an auth method that are printed without -all. All people are printed.
const shownEntries = 10

// showAccess prints who can obtain which access.
func (c Config) showAccess(report *review.Report) {
	out := c.Env.Out
	if len(report.Access) == 0 {
		command.Fprintf(out, "Who can obtain which access: not checked; see the line %s\n\n", review.SetupDrift)
		return
	}
	command.Fprintf(out, "Who can obtain which access. The most specific permission applies, and <…> is a value of the principal.\n")
	if len(report.RevokedPeople) > 0 {
		command.Fprintf(out, "No login succeeds under these revoked names: %s\n", strings.Join(report.RevokedPeople, ", "))
	}
	total, seen := map[string]int{}, map[string]int{}
	for _, e := range report.Access {
		total[e.Method]++
	}
	for _, e := range report.Access {
		seen[e.Method]++
		if seen[e.Method] == 1 && e.Method == "" {
			command.Fprintf(out, "\nWithout a new login\n")
		} else if seen[e.Method] == 1 {
			command.Fprintf(out, "\nBy a login with %s\n", e.Method)
		}
		if c.All || e.Method == people.Method || seen[e.Method] <= shownEntries {
			c.showEntry(e)
		} else if seen[e.Method] == total[e.Method] {
			command.Fprintf(out, "  %s, which -all prints\n", plural.More(total[e.Method]-shownEntries))
		}
	}
	command.Fprintf(out, "\n")
}

func (c Config) showEntry(e access.Entry) {
	out := c.Env.Out
	for _, who := range e.Who {
		command.Fprintf(out, "  %s\n", who)
	}
	head := "in " + e.Scope.String()
	if len(e.If) > 0 {
		head += " if " + conditions(e.If)
	}
	if e.Lifetime != "" {
		head += ", lifetime " + e.Lifetime
	}
	show := func(head string, links []string, permissions []access.Permission) {
		command.Fprintf(out, "    %s: %s\n", head, cmp.Or(strings.Join(links, ", "), "no role, policy or identity"))
		for _, text := range access.Describe(permissions) {
			command.Fprintf(out, "      %s\n", text)
		}
	}
	show(head, e.Links, e.Permissions)
	for _, c := range e.Cases {
		if c.Denied {
			command.Fprintf(out, "    denied if %s\n", conditions(c.If))
			continue
		}
		show("also if "+conditions(c.If), c.Links, c.Permissions)
	}
}

func conditions(all []access.Condition) string {
	texts := make([]string, len(all))
	for i, c := range all {
		texts[i] = c.String()
	}
	return strings.Join(texts, " and ")
}
