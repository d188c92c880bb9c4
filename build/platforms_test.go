//go:build ci || release

package build

import (
	"bytes"
	"os"
	"os/exec"
	"strings"
	"testing"

	"github.com/lictor/lictor/test/support/programs"
	"github.com/lictor/lictor/test/support/tier"
)

// TestEveryPlatformHasAllPackages finds, without compiling, packages that a platform lacks or that need C.
func TestEveryPlatformHasAllPackages(t *testing.T) {
	tier.In(t, "ci:long")
	if err := programs.DependOnSource(); err != nil {
		t.Fatal(err)
	}
	for _, platform := range []string{"linux/amd64", "linux/arm64", "darwin/amd64", "darwin/arm64"} {
		t.Run(platform, func(t *testing.T) {
			t.Parallel()
			system, arch, _ := strings.Cut(platform, "/")
			cmd := exec.Command("go", "list", "-deps", "-f", "{{if or .CgoFiles .Error}}{{.ImportPath}}{{end}}", "./cmd/...")
			cmd.Dir = ".."
			cmd.Env = append(os.Environ(), "GOOS="+system, "GOARCH="+arch, "CGO_ENABLED=0")
			var progress bytes.Buffer // of downloads too
			cmd.Stderr = &progress
			out, err := cmd.Output()
			if err != nil || len(strings.TrimSpace(string(out))) > 0 {
				t.Errorf("%v\n%s%s", err, out, &progress)
			}
		})
	}
}
