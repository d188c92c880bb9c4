//go:build linux

package mover

import (
	"fmt"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/lictor/lictor/internal/lib/shellquote"
	"github.com/lictor/lictor/test/support/controlplane"
	"github.com/lictor/lictor/test/support/harness"
)

const (
	namesFile  = "names/proxy-defaults.hcl"
	applyMesh  = "lictor apply -yes mesh"
	applyNames = "lictor apply -yes names"
)

// Move is the directory of one import, and what the operator has done with it.
type Move struct {
	Dir      string
	Parallel int // deployments whose tasks start at a time

	Changed     map[string]Settings // the last ones that Reconnect has given to each service
	Deployments int
	Commands    int // of lictor and consul, apart from the doctor and the deployments
	RuleChanges int // of security groups
	Lines       int // that those commands have printed, and one run of the doctor for each step

	system *harness.System
}

// New returns a move with an empty directory.
func New(t testing.TB, s *harness.System) *Move {
	t.Helper()
	harness.Need(t, "socat")
	return &Move{Dir: t.TempDir(), Parallel: 6, Changed: map[string]Settings{}, system: s}
}

// Run runs a command of the operator in Dir, and returns its output. It ends the test if the command fails.
func (m *Move) Run(t testing.TB, command string) string {
	t.Helper()
	return m.runAs(t, "operator", command)
}

func (m *Move) runAs(t testing.TB, role, command string) string {
	t.Helper()
	result := m.system.Laptop(role).Run(shellquote.Command("cd", m.Dir) + "; " + command + " 2>&1")
	if result.Exit != 0 {
		t.Fatalf("%s: %s", command, result)
	}
	m.Commands++
	m.Lines += strings.Count(result.Stdout, "\n")
	t.Logf("%s\n%.2000s", command, result.Stdout)
	return result.Stdout
}

// Read returns a file of Dir.
func (m *Move) Read(t testing.TB, file string) string {
	t.Helper()
	text, err := os.ReadFile(filepath.Join(m.Dir, file))
	harness.Must(t, err)
	return string(text)
}

// Edit replaces all matches of a regular expression in a file of Dir.
func (m *Move) Edit(t testing.TB, file, pattern, replacement string) {
	t.Helper()
	text := regexp.MustCompile(pattern).ReplaceAllString(m.Read(t, file), replacement)
	harness.Must(t, os.WriteFile(filepath.Join(m.Dir, file), []byte(text), 0o600))
}

// Import runs lictor import ecs for the system's cluster, and returns its output.
func (m *Move) Import(t testing.TB, flags ...string) string {
	t.Helper()
	words := []string{"lictor", "import", "ecs", "-cluster", controlplane.Cluster, "-o", "."}
	if group := m.system.MeshGroup; group != "" {
		words = append(words, "-security-group", group)
	}
	return m.Run(t, shellquote.Command(slices.Concat(words, m.system.ServerFlags(), flags)...))
}

// Prepare is step 1: it saves the cluster's entries in before/, and calls Admit.
func (m *Move) Prepare(t testing.TB) {
	t.Helper()
	m.Run(t, "mkdir before && lictor export before")
	m.Admit(t)
}

// Admit admits the roles, and applies mesh/. That is step 1 for services that were added to the import.
func (m *Move) Admit(t testing.TB) {
	t.Helper()
	m.runAs(t, "admin", "lictor setup -yes roles.hcl")
	m.Run(t, applyMesh)
}

// Switch is step 3: it applies the name table, with # before the names of some services. It returns the plan.
func (m *Move) Switch(t testing.TB, without ...string) string {
	t.Helper()
	m.Edit(t, namesFile, `# \{ Name`, "{ Name")
	for _, name := range without {
		m.Edit(t, namesFile, fmt.Sprintf(`\{ Name.*Service = %q`, name), "# $0")
	}
	return m.Run(t, applyNames)
}

// AllowObserved is step 5: it writes and applies the intentions for all observed calls.
func (m *Move) AllowObserved(t testing.TB) {
	t.Helper()
	m.Run(t, "consul intention suggest -o mesh/service-intentions")
	m.Run(t, applyMesh)
}

// Enforce is step 6. It returns the plan.
func (m *Move) Enforce(t testing.TB, services ...string) string {
	t.Helper()
	for _, name := range services {
		m.Edit(t, "mesh/service-intentions/"+name+".hcl", `"audit"`, `"enforce"`)
	}
	return m.Run(t, applyMesh)
}
