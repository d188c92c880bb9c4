package e2e

import (
	"debug/buildinfo"
	"os"
	"path/filepath"
	"runtime/debug"
	"slices"
	"testing"
)

// The limit is from docs/decisions/0001-dependencies.md.
func TestConsulECS_Size(t *testing.T) {
	path := filepath.Join(binaries(), "consul-ecs")
	file, err := os.Stat(path)
	if err != nil {
		t.Fatal(err)
	}
	build, err := buildinfo.ReadFile(path)
	if err != nil {
		t.Fatal(err)
	}

	// The limit is for a release. A plain go build has about 150 kB more, for cgo and the full paths of the sources.
	bound := int64(25 << 20)
	if !slices.Contains(build.Settings, debug.BuildSetting{Key: "-trimpath", Value: "true"}) {
		bound += 200 << 10
	}
	if file.Size() > bound {
		t.Errorf("consul-ecs has %d bytes, more than %d: does it link a package that only servers need?", file.Size(), bound)
	}
}
