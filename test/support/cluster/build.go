package cluster

import (
	"fmt"
	"os/exec"
)

// Build builds consul at path. Linker flags can set another version.
func Build(path, ldflags string) error { return BuildCommand("consul", path, ldflags) }

// BuildCommand is Build for any command of this module.
func BuildCommand(name, path, ldflags string) error {
	build := exec.Command("go", "build", "-trimpath", "-ldflags", ldflags, "-o", path, "github.com/lictor/lictor/cmd/"+name)
	if out, err := build.CombinedOutput(); err != nil {
		return fmt.Errorf("build: %w\n%s", err, out)
	}
	return nil
}
