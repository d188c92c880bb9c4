package importecs

import (
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/lictor/lictor/internal/cli/clitest"
)

const settingsHeading = "## Settings that most teams want"

// Each setting that the report offers has to exist under that name in the tool's module, library or template.
func TestReport_OffersSettings(t *testing.T) {
	module := []string{"alarm_emails", "rollback", "load_balancer_port"}
	for tool, tc := range map[string]struct {
		sources, declaration string
		settings             []string
	}{
		terraform:        {sources: "terraform/*/*.tf", declaration: `variable "NAME"`, settings: module},
		terraformModules: {sources: "terraform/*/*.tf", declaration: `variable "NAME"`, settings: module},
		pipeline:         {sources: "terraform/*/*.tf", declaration: `variable "NAME"`, settings: module},
		cdk: {sources: "cdk/src/*.ts", declaration: "readonly NAME?:", settings: []string{
			"alarmEmails", "executionRoles", "grantExecutionRole", "rollback", "loadBalancerPort",
		}},
		cloudFormation: {sources: "cloudformation/*.yaml", declaration: " NAME:", settings: []string{
			"AlarmActions", "LoadBalancerPort",
		}},
	} {
		_, files := imported(t, "-from", shop, "-tool", tool)
		_, offered, _ := strings.Cut(files[reportFile], settingsHeading)
		clitest.Contains(t, tool, offered, "cloudwatch_metrics = true")
		if waits, want := strings.Contains(offered, "`wait_for_steady_state`"), tool == terraform || tool == terraformModules; waits != want {
			t.Errorf("the settings for %s have wait_for_steady_state: %t, want %t", tool, waits, want)
		}
		if words := len(strings.Fields(offered)); words > 170 {
			t.Errorf("the settings for %s have %d words, want at most 170:\n%s", tool, words, offered)
		}

		sources := deploySources(t, tc.sources)
		for _, name := range tc.settings {
			clitest.Contains(t, tool, offered, "`"+name)
			if want := strings.Replace(tc.declaration, "NAME", name, 1); !strings.Contains(sources, want) {
				t.Errorf("deploy/%s lacks %s", tc.sources, want)
			}
		}
	}
}

// deploySources returns the text of all files in deploy that match a pattern.
func deploySources(t *testing.T, pattern string) string {
	t.Helper()
	names, err := filepath.Glob(filepath.Join("../../../../deploy", pattern))
	if err != nil {
		t.Fatal(err)
	}
	var all strings.Builder
	for _, name := range names {
		text, err := os.ReadFile(name)
		if err != nil {
			t.Fatal(err)
		}
		all.Write(text)
	}
	return all.String()
}
