package main

import (
	"os/exec"
	"slices"
	"strings"
	"testing"

	"github.com/lictor/lictor/test/support/tier"
)

// No script would run a test whose job is mistyped, or whose part the table lacks. Pages name them too.
func TestJobs_Exist(t *testing.T) {
	tier.In(t, "ci:long")
	jobs := strings.Fields(outputAtRoot(t, "git", "grep", "-ohE", `\bci:[a-z0-9-]+`, "--", ".ci/jobs", ".ci/cdk"))
	jobs = append(jobs, "ci:unit")
	for line := range strings.Lines(outputAtRoot(t, ".ci/parts", "-list")) {
		jobs = append(jobs, "release:"+strings.Fields(line)[0])
	}

	mentions := outputAtRoot(t, "git", "grep", "-oE", `\b(ci|release):[a-z][a-z0-9-]*`, "--", "*_test.go", "*.md", ":!test/support/testrun")
	for line := range strings.Lines(mentions) {
		if file, job, _ := strings.Cut(strings.TrimSpace(line), ":"); !slices.Contains(jobs, job) {
			t.Errorf("%s names %s, which neither .ci/jobs nor .ci/release-parts has", file, job)
		}
	}
}

// An input that does not exist would never make its part due.
func TestParts_InputsExist(t *testing.T) {
	tier.In(t, "ci:long")
	for line := range strings.Lines(outputAtRoot(t, ".ci/parts", "-list")) {
		fields := strings.Fields(line)
		for _, input := range fields[3:] {
			if outputAtRoot(t, "git", "ls-files", input) == "" {
				t.Errorf("the input %s of the part %s does not exist", input, fields[0])
			}
		}
	}
}

func outputAtRoot(t *testing.T, name string, args ...string) string {
	t.Helper()
	cmd := exec.CommandContext(t.Context(), name, args...)
	cmd.Dir = "../../.."
	out, err := cmd.Output()
	if err != nil {
		t.Fatalf("%s: %v", cmd, err)
	}
	return string(out)
}
