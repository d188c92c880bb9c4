package main

import (
	"os/exec"
	"strings"
	"testing"

	"github.com/lictor/lictor/test/support/tier"
)

// Nothing would run a part that .ci/release-parts lacks, and nothing would make it due for an input that does not exist.
func TestParts_Listed(t *testing.T) {
	tier.In(t, "ci:long")
	listed := map[string]bool{}
	for line := range strings.Lines(outputAtRoot(t, ".ci/parts", "-list")) {
		fields := strings.Fields(line)
		listed[fields[0]] = true
		for _, input := range fields[3:] {
			if outputAtRoot(t, "git", "ls-files", input) == "" {
				t.Errorf("the input %s of the part %s does not exist", input, fields[0])
			}
		}
	}

	mentions := outputAtRoot(t, "git", "grep", "-oE", `release:[a-z][a-z0-9-]*`, "--", "*_test.go", "*.md", ":!test/support/testrun")
	for line := range strings.Lines(mentions) {
		if file, part, _ := strings.Cut(strings.TrimSpace(line), ":release:"); !listed[part] {
			t.Errorf("%s names the part %s, which .ci/release-parts lacks", file, part)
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
