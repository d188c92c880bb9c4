package e2e

import (
	"fmt"
	"maps"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/rogpeppe/go-internal/testscript"

	"github.com/lictor/lictor/test/support/tier"
)

const manual = "../../docs"

// block is a code block on a page of the manual. Blocks in the language sh are for the reader's shell.
type block struct {
	language, text string
	needs          string // a requirement that tests do not have, written as ```sh needs="a browser"
}

var (
	fence = regexp.MustCompile("(?ms)^ *```([^\\s`]*)(?: needs=\"([^\"]+)\")?([^\n]*)\n(.*?)^ *```$")
	typed = regexp.MustCompile(`(?m)^page (\S+\.md)|\b(?:script|pageBlocks)\(t, "([^"]+\.md)"`)

	// commandLine is the start of a command, and unfenced a command in a kind of block that fence does not find.
	commandLine       = `(?:\$ )?(?:consul|consul-ecs|lictor|aws|terraform|go|make|npm|curl|docker|sudo) [a-z-]+\s`
	startsWithCommand = regexp.MustCompile(`^\s*` + commandLine)
	unfenced          = regexp.MustCompile("(?m)^ *(?:~~~|> *```).*|\n\n(?: {4}|\t) *" + commandLine)

	// typedWithNeeds finds the commands with a requirement that a test meets.
	typedWithNeeds = regexp.MustCompile(`(?m)^commands (\S+\.md) (?:'([^']+)'|(\S+))|\bcommandsThatNeed\(t, "([^"]+\.md)", "([^"]+)"`)
)

// notTyped has the reason for each command block that no test of this package types, by page and requirement.
var notTyped = map[string]string{
	"operate/leave.md: a mesh on ECS":    "TestLeave of test/shop types them",
	"access/review.md: a cluster in AWS": "the local AWS has no Session Manager; TestSecurity_EachLine runs it without lictor connect",

	"ecs/cdk.md: a clone and npm":                              ".ci/manual types it",
	"ecs/cdk.md: a clone, npm and pip":                         ".ci/manual types it",
	"ecs/cloudformation.md: AWS":                               "moto cannot deploy the template",
	"ecs/pipeline.md: AWS":                                     "TestGuide_RunningServices in test/firstday types them",
	"ecs/ecs.md: AWS":                                          "TestGuide in test/firstday types it",
	"ecs/terraform.md: AWS":                                    "TestGuide_RunningServices in test/firstday types it",
	"ecs/setup-by-hand.md: a registry":                         "the local AWS has no ECR; TestPublish_TagsNeverMove has a fake one",
	"ecs/setup-by-hand.md: nothing that anybody wants to keep": ".ci/manual types it",

	"access/laptop.md: a control plane":       "TestLaptop in test/shop runs it",
	"ecs/day-two.md: a control plane":         "TestDayTwo in test/migration types them",
	"ecs/outside-callers.md: a control plane": "TestOutsideCallers in test/migration types them",

	"test/promise/README.md: a clone with its history, and Go": "the job upgrade runs these tests",
	"test/upgrade/README.md: a clone with its history, and Go": "the first is a job of CI, and the second one of its tests",

	"CHANGELOG.md: AWS":                "these tests have no AWS CLI",
	"CHANGELOG.md: an import of 0.7.0": "these tests have only the programs of the working tree",
	"CHANGELOG.md: servers of 0.7.0":   "these tests have only the programs of the working tree",

	"README.md: a clone, Go and some minutes":                  "TestDev_Scripts runs lictor dev as a binary, and .ci/run the tests",
	"test/attacks.md: a clone and Go":                          ".ci/run and .ci/release run these tests",
	"test/faults/README.md: a clone, Go, and up to an hour":    ".ci/run and .ci/release run these jobs",
	"operate/upgrades.md: AWS":                                 "the local AWS cannot run Terraform's modules",
	"start/local.md: the AWS CLI and jq":                       "these tests have no AWS CLI; TestService_Scaled makes the same requests",
	"start/local.md: lictor dev -docker":                       "too slow for .ci/run; tests of the harness make such requests",
	"start/install.md: a machine of its own":                   ".ci/install installs the same files, without sudo and systemd",
	"start/install.md: a fork on GitHub":                       "they need GitHub; .ci/install checks the files",
	"start/install.md: AWS":                                    "the local AWS has no ECR; the tests of publish have a fake one",
	"start/install.md: a clone, Go and some minutes":           "it writes to the home directory; .ci/install runs go install from git",
	"evaluate/performance.md: a clone, Go and a quiet machine": "measurements on a shared machine prove nothing",
	"operate/monitoring.md: CloudWatch":                        "the local AWS sends no notifications",
	"start/aws.md: AWS":                                        "TestGuide in test/firstday types them",
	"start/aws-demo.md: AWS":                                   "TestDemo and release:acceptance-terraform type them",

	"operate/troubleshooting.md: a running task whose container has lictor": "the local AWS has no execute-command",

	"operate/runbooks.md: AWS":                    "Terraform runs only against moto, which starts no tasks; .ci/terraform destroys there",
	"operate/runbooks.md: Auto Scaling":           "the local AWS scales no service",
	"operate/runbooks.md: CloudWatch Logs":        "the local AWS stores no logs",
	"operate/runbooks.md: a login":                "TestAccess_AgainstModel types it",
	"operate/runbooks.md: managed servers":        "TestJourney types them, with stubs for aws and terraform",
	"operate/runbooks.md: a new management token": ".ci/manual types it",
}

func blocks(text string) []block {
	var all []block
	for _, m := range fence.FindAllStringSubmatch(text, -1) {
		all = append(all, block{language: m[1] + m[3], needs: m[2], text: m[4]})
	}
	return all
}

// script returns all commands of a page without such requirements, for a shell that stops background processes at the
// end. Values are pairs of an example on the page and a replacement.
func script(t testing.TB, page string, values ...string) string {
	t.Helper()
	text, err := scriptOf(page, values)
	if err != nil {
		t.Fatal(err)
	}
	return text
}

func scriptOf(page string, values []string) (string, error) {
	text, err := os.ReadFile(filepath.Join(manual, page))
	if err != nil {
		return "", err
	}
	var commands string
	for _, b := range blocks(string(text)) {
		if b.language == "sh" && b.needs == "" {
			commands += b.text
		}
	}
	for i := 0; i < len(values); i += 2 {
		if !strings.Contains(commands, values[i]) {
			return "", fmt.Errorf("the commands of %s have no %q", page, values[i])
		}
	}
	return "set -euo pipefail\ntrap 'kill $(jobs -p) 2>/dev/null || true; wait' EXIT\n" + strings.NewReplacer(values...).Replace(commands), nil
}

// cmdPage runs all commands of a page in docs/: page NAME.md [EXAMPLE VALUE]...
func cmdPage(ts *testscript.TestScript, neg bool, args []string) {
	refuseNegation(ts, neg)
	if len(args)%2 != 1 {
		ts.Fatalf("usage: page NAME.md [EXAMPLE VALUE]...")
	}
	file := ts.MkAbs(filepath.Base(args[0]) + ".sh")
	text, err := scriptOf(args[0], args[1:])
	ts.Check(err)
	ts.Check(os.WriteFile(file, []byte(text), 0o600))
	ts.Check(ts.Exec("bash", file))
}

// cmdCommands writes the commands of a page with a requirement to a file, for a script that meets the requirement:
// commands NAME.md REQUIREMENT FILE.
func cmdCommands(ts *testscript.TestScript, neg bool, args []string) {
	refuseNegation(ts, neg)
	if len(args) != 3 {
		ts.Fatalf("usage: commands NAME.md REQUIREMENT FILE")
	}
	text, err := commandsWithNeeds(args[0], args[1])
	ts.Check(err)
	ts.Check(os.WriteFile(ts.MkAbs(args[2]), []byte(text), 0o600))
}

// commandsThatNeed returns the commands of a page that have a requirement.
func commandsThatNeed(t testing.TB, page, needs string) string {
	t.Helper()
	text, err := commandsWithNeeds(page, needs)
	if err != nil {
		t.Fatal(err)
	}
	return text
}

func commandsWithNeeds(page, needs string) (commands string, err error) {
	text, err := os.ReadFile(filepath.Join(manual, page))
	if err != nil {
		return "", err
	}
	for _, b := range blocks(string(text)) {
		if b.needs == needs {
			commands += b.text
		}
	}
	if commands == "" {
		return "", fmt.Errorf("%s has no commands that need %q", page, needs)
	}
	return commands, nil
}

// Paths can have personal data, which every viewer would see. So a reader has to choose that setting.
func TestManual_GuidesLeavePathsOff(t *testing.T) {
	t.Parallel()
	guides, err := filepath.Glob(manual + "/start/*.md")
	if err != nil || len(guides) == 0 {
		t.Fatalf("found no guides: %v", err)
	}
	for _, guide := range guides {
		if strings.Contains(read(t, guide), "request_paths = true") {
			t.Errorf("%s turns on request_paths", guide)
		}
	}
}

// Each command on a page is run by a test, or is in notTyped with the reason.
func TestManual_TestedCommands(t *testing.T) {
	tier.In(t, "ci:e2e")
	t.Parallel()
	var tests, pages, run []string
	runWithNeeds, left := map[string]bool{}, maps.Clone(notTyped)
	for pattern, files := range map[string]*[]string{
		"testdata/*.txtar": &tests, "*_test.go": &tests, "../../*.md": &pages, "../../*/*.md": &pages, "../../*/*/*.md": &pages,
		manual + "/*/*/*.md": &pages, "testdata/dev/*.txtar": &tests,
	} {
		found, err := filepath.Glob(pattern)
		if err != nil || len(found) == 0 {
			t.Fatalf("%s: %v", pattern, err)
		}
		*files = append(*files, found...)
	}
	for _, test := range tests {
		for _, m := range typed.FindAllStringSubmatch(read(t, test), -1) {
			run = append(run, filepath.Join(manual, m[1]+m[2]))
		}
		for _, m := range typedWithNeeds.FindAllStringSubmatch(read(t, test), -1) {
			runWithNeeds[m[1]+m[4]+": "+m[2]+m[3]+m[5]] = true
		}
	}
	for _, page := range pages {
		short := strings.TrimPrefix(strings.TrimPrefix(page, "../../"), "docs/")
		if strings.HasPrefix(short, "decisions/") {
			continue
		}
		text := read(t, page)
		if found := unfenced.FindString(fence.ReplaceAllString(text, "block")); found != "" {
			t.Errorf("%s: %q: put blocks between lines of three backticks", page, found)
		}
		for _, b := range blocks(text) {
			first, _, _ := strings.Cut(strings.TrimSpace(b.text), "\n")
			switch {
			case b.language == "sh":
				name := short + ": " + b.needs
				switch {
				case b.needs == "" && !slices.Contains(run, page):
					t.Errorf("%s: no test types %q: add it to a script (page %s), or write what it needs (```sh needs=\"…\")", page, first, short)
				case b.needs != "" && !runWithNeeds[name] && notTyped[name] == "":
					t.Errorf("%s: no test types %q: add it to a script (commands %s '%s' FILE), or the reason to notTyped", page, first, short, b.needs)
				case !runWithNeeds[name]:
					delete(left, name)
				}
			case slices.Contains([]string{"", "sh", "shell", "bash", "zsh", "console"}, strings.Split(b.language, " ")[0]),
				startsWithCommand.MatchString(b.text) && !strings.HasPrefix(short, "reference/commands/"): // those are the programs' help
				t.Errorf("%s: %q: commands are in the language sh, everything else in its own, or text", page, first)
			}
		}
	}
	for name := range left {
		t.Errorf("notTyped has %q, which a test types or no page has", name)
	}
}
