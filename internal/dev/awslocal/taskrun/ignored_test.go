package taskrun

import (
	"os"
	"slices"
	"strings"
	"testing"

	"github.com/lictor/lictor/internal/lib/taskdef"
)

// A parameter that ECS gains has to be applied, or listed in internal/dev/README.md.
func TestManual_ListsIgnoredParameters(t *testing.T) {
	applied := strings.Fields(`family taskRoleArn executionRoleArn containerDefinitions volumes tags name host essential restartPolicy
		entryPoint command workingDirectory environment secrets mountPoints portMappings dependsOn startTimeout stopTimeout healthCheck
		linuxParameters`)
	page, err := os.ReadFile("../../README.md")
	if err != nil {
		t.Fatal(err)
	}
	_, table, _ := strings.Cut(string(page), "| when | ignored |")
	table, _, _ = strings.Cut(table, "\n\n")

	task := taskdef.Request
	container := task.Members["containerDefinitions"].Element
	volume := task.Members["volumes"].Element
	for _, name := range slices.Concat(task.Names, container.Names, container.Members["linuxParameters"].Names, volume.Names) {
		if listed := strings.Contains(table, "`"+name+"`"); listed == slices.Contains(applied, name) {
			t.Errorf("internal/dev/README.md lists %s as ignored: %t, want %t", name, listed, !listed)
		}
	}
}
