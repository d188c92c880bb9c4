package acceptance

import (
	"crypto/sha256"
	_ "embed"
	"flag"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"strings"
	"testing"
)

var update = flag.Bool("update", false, "rewrite sources.sum")

// sourceSums lists the files of deploy that a run applies, in the format of sha256sum.
//
// Teams apply the example in their clone, and add a backend, imports, resources and names of production to it. They may commit those, so
// git cannot tell their files from ours.
//
//go:embed sources.sum
var sourceSums string

func sumLine(name string, content []byte) string {
	return fmt.Sprintf("%x  %s\n", sha256.Sum256(content), name)
}

// readSource returns a file of deploy, unless the user has changed it.
func readSource(name string) ([]byte, error) {
	const remedy = "Run the test in a new clone, at a commit without your changes"
	content, err := os.ReadFile(filepath.Join(sourceDir, "..", name))
	if err != nil {
		return nil, fmt.Errorf("%w. %s", err, remedy)
	}
	if !strings.Contains(sourceSums, sumLine(name, content)) {
		return nil, fmt.Errorf("deploy/%s was edited, so it may refer to your state or your resources. %s", name, remedy)
	}
	return content, nil
}

// copySources copies the files of sourceSums into a directory.
func copySources(dir string) error {
	for line := range strings.Lines(sourceSums) {
		_, name, _ := strings.Cut(strings.TrimSpace(line), "  ")
		content, err := readSource(name)
		if err != nil {
			return err
		}
		if err := writeFile(filepath.Join(dir, name), content); err != nil {
			return err
		}
	}
	return nil
}

func writeFile(name string, content []byte) error {
	if err := os.MkdirAll(filepath.Dir(name), 0o700); err != nil {
		return err
	}
	return os.WriteFile(name, content, 0o600)
}

func TestReference_SourceSums(t *testing.T) {
	// The example's files are named one by one, so that not even -update lists a team's backend.tf.
	patterns := []string{
		"acceptance/probes.tf", "cloudformation/control-plane.yaml", "cloudformation/service.yaml",
		"terraform/example/main.tf", "terraform/example/network.tf", "terraform/example/variables.tf",
	}
	modules := []string{"control-plane", "example/cluster", "example/service", "example/services", "execution", "gateway", "mesh", "sidecar"}
	for _, module := range modules {
		patterns = append(patterns, "terraform/"+module+"/*.tf")
	}

	var sums strings.Builder
	for _, pattern := range patterns {
		names, err := fs.Glob(os.DirFS(".."), pattern)
		if len(names) == 0 {
			t.Fatalf("no file matches %s: %v", pattern, err)
		}
		for _, name := range names {
			content, err := os.ReadFile(filepath.Join("..", name))
			if err != nil {
				t.Fatal(err)
			}
			sums.WriteString(sumLine(name, content))
		}
	}

	if *update {
		writeFiles(t, ".", map[string]string{"sources.sum": sums.String()})
		return
	}
	if sums.String() != sourceSums {
		t.Error("sources.sum is out of date. If the changes in deploy are for Lictor itself, and not for your own deployment, run: " +
			"go test ./deploy/acceptance -run TestReference -update\nAfter adding a resource, run: .ci/run release:acceptance-terraform")
	}
}
