package kv

import (
	"strings"
	"testing"

	"github.com/lictor/lictor/internal/cli/clitest"
)

func TestImport_NameOfAFileWithoutAt(t *testing.T) {
	file := clitest.File(t, "export.json", "[]")
	got := clitest.Environment{}.Run(t, "kv", "import", file)
	if got.Code != 1 || !strings.Contains(got.Err, "use @"+file) {
		t.Errorf("exit code %d: %s", got.Code, got.Err)
	}
	if got := (clitest.Environment{}).Run(t, "kv", "import", "{"); got.Code != 1 || strings.Contains(got.Err, "use @") {
		t.Errorf("what is no file: exit code %d: %s", got.Code, got.Err)
	}
}

// The API has no routes: a request before the validation would fail with another error.
func TestImport_InvalidEntries(t *testing.T) {
	const valid = `[{"key":"a","value":""},`
	for data, want := range map[string]string{
		valid + `{"flags":"2000","key":"b"}]`: `entry 2 (key "b"): flags must be a number, not string`,
		valid + `{"key":"b","flags":-1}]`:     `entry 2 (key "b"): flags must be an integer, not -1`,
		valid + `{"key":"b","value":{}}]`:     `entry 2 (key "b"): value must be a string, not object`,
		valid + `"b"]`:                        `entry 2 (key ""): must be an object, not string`,
		valid + `{"key":"b","value":"?"}]`:    "decoding value for key: b",
		valid + "\n{key}]":                    "at line 2",
		`{"key":"a"}`:                         "the input must be a list, not object",
	} {
		got := clitest.NewAPI(t, nil).At().Run(t, "kv", "import", data)
		if got.Code != 1 || got.Out != "" || !strings.Contains(got.Err, want) {
			t.Errorf("kv import %s = %+v, want the error %q", data, got, want)
		}
	}
}
