// Command testrun runs go test for continuous integration.
//
//	testrun [-allow-skips] [-retry FILE] [-record FILE] PACKAGE... [-- flags of go test]
//
// A failed test fails the run, unless the file of -retry lists it and it passes a second time. No test is retried in a package
// with a data race, or with "SAFETY:" in the output of a failure.
//
// The file of -record gets a line for each test, with tabs between its result, package, name and seconds. A test that passed on
// retry has a further line with "flaky", and each message that a test logs after "REPORT: " has one with "report" and the text. The first
// and last messages of a failed test have lines with "message".
package main

import (
	"errors"
	"flag"
	"fmt"
	"io"
	"os"
	"regexp"
	"slices"
	"strings"
)

type runner struct {
	dir        string // of the module; empty for the working directory
	flags      []string
	allowSkips bool
	retried    retryList
	out        io.Writer
	record     io.Writer
}

func main() {
	if err := runCommand(); err != nil {
		fmt.Fprintln(os.Stderr, err)
		os.Exit(1)
	}
}

func runCommand() error {
	r := runner{out: os.Stdout}
	flag.BoolVar(&r.allowSkips, "allow-skips", false, "pass although tests are skipped")
	retryFile := flag.String("retry", os.DevNull, "retry the tests that this `file` lists")
	recordFile := flag.String("record", os.DevNull, "append the result of each test to this `file`")
	flag.Parse()
	packages := flag.Args()
	if i := slices.Index(packages, "--"); i >= 0 {
		packages, r.flags = packages[:i], packages[i+1:]
	}

	list, err := os.ReadFile(*retryFile)
	if err != nil {
		return err
	}
	if r.retried, err = parseRetryList(string(list)); err != nil {
		return fmt.Errorf("%s: %w", *retryFile, err)
	}
	record, err := os.OpenFile(*recordFile, os.O_WRONLY|os.O_APPEND|os.O_CREATE, 0o600)
	if err != nil {
		return err
	}
	r.record = record
	return errors.Join(r.run(packages), record.Close())
}

// run tests the packages.
func (r runner) run(packages []string) error {
	if len(packages) == 0 {
		return errors.New("no packages to test")
	}
	first, err := r.goTest(slices.Concat(r.flags, packages))
	if err != nil {
		return err
	}
	problems := first.problems
	for _, test := range first.retryable {
		problems = append(problems, r.retry(test))
	}
	return errors.Join(problems...)
}

// retry returns an error for a failed test, unless it is listed and passes now.
func (r runner) retry(test testID) error {
	reason, listed := r.retried[test]
	if !listed {
		return fmt.Errorf("%v failed", test)
	}
	fmt.Fprintf(r.out, "== retry %v: %s\n", test, reason)
	pattern := "^" + strings.ReplaceAll(regexp.QuoteMeta(test.name), "/", "$/^") + "$"
	second, err := r.goTest(slices.Concat(r.flags, []string{"-run", pattern, test.pkg}))
	if err != nil {
		return err
	}
	if len(second.problems)+len(second.retryable) > 0 || !second.passed[test] {
		return fmt.Errorf("%v failed twice", test)
	}
	r.recordLine("flaky", test, reason)
	return nil
}

func (r runner) recordLine(kind string, test testID, value any) {
	fmt.Fprintf(r.record, "%s\t%s\t%s\t%v\n", kind, test.pkg, test.name, value)
}
