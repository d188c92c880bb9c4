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
	c.showCallers(report.Callers)
}

func (c Config) showEntry(e access.Entry) {
	out := c.Env.Out
	for _, who := range e.Who {
		command.Fprintf(out, "  %s\n", who)
	}
	head := "in " + e.Scope.String()
	if len(e.If) > 0 {
		head += " if " + access.DescribeConditions(e.If)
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
			command.Fprintf(out, "    denied if %s\n", access.DescribeConditions(c.If))
			continue
		}
		show("also if "+access.DescribeConditions(c.If), c.Links, c.Permissions)
	}
}

// showCallers prints who may call which services through the servers' relay.
func (c Config) showCallers(callers []review.Caller) {
	if len(callers) == 0 {
		return
	}
	out := c.Env.Out
	command.Fprintf(out, "Who may call services through the servers. A destination * stands for those without intentions of their own.\n")
	for _, caller := range callers {
		command.Fprintf(out, "\nAs %s\n", caller.Name)
		for _, who := range caller.Who {
			command.Fprintf(out, "  %s\n", who)
		}
		if caller.Service {
			command.Fprintf(out, "    this is also the name of a service: they may call whatever it may, and look like it to those that they call\n")
		}
		if len(caller.Calls) > 0 {
			command.Fprintf(out, "    may call %s\n", strings.Join(caller.Calls, ", "))
		}
		if len(caller.ByRequest) > 0 {
			command.Fprintf(out, "    may send the requests that Permissions allow to %s\n", strings.Join(caller.ByRequest, ", "))
		}
		if len(caller.Calls)+len(caller.ByRequest) == 0 {
			command.Fprintf(out, "    no intention allows a call\n")
		}
	}
	command.Fprintf(out, "\n")
}
