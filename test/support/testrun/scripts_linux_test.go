package main

import (
	"os"
	"path/filepath"
	"testing"

	"github.com/rogpeppe/go-internal/testscript"

	"github.com/lictor/lictor/test/support/tier"
)

// The script runs .ci/release, with a stand-in for the parts.
func TestCIScripts(t *testing.T) {
	tier.In(t, "ci:long")
	testscript.Run(t, testscript.Params{
		Dir:                 "testdata",
		RequireExplicitExec: true,
		Setup: func(env *testscript.Env) error {
			env.Setenv("HOME", env.WorkDir)
			return os.CopyFS(filepath.Join(env.WorkDir, "repo", ".ci"), os.DirFS("../../../.ci"))
		},
	})
}
