package main

import (
	"flag"
	"maps"
	"slices"
	"strings"
	"testing"

	"github.com/lictor/lictor/internal/cli/apiconn"
	"github.com/lictor/lictor/internal/lib/command"
	"github.com/lictor/lictor/test/support/refdoc"
)

// splitGroups have too much text for one page: each of their commands gets its own.
var splitGroups = []string{"lictor import", "consul acl", "consul connect"}

// hiddenFlags have no description on purpose: they are accepted only for compatibility with Consul or an earlier release.
// Those of consul agent are not listed: TestReference_Settings checks its settings.
var hiddenFlags = map[string][]string{
	"lictor import ecs": {
		"app", "envoy-image", "follow-secrets", "kind", "load-balancer-port", "named-port", "port", "script", "service", "services-file",
		"task-role", "token-secret", "transparent",
	},
	"lictor connect":                       {"service", "service-port"},
	"consul join":                          {"wan"},
	"consul operator autopilot set-config": {"disable-upgrade-migration", "redundancy-zone-tag", "upgrade-version-tag"},
	"consul troubleshoot proxy":            {"namespace", "partition"},
	"consul services exported-services":    {"namespace"},
	"consul snapshot agent":                {"aws-iam-endpoint"},
	"consul troubleshoot upstreams": {
		"ca-file", "ca-path", "client-cert", "client-key", "datacenter", "http-addr", "namespace", "partition", "stale", "tls-server-name",
		"token", "token-file",
	},
}

// commandReference builds the pages of docs/reference/commands.
type commandReference struct {
	t      *testing.T
	shared *flag.FlagSet
	index  refdoc.Page
	pages  map[string]string
}

func TestReference_Commands(t *testing.T) {
	r := &commandReference{t: t, shared: flag.NewFlagSet("", flag.ContinueOnError), pages: map[string]string{}}
	new(apiconn.Conn).Scoped(r.shared)
	r.index.Block("# Commands")
	r.index.Block("Flags come before arguments, with one or two dashes. `-h` prints the help of any command. " +
		"The `lictor` binary contains the other two programs as `lictor consul` and `lictor consul-ecs`.")

	lictor := root()
	programs := []*command.Command{lictor}
	lictor.Sub = slices.DeleteFunc(lictor.Sub, func(c *command.Command) bool {
		isProgram := c.Name == "consul" || c.Name == "consul-ecs"
		if isProgram {
			programs = append(programs, c)
		}
		return isProgram
	})
	for _, program := range programs {
		r.index.Block("## %s", program.Name)
		r.summary(&r.index, program.Name, program)
		r.addPages(program.Name, program)
	}
	r.index.Block("## Shared flags")
	r.index.Block("Commands that call the API list which of these they accept. A flag overrides its environment variable.")
	r.shared.VisitAll(func(f *flag.Flag) { addFlag(&r.index, f) })
	r.pages["README.md"] = r.index.String()
	refdoc.Check(t, "commands", "the help of the commands", r.pages)
}

// addPages adds a page for each command of a group, and lists it in the index.
func (r *commandReference) addPages(path string, group *command.Command) {
	section := ""
	for _, c := range group.Sub {
		if c.Section != section {
			section = c.Section
			r.index.Block("### %s", section)
		}
		path := path + " " + c.Name
		if slices.Contains(splitGroups, path) {
			r.index.Item("`%s`: %s", path, refdoc.Text(strings.Join(strings.Fields(c.Short+". "+c.Long), " ")))
			r.addPages(path, c)
			continue
		}
		var page refdoc.Page
		r.section(&page, "#", path, c)
		name := strings.ReplaceAll(path, " ", "-") + ".md"
		r.pages[name] = page.String()
		r.index.Item("[`%s`](%s): %s.", path, name, refdoc.Text(c.Short))
	}
}

// section describes a command and its subcommands.
func (r *commandReference) section(p *refdoc.Page, level, path string, c *command.Command) {
	p.Block("%s %s", level, path)
	r.summary(p, path, c)
	if c.Run != nil {
		r.usage(p, path, c)
	}
	for _, name := range slices.Sorted(maps.Keys(c.Absent)) {
		p.Item("`%s %s` does not exist: %s.", path, name, refdoc.Text(c.Absent[name]))
	}
	for _, sub := range c.Sub {
		r.section(p, "##", path+" "+sub.Name, sub)
	}
}

// summary adds the description of a command.
func (r *commandReference) summary(p *refdoc.Page, path string, c *command.Command) {
	if c.Short == "" {
		r.t.Errorf("%s has no description", path)
	}
	p.Block("%s.", refdoc.Text(c.Short))
	addParagraphs(p, c.Long)
}

// addParagraphs adds a text of the help. Indented paragraphs are preformatted.
func addParagraphs(p *refdoc.Page, text string) {
	for paragraph := range strings.SplitSeq(strings.Trim(text, "\n"), "\n\n") {
		switch {
		case strings.HasPrefix(paragraph, " ") || strings.Contains(paragraph, "\n "):
			p.Block("```text\n%s\n```", paragraph)
		case paragraph != "":
			p.Block("%s", refdoc.Text(paragraph))
		}
	}
}

// usage adds the synopsis, the examples, the flags and the details of a command.
func (r *commandReference) usage(p *refdoc.Page, path string, c *command.Command) {
	fs := flag.NewFlagSet(path, flag.ContinueOnError)
	if c.Flags != nil {
		c.Flags(fs)
	}
	synopsis := path
	fs.VisitAll(func(*flag.Flag) { synopsis = path + " [options]" })
	p.Block("```text\n%s\n```", strings.TrimSpace(synopsis+" "+c.Args))
	if examples := command.Examples()[path]; examples != "" {
		p.Block("Examples:\n\n```text\n%s\n```", examples)
	}

	var own []*flag.Flag
	var shared, hidden []string
	fs.VisitAll(func(f *flag.Flag) {
		switch common := r.shared.Lookup(f.Name); {
		case f.Usage == "":
			if hidden = append(hidden, "-"+f.Name); path != "consul agent" && !slices.Contains(hiddenFlags[path], f.Name) {
				r.t.Errorf("%s -%s has no description", path, f.Name)
			}
		case common != nil && common.Usage == f.Usage:
			shared = append(shared, "-"+f.Name)
		default:
			own = append(own, f)
		}
	})
	groups := c.GroupFlags(own)
	for _, group := range groups {
		if len(groups) > 1 {
			p.Block("%s:", group.Title)
		}
		for _, f := range group.Flags {
			addFlag(p, f)
		}
	}
	if len(shared) > 0 {
		p.Block("[Shared flags](README.md#shared-flags): %s.", refdoc.Code(shared...))
	}
	if len(hidden) > 0 && !strings.HasPrefix(path, "lictor ") {
		p.Block("Flags of Consul that are [not supported](../differences.md): %s.", refdoc.Code(hidden...))
	}
	addParagraphs(p, c.Details)
}

func addFlag(p *refdoc.Page, f *flag.Flag) {
	value, usage := flag.UnquoteUsage(f)
	if !slices.Contains([]string{"", "0", "0s", "false"}, f.DefValue) {
		usage += " (default `" + f.DefValue + "`)"
	}
	p.Item("`%s`: %s", strings.TrimSpace("-"+f.Name+" "+value), refdoc.Text(usage))
}
