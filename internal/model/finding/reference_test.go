package finding

import (
	"maps"
	"os"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/lictor/lictor/test/support/refdoc"
)

// section is a subject in the reference. A code is in the first one that matches.
type section struct {
	title  string
	groups []string
	local  string // a pattern for the beginnings of the doctor's own codes, which are all in one group
}

var sections = []section{
	{title: "Calls", groups: []string{"calls"}, local: "upstream-|host-name-|more-failing-calls"},
	{title: "Advice", groups: []string{"advice"}},
	{
		title: "Tasks and their proxies", groups: []string{"checks", "proxies", "tasks"},
		local: "proxy-|task-(check|not-in|revoked)|own-node|agent-",
	},
	{title: "Deployments and controllers", groups: []string{"deployments", "controllers"}, local: "controller-|tasks-"},
	{title: "Tasks that have stopped", local: "stopped-|start-|image-|container-|log-group-|execution-role-|subnet-"},
	{title: "Networks", local: "ingress-|egress-|services-bypass|server-port|.*-uses-closed-port|task-address"},
	{
		title: "Roles, logins and tokens", groups: []string{"logins", "issuers", "task-roles", "tokens"},
		local: "role-|task-role-|auth-method-|binding-|issuer-|account-issuer|web-identity|outbound-federation|.*login|.*tokens?-",
	},
	{title: "Certificates and secrets", groups: []string{"certificates"}, local: "certificate-|secret-|parameter-|gossip-|file-"},
	{title: "Task definitions", local: "sidecar-|application-|drain-|health-sync|own-|task-|service-"},
	{title: "Servers", groups: []string{"servers", "recoveries", "versions", "security"}, local: "leader-|data-|members-|only-one-server"},
	{title: "Config entries and gateways", groups: []string{"settings", "gateways"}},
	{title: "Peerings and imports", groups: []string{"peerings", "imports"}},
	{title: "Checks that were skipped", local: "skipped-"},
	{title: "The doctor's own access", groups: []string{"doctor"}},
	{title: "Explain", groups: []string{"explain"}},
	{title: "Security review", groups: []string{"security review"}},
}

func (s section) has(d *Definition) bool {
	if d.Group == "doctor" && s.local != "" {
		return regexp.MustCompile("^(" + s.local + ")").MatchString(string(d.Code))
	}
	return slices.Contains(s.groups, d.Group)
}

func TestReference_Findings(t *testing.T) {
	rows := make([][]*Definition, len(sections))
	for _, d := range Definitions() {
		i := slices.IndexFunc(sections, func(s section) bool { return s.has(d) })
		if i < 0 {
			t.Fatalf("no section has the group %q of %s", d.Group, d.Code)
		}
		rows[i] = append(rows[i], d)
	}
	commonest, explained := readCommonest(t)

	var page refdoc.Page
	page.Block("# Findings")
	page.Block("The overview, `lictor doctor` and `lictor explain` report problems with these codes. In JSON a code is the field " +
		"`Code`. Match it in scripts, since texts can change. An error is reported as a warning if it affects " +
		"[few calls](../operate/monitoring.md#what-counts). Words in upper case stand for the values of a finding, and its thresholds are " +
		"in italics. [Troubleshooting](../operate/troubleshooting.md) describes the tools.")
	links := []string{"[The commonest](#the-commonest)"}
	for _, s := range sections {
		links = append(links, "["+s.title+"]("+refdoc.Anchor(strings.ReplaceAll(s.title, ",", ""))+")")
	}
	page.Block("%s", strings.Join(links, " · "))
	page.Block("## The commonest")
	page.Block("These are the codes of ordinary outages and first days. They were chosen by judgment, not from a count of users' findings.")
	page.Block("%s", commonest)
	for i, s := range sections {
		page.Block("## %s", s.title)
		addTable(&page, rows[i], explained)
	}
	addCauses(&page)
	refdoc.Check(t, "", "`internal/model/finding`", map[string]string{"findings.md": page.String()})
}

// readCommonest returns the explanations, and the codes that have one.
func readCommonest(t *testing.T) (text string, codes []Code) {
	file, err := os.ReadFile("testdata/commonest.md")
	if err != nil {
		t.Fatal(err)
	}
	for line := range strings.Lines(string(file)) {
		if heading, ok := strings.CutPrefix(line, "### "); ok {
			code := Code(strings.TrimSpace(heading))
			if code.Definition().Group == "" {
				t.Errorf("%s is explained, but is no code", code)
			}
			codes = append(codes, code)
		}
	}
	return strings.TrimSpace(string(file)), codes
}

// addTable lists each permission once, with its codes unless it is that of most.
func addTable(page *refdoc.Page, rows []*Definition, explained []Code) {
	slices.SortFunc(rows, func(a, b *Definition) int { return strings.Compare(string(a.Code), string(b.Code)) })
	codes := map[Permission][]string{}
	var permissions []Permission
	page.Table("code", "severity", "meaning", "remedy")
	for _, d := range rows {
		name := `<a id="` + string(d.Code) + `"></a>` + refdoc.Code(string(d.Code))
		if slices.Contains(explained, d.Code) { // its heading is the anchor
			name = "[" + refdoc.Code(string(d.Code)) + "](#" + string(d.Code) + ")"
		}
		page.Row(name, severityOf(d), meaningOf(d), remedyOf(d))

		if codes[d.Permission] == nil {
			permissions = append(permissions, d.Permission)
		}
		codes[d.Permission] = append(codes[d.Permission], string(d.Code))
	}

	slices.SortStableFunc(permissions, func(a, b Permission) int { return len(codes[b]) - len(codes[a]) })
	text := "Permission: " + string(permissions[0]) + "."
	for _, p := range permissions[1:] {
		text += " For " + refdoc.Code(codes[p]...) + ": " + string(p) + "."
	}
	page.Block("%s", text)
}

// addCauses lists the values of Finding.Cause.
func addCauses(page *refdoc.Page) {
	codes := map[string][]string{}
	for _, d := range Definitions() {
		if d.Cause != "" {
			codes[d.Cause] = append(codes[d.Cause], string(d.Code))
		}
	}

	page.Block("## Causes")
	page.Block("In JSON, the field `Cause` groups related codes. [openapi.json](openapi.json) describes the other fields.")
	page.Table("cause", "codes")
	for _, cause := range slices.Sorted(maps.Keys(codes)) {
		page.Row(refdoc.Code(cause), refdoc.Code(codes[cause]...))
	}
}

func severityOf(d *Definition) string {
	if d.Delay > 0 {
		return string(d.Severity) + " after " + d.Delay.String()
	}
	return string(d.Severity)
}

func meaningOf(d *Definition) string {
	if d.Threshold == "" {
		return markdown(d.Meaning())
	}
	return markdown(d.Meaning()) + ". *" + refdoc.Text(d.Threshold) + ".*"
}

func remedyOf(d *Definition) string {
	if d.Remedy == "" || d.Command == "" {
		return markdown(d.Remedy) + refdoc.Code(generic(d.Command))
	}
	return strings.TrimSuffix(markdown(d.Remedy), ".") + ". Command: " + refdoc.Code(generic(d.Command))
}

// markdown returns a text with its placeholders in upper case.
func markdown(template string) string {
	return refdoc.Text(generic(template))
}

func generic(template string) string {
	return placeholder.ReplaceAllStringFunc(template, func(match string) string { return strings.ToUpper(strings.Trim(match, "{}")) })
}
