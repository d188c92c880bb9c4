package main

import (
	"cmp"
	"fmt"
	"os"
	"path/filepath"
	"runtime"
	"strings"
	"testing"

	"github.com/lictor/lictor/test/support/tier"
)

// fixture is a package whose tests record their runs. first reports whether a test runs for the first time.
const fixture = `package fixture

import ("os"; "strings"; "testing"; "fixture/tier")

var _ = tier.Unit

func first(t *testing.T) bool {
	runs, _ := os.ReadFile("runs")
	os.WriteFile("runs", append(runs, t.Name()+" "...), 0o600)
	return !strings.Contains(string(runs), t.Name()+" ")
}

func TestOK(t *testing.T) { first(t) }
`

// writeModule returns a module with the fixture, further code, and a copy of the package tier.
func writeModule(t *testing.T, code, taggedCode string) string {
	t.Helper()
	dir := t.TempDir()
	if err := os.CopyFS(filepath.Join(dir, "tier"), os.DirFS("../tier")); err != nil {
		t.Fatal(err)
	}
	for name, text := range map[string]string{
		"go.mod":    "module fixture\ngo 1.26\n",
		"a_test.go": fixture + code,
		"b_test.go": "//go:build ci || release\n\npackage fixture\n" + taggedCode,
	} {
		if err := os.WriteFile(filepath.Join(dir, name), []byte(text), 0o600); err != nil {
			t.Fatal(err)
		}
	}
	return dir
}

// allTiers has a test in each tier, and one that has two jobs.
const allTiers = `
func TestCI(t *testing.T) { tier.In(t, "ci:a"); first(t) }
func TestCIToo(t *testing.T) { tier.In(t, "ci:b"); first(t) }
func TestRelease(t *testing.T) { tier.In(t, "release:a"); first(t) }
func TestBoth(t *testing.T) { tier.In(t, "unit", "release:a"); first(t); t.Log("REPORT:", tier.Rounds(1, 9), "rounds") }
`

// Each case links a test binary.
func TestRun(t *testing.T) {
	tier.In(t, "release:testrun")
	const flaky = `func TestA(t *testing.T) { if first(t) { %s } }`
	for _, tc := range []struct {
		name, job        string
		code, taggedCode string
		flags            []string
		short            bool
		runs, error      string
		output, record   string
	}{
		{name: "pass", runs: "TestOK", output: "ok  \tfixture"},
		{name: "unit", code: allTiers, runs: "TestOK TestBoth", record: "1 rounds"},
		{name: "ci", job: "ci:a", code: allTiers, runs: "TestCI"},
		{name: "release", job: "release:a", code: allTiers, runs: "TestRelease TestBoth", record: "9 rounds"},
		{name: "short form", job: "release:a", short: true, runs: "TestA", record: "long: false",
			code: `func TestA(t *testing.T) { tier.In(t, "release:a"); first(t); t.Log("REPORT: long:", tier.Release.Enabled()) }`},
		{name: "two jobs", job: "unit,ci:b", code: allTiers, runs: "TestOK TestCIToo TestBoth"},
		{name: "unknown job", job: "ci:c", code: allTiers, error: "no test has the job ci:c"},
		{name: "tag without a job", taggedCode: `import "testing"; func TestA(t *testing.T) {}`, runs: "TestOK", error: "TestA has not run",
			record: "problem\t\t\tfixture TestA has not run"},
		{name: "no retry", code: fmt.Sprintf(flaky, `t.Error("why")`), runs: "TestOK TestA", error: "fixture TestA failed", output: "why",
			record: "fail\tfixture\tTestA\t"},
		{name: "race", code: fmt.Sprintf(flaky, `println("WARNING: DATA RACE"); t.Fail()`), runs: "TestOK TestA", error: "data race"},
		{name: "panic", code: fmt.Sprintf(flaky, `panic("boom")`), runs: "TestOK TestA", error: "panic", output: "boom"},
		{name: "exit after a failure", code: fmt.Sprintf(flaky, `t.Fail()`) + "\nfunc TestB(t *testing.T) { os.Exit(1) }",
			runs: "TestOK TestA", error: "exit"},
		{name: "timeout", flags: []string{"-timeout", "2s", "-parallel", "2", "-skip", "OK"}, code: `var started = make(chan bool)
			func TestHangs(t *testing.T) { t.Parallel(); close(started); select {} }
			func TestEnds(t *testing.T) { t.Parallel(); <-started }`, error: "timeout", output: "test timed out"},
		{name: "build error", code: `var x int = ""`, error: "build error", output: "cannot use"},
		{name: "skip", code: fmt.Sprintf(flaky, `t.Skip("needs dig")`), runs: "TestOK TestA", error: "was skipped", output: "needs dig"},
		{name: "skip with another job", code: `func TestA(t *testing.T) { tier.In(t, "unit", "ci:a"); t.Skip() }`, runs: "TestOK"},
		{name: "skip in that job", job: "ci:a", code: `func TestA(t *testing.T) { tier.In(t, "unit", "ci:a"); t.Skip() }`, error: "was skipped"},
		{name: "message", code: `func TestB(t *testing.T) { first(t); t.Error("got\t1\nwant 2") }`,
			runs: "TestOK TestB", error: "fixture TestB failed", record: ": got 1\n"},
		{name: "message before logs", code: `func TestB(t *testing.T) { first(t); t.Error("got 1"); for i := range 50 { t.Log(i) } }`,
			runs: "TestOK TestB", error: "fixture TestB failed", record: ": got 1\n"},
		{name: "message after logs", code: `func TestB(t *testing.T) { first(t); for i := range 50 { t.Log(i) }; t.Error("got 1") }`,
			runs: "TestOK TestB", error: "fixture TestB failed", record: ": got 1\n"},
		{name: "report", code: fmt.Sprintf(flaky, `t.Log("REPORT: 2 repeats")`), runs: "TestOK TestA",
			record: "report\tfixture\tTestA\t2 repeats\npass\tfixture\tTestA\t"},
		{name: "no test", flags: []string{"-run", "Nothing"}, error: "TestOK has not run"},
		{name: "one script", code: `func TestScripts(t *testing.T) {
			for _, name := range []string{"a", "a+b"} { t.Run(name, func(t *testing.T) { if first(t) && name != "a" { t.Fail() } }) }
		}`, flags: []string{"-run", "Scripts"}, runs: "TestScripts/a TestScripts/a+b", error: "fixture TestScripts/a+b failed"},
	} {
		t.Run(tc.name, func(t *testing.T) {
			dir := writeModule(t, tc.code, tc.taggedCode)
			var out, record strings.Builder
			r := runner{dir: dir, short: tc.short, flags: append(tc.flags, "-vet=off"), out: &out, record: &record}
			err := r.run(strings.Split(cmp.Or(tc.job, "unit"), ","), []string{"."})
			if (err == nil) != (tc.error == "") || err != nil && !strings.Contains(err.Error(), tc.error) {
				t.Errorf("run() = %v, want an error with %q", err, tc.error)
			}
			if !strings.Contains(record.String(), tc.record) {
				t.Errorf("record = %q, want %q in it", record.String(), tc.record)
			}
			if runs, _ := os.ReadFile(filepath.Join(dir, "runs")); strings.TrimSpace(string(runs)) != tc.runs {
				t.Errorf("runs = %q, want %q", runs, tc.runs)
			}
			if !strings.Contains(out.String(), tc.output) {
				t.Errorf("output = %q, want %q in it", out.String(), tc.output)
			}
		})
	}
}

func TestReadTests_InvalidDeclarations(t *testing.T) {
	for code, want := range map[string]string{
		`func TestA(t *testing.T) { t.Parallel(); tier.In(t, "ci:a") }`:                     "first statement",
		`func TestA(t *testing.T) { tier.In(t, "ci:a"); tier.In(t, "release:a") }`:          "first statement",
		`func TestA(t *testing.T) { t.Run("", func(t *testing.T) { tier.In(t, "ci:a") }) }`: "first statement",
		`func start(t *testing.T) { tier.In(t, "ci:a") }`:                                   "first statement",
		`func TestA(t *testing.T) { tier.In(t, job) }`:                                      "string literals",
		`func TestA(t *testing.T) { tier.In(t, "faults") }`:                                 `TestA: the job "faults"`,
	} {
		_, err := readTests(writeModule(t, code, ""), []string{"."})
		if err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("readTests() of %s = %v, want an error with %q", code, err, want)
		}
	}
}

func TestReadTests_UnknownBuildTag(t *testing.T) {
	if runtime.GOOS != "linux" {
		t.Skip("the jobs run on Linux")
	}
	dir := writeModule(t, "", "")
	const code = "//go:build integration\n\npackage fixture\n" + `func TestA(t *testing.T) {}`
	if err := os.WriteFile(filepath.Join(dir, "c_test.go"), []byte(code), 0o600); err != nil {
		t.Fatal(err)
	}
	_, err := readTests(dir, []string{"."})
	if err == nil || !strings.Contains(err.Error(), "no job compiles") {
		t.Errorf("readTests() = %v, want an error for the file that no job compiles", err)
	}
}
