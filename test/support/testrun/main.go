// Command testrun runs the tests that declare a job with tier.In.
//
//	testrun [-record FILE] [-short] JOB[,JOB...] [PACKAGE...] [-- flags of go test]
//
// The run fails unless each of those tests has run and passed, and no test is retried. A skip is a failure too, except in the job
// unit for a test that has another job.
//
// The file of -record gets a line for each test, with tabs between its result, package, name and seconds. Each message that a test
// logs after "REPORT: " has a line with "report" and the text. The first and last messages of a failed test have lines with "message".
// Each line of the error that ends the run has one with "problem".
package main

import (
	"errors"
	"flag"
	"fmt"
	"io"
	"os"
	"slices"
	"strings"

	"github.com/lictor/lictor/test/support/tier"
)

type runner struct {
	// dir is that of the module, or empty for the working directory.
	dir string
	// short runs the tests of a release part in their short form.
	short  bool
	flags  []string
	out    io.Writer
	record io.Writer
}

func main() {
	if err := runCommand(); err != nil {
		fmt.Fprintln(os.Stderr, err)
		os.Exit(1)
	}
}

func runCommand() error {
	recordFile := flag.String("record", os.DevNull, "append the result of each test to this `file`")
	short := flag.Bool("short", false, "run the tests of a release part in their short form")
	flag.Parse()
	r := runner{out: os.Stdout, short: *short}
	if flag.NArg() == 0 {
		return errors.New("name a job, such as unit")
	}

	packages := flag.Args()[1:]
	if i := slices.Index(packages, "--"); i >= 0 {
		packages, r.flags = packages[:i], packages[i+1:]
	}
	if len(packages) == 0 {
		packages = []string{"./..."}
	}
	record, err := os.OpenFile(*recordFile, os.O_WRONLY|os.O_APPEND|os.O_CREATE, 0o600)
	if err != nil {
		return err
	}
	r.record = record
	return errors.Join(r.run(strings.Split(flag.Arg(0), ","), packages), record.Close())
}

// run runs those tests of the packages that have one of the jobs, in the tier of the last job.
func (r runner) run(jobs, packages []string) (err error) {
	defer func() { r.recordProblems(err) }()
	level, err := tier.Of(jobs[len(jobs)-1])
	if err != nil {
		return err
	}
	all, err := readTests(r.dir, packages)
	if err != nil {
		return err
	}
	selected := slices.DeleteFunc(slices.Clone(all), func(test declaredTest) bool { return !test.inAny(jobs) })
	if len(selected) == 0 {
		return fmt.Errorf("no test has the job %s", strings.Join(jobs, " or "))
	}

	args := packages
	res := &result{ended: map[testID]bool{}, maySkip: map[testID]bool{}}
	if level == tier.Unit {
		for _, test := range all {
			res.maySkip[test.testID] = !slices.Equal(test.jobs, unitOnly)
		}
	} else {
		args = r.selectionArgs(level, selected)
	}
	if err := r.goTest(slices.Concat(r.flags, args), res); err != nil {
		return err
	}
	if len(res.problems) > 0 {
		return errors.Join(res.problems...)
	}

	var missing []error
	for _, test := range selected {
		if !res.ended[test.testID] {
			missing = append(missing, fmt.Errorf("%v has not run: a tagged file needs ci || release, and tier.In in each test", test.testID))
		}
	}
	return errors.Join(missing...)
}

// selectionArgs returns the arguments with which go test runs the tests. A test that has the name of a selected one in another
// package runs too.
func (r runner) selectionArgs(level tier.Tier, tests []declaredTest) []string {
	var names, packages []string
	for _, test := range tests {
		names = append(names, test.name)
		packages = append(packages, test.pkg)
	}
	packages = slices.Compact(packages)
	// The suites in test/ take longest, so they start first.
	slices.Reverse(packages)
	tags := level.String()
	if r.short {
		tags += ",short"
	}
	return append([]string{"-tags", tags, "-run", "^(" + strings.Join(names, "|") + ")$"}, packages...)
}

// recordProblems lets the results name the cause also where no test has failed.
func (r runner) recordProblems(err error) {
	if err == nil {
		return
	}
	for line := range strings.Lines(err.Error()) {
		r.recordLine("problem", testID{}, strings.Join(strings.Fields(line), " "))
	}
}

func (r runner) recordLine(kind string, test testID, value any) {
	fmt.Fprintf(r.record, "%s\t%s\t%s\t%v\n", kind, test.pkg, test.name, value)
}
