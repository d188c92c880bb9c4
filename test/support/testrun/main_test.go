package main

import (
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/lictor/lictor/test/support/long"
)

// fixture is a package whose tests record their runs. first reports whether a test runs for the first time.
const fixture = `package fixture

import ("os"; "strings"; "testing")

func first(t *testing.T) bool {
	runs, _ := os.ReadFile("runs")
	os.WriteFile("runs", append(runs, t.Name()+" "...), 0o600)
	return !strings.Contains(string(runs), t.Name()+" ")
}

func TestOK(t *testing.T) { first(t); t.Log("SAFETY: in the output of a test that passes") }
`

func TestRun(t *testing.T) {
	long.Test(t) // each case links a test binary
	const flaky = `func TestA(t *testing.T) { if first(t) { %s } }`
	retried := retryList{{"fixture", "TestA"}: "a reason", {"fixture", "TestScripts/a+b"}: "a reason"}
	for _, tc := range []struct {
		name, code         string
		allowSkips         bool
		flags              []string
		runs, flaky, error string
		output, record     string
	}{
		{name: "pass", runs: "TestOK", output: "ok  \tfixture"},
		{name: "flaky", code: fmt.Sprintf(flaky, `t.Error("why")`), runs: "TestOK TestA TestA", flaky: "fixture TestA", output: "why"},
		{name: "fails twice", code: `func TestA(t *testing.T) { first(t); t.Fail() }`, runs: "TestOK TestA TestA", error: "failed twice"},
		{name: "skipped on retry", code: `func TestA(t *testing.T) { if first(t) { t.FailNow() }; t.Skip() }`, allowSkips: true,
			runs: "TestOK TestA TestA", error: "no test has run"},
		{name: "safety", code: fmt.Sprintf(flaky, `t.Error("SAFETY: lost")`), runs: "TestOK TestA", error: "safety"},
		{name: "safety in a subtest", code: fmt.Sprintf(flaky, `t.Run("b", func(t *testing.T) { t.Error("SAFETY: lost") })`),
			runs: "TestOK TestA", error: "safety"},
		{name: "race", code: fmt.Sprintf(flaky, `println("WARNING: DATA RACE"); t.Fail()`), runs: "TestOK TestA", error: "data race"},
		{name: "panic", code: fmt.Sprintf(flaky, `panic("boom")`), runs: "TestOK TestA", error: "panic", output: "boom"},
		{name: "exit after a failure", code: fmt.Sprintf(flaky, `t.Fail()`) + "\nfunc TestB(t *testing.T) { os.Exit(1) }",
			runs: "TestOK TestA", error: "exit"},
		{name: "timeout", flags: []string{"-timeout", "2s", "-parallel", "2", "-skip", "OK"}, code: `var started = make(chan bool)
			func TestHangs(t *testing.T) { t.Parallel(); close(started); select {} }
			func TestEnds(t *testing.T) { t.Parallel(); <-started }`, error: "timeout", output: "test timed out"},
		{name: "build error", code: `var x int = ""`, error: "build error", output: "cannot use"},
		{name: "skip", code: fmt.Sprintf(flaky, `t.Skip("needs dig")`), runs: "TestOK TestA", error: "was skipped", output: "needs dig"},
		{name: "allowed skip", code: fmt.Sprintf(flaky, `t.Skip()`), allowSkips: true, runs: "TestOK TestA"},
		{name: "not listed", code: `func TestB(t *testing.T) { if first(t) { t.Error("accepts a revoked leaf") } }`,
			runs: "TestOK TestB", error: "fixture TestB failed", record: "fail\tfixture\tTestB\t"},
		{name: "message", code: `func TestB(t *testing.T) { first(t); t.Error("got\t1\nwant 2") }`,
			runs: "TestOK TestB", error: "fixture TestB failed", record: ": got 1\n"},
		{name: "message before logs", code: `func TestB(t *testing.T) { first(t); t.Error("got 1"); for i := range 50 { t.Log(i) } }`,
			runs: "TestOK TestB", error: "fixture TestB failed", record: ": got 1\n"},
		{name: "message after logs", code: `func TestB(t *testing.T) { first(t); for i := range 50 { t.Log(i) }; t.Error("got 1") }`,
			runs: "TestOK TestB", error: "fixture TestB failed", record: ": got 1\n"},
		{name: "report", code: fmt.Sprintf(flaky, `t.Log("REPORT: 2 repeats")`), runs: "TestOK TestA",
			record: "report\tfixture\tTestA\t2 repeats\npass\tfixture\tTestA\t"},
		{name: "no test", flags: []string{"-run", "Nothing"}, error: "no test has run"},
		{name: "one script", code: `func TestScripts(t *testing.T) {
			for _, name := range []string{"a", "a+b"} { t.Run(name, func(t *testing.T) { if first(t) && name != "a" { t.Fail() } }) }
		}`, flags: []string{"-run", "Scripts"}, runs: "TestScripts/a TestScripts/a+b TestScripts/a+b", flaky: "fixture TestScripts/a+b"},
	} {
		t.Run(tc.name, func(t *testing.T) {
			dir := t.TempDir()
			for name, text := range map[string]string{"go.mod": "module fixture\ngo 1.26\n", "a_test.go": fixture + tc.code} {
				if err := os.WriteFile(filepath.Join(dir, name), []byte(text), 0o600); err != nil {
					t.Fatal(err)
				}
			}
			var out, record strings.Builder
			r := runner{dir: dir, flags: append(tc.flags, "-vet=off"), allowSkips: tc.allowSkips, retried: retried, out: &out, record: &record}
			err := r.run([]string{"."})
			if (err == nil) != (tc.error == "") || err != nil && !strings.Contains(err.Error(), tc.error) {
				t.Errorf("run() = %v, want an error with %q", err, tc.error)
			}
			if !strings.Contains(record.String(), tc.record) {
				t.Errorf("record = %q, want %q in it", record.String(), tc.record)
			}
			var flaky []string
			for line := range strings.Lines(record.String()) {
				if fields := strings.Fields(line); fields[0] == "flaky" {
					flaky = append(flaky, fields[1]+" "+fields[2])
				}
			}
			if got := strings.Join(flaky, ", "); got != tc.flaky {
				t.Errorf("flaky tests = %q, want %q", got, tc.flaky)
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

func TestParseRetryList(t *testing.T) {
	list, err := parseRetryList("# a comment\r\n\r\npkg TestA: why: because\r\n")
	if err != nil || len(list) != 1 || list[testID{"pkg", "TestA"}] != "why: because" {
		t.Errorf("parseRetryList() = %v, %v, want TestA with its reason", list, err)
	}
	var many strings.Builder
	for i := range maxRetried + 1 {
		fmt.Fprintf(&many, "pkg Test%d: why\n", i)
	}
	for _, text := range []string{"pkg TestA", "pkg TestA: ", "TestA: why", many.String()} {
		if _, err := parseRetryList(text); err == nil {
			t.Errorf("parseRetryList(%q) returned no error", text)
		}
	}
}
