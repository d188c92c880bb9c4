//go:build linux && (ci || release)

package promise

import (
	"bytes"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"strings"
	"sync"
	"testing"

	"github.com/lictor/lictor/test/support/harness"
	"github.com/lictor/lictor/test/support/programs"
	"github.com/lictor/lictor/test/support/tier"
)

// subjects has what is compared. A name is the first element of the paths in differences.txt.
var subjects = map[string]func(*testing.T) (released, current any){
	"agent":               withBoth(agentSettings),
	"task":                withBoth(taskSettings),
	"constants":           defaultConstants,
	"flags":               withBoth(flagDefaults),
	"server":              withBoth(serverDefaults),
	"task-definition":     withBoth(taskDefinitions),
	"import-ecs":          withBoth(importedFiles),
	"setup":               withBoth(setupResources),
	"terraform-variables": withBoth(terraformVariables),
	"terraform":           terraformResources,
	"cloudformation":      withBoth(cloudFormationTemplates),
	"mesh":                healthyMeshes,
}

func TestMain(m *testing.M) { harness.Suite{Commits: []string{string(release)}}.Main(m) }

func TestPromise(t *testing.T) {
	tier.In(t, "ci:upgrade")
	must(t, programs.DependOnSource("deploy/terraform", "deploy/cloudformation", "test/promise/settings"))

	for name, observe := range subjects {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			checkSubject(t, name, observe)
		})
	}
}

// cdkSubject has a test of its own, since .ci/cdk has to synthesize the templates first.
const cdkSubject = "cdk"

func TestPromise_CDK(t *testing.T) {
	tier.In(t, "ci:cdk")
	checkSubject(t, cdkSubject, cdkTemplates)
}

func checkSubject(t *testing.T, name string, observe func(*testing.T) (released, current any)) {
	released, current := observe(t)
	released = normalize(released)
	current = normalize(current)
	count := countValues(released)
	if count == 0 {
		t.Fatal("the release has no values to compare")
	}
	t.Logf("compared %d values", count)

	differences := diff(name, released, current)
	for _, d := range differences {
		t.Log("REPORT:", d)
	}
	for _, problem := range review(name, differences, readEntries(t)) {
		t.Error(problem)
	}
}

// build is a released commit, or workingTree.
type build string

const (
	workingTree build = ""
	release     build = programs.LastRelease
)

func withBoth(observe func(*testing.T, build) object) func(*testing.T) (released, current any) {
	return func(t *testing.T) (released, current any) { return observe(t, release), observe(t, workingTree) }
}

func (b build) program(t *testing.T, name string) string {
	t.Helper()
	path, err := programs.Of(name, string(b))
	must(t, err)
	return path
}

var releaseSource = sync.OnceValues(func() (string, error) {
	dir, err := os.MkdirTemp(programs.Dir(), "source-")
	if err != nil {
		return "", err
	}
	return dir, programs.Extract(dir, string(release))
})

// source returns the path of a file of the repository.
func (b build) source(t *testing.T, name string) string {
	t.Helper()
	if b == workingTree {
		return filepath.Join("..", "..", name)
	}
	dir, err := releaseSource()
	must(t, err)
	return filepath.Join(dir, name)
}

var versionLine = regexp.MustCompile(`\bLictor = "(.+)"`)

// version returns the number of the build, such as 0.7.0.
func (b build) version(t *testing.T) string {
	t.Helper()
	return versionLine.FindStringSubmatch(readFile(t, b.source(t, "internal/lib/version/version.go")))[1]
}

// command returns a command of the build that sees no settings or credentials of this machine. The words of line precede args.
func (b build) command(t *testing.T, line string, args ...string) *exec.Cmd {
	t.Helper()
	words := append(strings.Fields(line), args...)
	cmd := exec.Command(b.program(t, words[0]), words[1:]...)
	cmd.Env = []string{"HOME=" + t.TempDir(), "AWS_EC2_METADATA_DISABLED=true"}
	return cmd
}

// output runs a command that has to succeed, and returns its standard output.
func output(t *testing.T, cmd *exec.Cmd) string {
	t.Helper()
	var stderr bytes.Buffer
	cmd.Stderr = &stderr
	stdout, err := cmd.Output()
	if err != nil {
		t.Fatalf("%s: %v\n%s%s", cmd, err, stdout, &stderr)
	}
	return string(stdout)
}

func readFile(t *testing.T, name string) string {
	t.Helper()
	text, err := os.ReadFile(name)
	must(t, err)
	return string(text)
}

// glob returns the files that match a pattern, and fails without any.
func glob(t *testing.T, pattern string) []string {
	t.Helper()
	files, err := filepath.Glob(pattern)
	if len(files) == 0 {
		t.Fatalf("no file matches %s: %v", pattern, err)
	}
	return files
}

var must = harness.Must
