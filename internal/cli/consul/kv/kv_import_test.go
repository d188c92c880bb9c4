package kv

import (
	"strings"
	"testing"

	"github.com/lictor/lictor/internal/cli/clitest"
)

func TestImport_NameOfAFileWithoutAt(t *testing.T) {
	file := clitest.File(t, "export.json", "[]")
	got := clitest.Environment{}.Run(t, "kv", "import", file)
	if got.Code != 1 || !strings.Contains(got.Err, "write @"+file) {
		t.Errorf("exit code %d: %s", got.Code, got.Err)
	}
	if got := (clitest.Environment{}).Run(t, "kv", "import", "{"); got.Code != 1 || strings.Contains(got.Err, "write @") {
		t.Errorf("what is no file: exit code %d: %s", got.Code, got.Err)
	}
}
