// Command testrun runs go test for continuous integration, and retries single tests that have failed, once each.
//
//	testrun [-allow-skips] [-flaky FILE] PACKAGE... [-- flags of go test]
//
// It never retries a package, nor a test of a package with a data race or with "SAFETY:" in the output of a failure.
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

// maxRetried is the number of failed tests above which they are not taken for flaky.
const maxRetried = 5

type runner struct {
	dir        string // of the module; empty for the working directory
	flags      []string
	allowSkips bool
	out        io.Writer
}

func main() {
	r := runner{out: os.Stdout}
	flag.BoolVar(&r.allowSkips, "allow-skips", false, "pass although tests are skipped")
	flakyFile := flag.String("flaky", "", "append the tests that passed on retry to this `file`")
	flag.Parse()
	packages := flag.Args()
	if i := slices.Index(packages, "--"); i >= 0 {
		packages, r.flags = packages[:i], packages[i+1:]
	}
	flaky, err := r.run(packages)
	if *flakyFile != "" {
		err = errors.Join(err, appendLines(*flakyFile, flaky))
	}
	if err != nil {
		fmt.Fprintln(os.Stderr, err)
		os.Exit(1)
	}
}

// run tests the packages and returns the tests that passed on retry.
func (r runner) run(packages []string) (flaky []string, err error) {
	if len(packages) == 0 {
		return nil, errors.New("no packages to test")
	}
	first, err := r.goTest(slices.Concat(r.flags, packages))
	if err != nil {
		return nil, err
	}
	problems := first.problems
	if len(first.retryable) > maxRetried {
		return nil, errors.Join(append(problems, fmt.Errorf("not retried, since more than %d failed: %v", maxRetried, first.retryable))...)
	}
	for _, test := range first.retryable {
		fmt.Fprintln(r.out, "== retry", test)
		pattern := "^" + strings.ReplaceAll(regexp.QuoteMeta(test.name), "/", "$/^") + "$"
		second, err := r.goTest(slices.Concat(r.flags, []string{"-run", pattern, test.pkg}))
		switch {
		case err != nil:
			problems = append(problems, err)
		case len(second.problems)+len(second.retryable) > 0 || !second.passed[test]:
			problems = append(problems, fmt.Errorf("%v failed twice", test))
		default:
			flaky = append(flaky, test.String())
		}
	}
	return flaky, errors.Join(problems...)
}

func appendLines(path string, lines []string) error {
	if len(lines) == 0 {
		return nil
	}
	file, err := os.OpenFile(path, os.O_WRONLY|os.O_APPEND|os.O_CREATE, 0o600)
	if err != nil {
		return err
	}
	_, err = file.WriteString(strings.Join(lines, "\n") + "\n")
	return errors.Join(err, file.Close())
}
