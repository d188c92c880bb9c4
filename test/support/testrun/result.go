package main

import (
	"encoding/json"
	"fmt"
	"io"
	"os"
	"os/exec"
	"regexp"
	"slices"
	"strings"
)

// event is a line of go test -json.
type event struct {
	Action, Package, Test, Output string
	Elapsed                       float64 // seconds
}

// isResult reports whether the event ends a test or a package.
func (e event) isResult() bool { return slices.Contains([]string{"pass", "fail", "skip"}, e.Action) }

// testID names a test function with all its subtests, or one script.
type testID struct{ pkg, name string }

func (id testID) String() string { return id.pkg + " " + id.name }

// scripts is the test function whose subtests are independent testscript files.
const scripts = "TestScripts"

func (e event) id() testID {
	parts := strings.Split(e.Test, "/")
	if parts[0] == scripts && len(parts) > 1 {
		return testID{e.Package, scripts + "/" + parts[1]}
	}
	return testID{e.Package, parts[0]}
}

// result is the outcome of one go test.
type result struct {
	maySkip  map[testID]bool
	ended    map[testID]bool
	problems []error
}

// goTest runs go test, and prints the closing line of each package and the output of what has failed.
func (r runner) goTest(args []string, res *result) error {
	cmd := exec.Command("go", append([]string{"test", "-json", "-count=1"}, args...)...)
	cmd.Dir, cmd.Stderr = r.dir, os.Stderr
	stdout, err := cmd.StdoutPipe()
	if err != nil {
		return err
	}
	if err := cmd.Start(); err != nil {
		return err
	}
	readErr := r.read(stdout, res)
	_, _ = io.Copy(io.Discard, stdout) // after an error, so that go test can exit
	err = cmd.Wait()
	switch failed := len(res.problems) > 0; {
	case readErr != nil:
		return fmt.Errorf("read the output of go test: %w", readErr)
	case err != nil && (!failed || cmd.ProcessState.ExitCode() != 1):
		return fmt.Errorf("go test: %w", err)
	}
	return nil
}

func (r runner) read(stdout io.Reader, res *result) error {
	running := map[string][]event{} // by package
	for decoder := json.NewDecoder(stdout); decoder.More(); {
		var e event
		if err := decoder.Decode(&e); err != nil {
			return err
		}
		switch {
		case e.Package == "": // of the build
			fmt.Fprint(r.out, e.Output)
		case e.Test == "" && e.isResult():
			r.report(e, running[e.Package], res)
			delete(running, e.Package)
		default:
			r.recordEvent(e)
			running[e.Package] = append(running[e.Package], e)
		}
	}
	return nil
}

func (r runner) recordEvent(e event) {
	if e.isResult() && e.Test == e.id().name {
		r.recordLine(e.Action, e.id(), e.Elapsed)
	}
	if _, text, found := strings.Cut(e.Output, "REPORT: "); found {
		r.recordLine("report", testID{e.Package, e.Test}, strings.TrimSpace(text))
	}
}

// The numbers of a failed test's messages that the results repeat. The failure can precede a cleanup's logs, or follow a story's.
const (
	firstMessages = 5
	lastMessages  = 10
)

// message matches the first line of what a test or a script has logged.
var message = regexp.MustCompile(`^\s*(\w+\.go:\d+|FAIL): .{1,300}`)

// recordMessages records how the first and last messages of a failed test begin. In the output, the logs of its servers bury them.
func (r runner) recordMessages(test testID, events []event, quiet map[string]bool) {
	var lines []string
	for _, e := range events {
		if line := message.FindString(e.Output); line != "" && e.id() == test && !quiet[e.Test] {
			lines = append(lines, strings.Join(strings.Fields(line), " "))
		}
	}
	lines = slices.Compact(lines)
	if len(lines) > firstMessages+lastMessages {
		lines = slices.Replace(lines, firstMessages, len(lines)-lastMessages, "...")
	}
	for _, line := range lines {
		r.recordLine("message", test, line)
	}
}

// report prints the outcome of a package and adds it to res.
func (r runner) report(end event, events []event, res *result) {
	quiet := map[string]bool{} // tests whose output is not printed
	var failed []testID
	for _, e := range events {
		if e.isResult() {
			res.ended[testID{e.Package, e.Test}] = true
		}
		switch e.Action {
		case "pass":
			quiet[e.Test] = true
		case "skip":
			function, _, _ := strings.Cut(e.Test, "/")
			quiet[e.Test] = res.maySkip[testID{e.Package, function}]
			if !quiet[e.Test] {
				res.problems = append(res.problems, fmt.Errorf("%s %s was skipped: declare a job that installs what it needs", e.Package, e.Test))
			}
		case "fail":
			// A test function ends after its subtests.
			covered := func(id testID) bool { return id == e.id() || strings.HasPrefix(id.name, e.Test+"/") }
			if !slices.ContainsFunc(failed, covered) {
				failed = append(failed, e.id())
			}
		}
	}
	var output strings.Builder
	var race, finished, panicked bool
	for _, e := range events {
		race = race || strings.Contains(e.Output, "WARNING: DATA RACE")
		finished = finished || e.Test == "" && e.Output == "FAIL\n" // missing after a panic or a timeout: other tests have not run
		noise := strings.HasPrefix(e.Output, "=== ") || e.Test == "" && end.Action != "fail" && !strings.HasPrefix(e.Output, "ok ")
		// go test attributes the stacks of a timeout to the last test that has printed, which may have passed.
		panicked = panicked || end.Action == "fail" && strings.HasPrefix(e.Output, "panic: ")
		if panicked || !quiet[e.Test] && !noise {
			output.WriteString(e.Output)
		}
	}
	fmt.Fprint(r.out, output.String())
	for _, test := range failed {
		r.recordMessages(test, events, quiet)
		res.problems = append(res.problems, fmt.Errorf("%v failed", test))
	}
	switch {
	case race:
		res.problems = append(res.problems, fmt.Errorf("%s has a data race", end.Package))
	case end.Action == "fail" && (!finished || len(failed) == 0):
		res.problems = append(res.problems, fmt.Errorf("%s failed with a build error, panic, timeout or exit", end.Package))
	}
}
