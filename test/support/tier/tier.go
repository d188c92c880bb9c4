// Package tier lets a test declare the jobs that run it, and with them its tier.
//
//	tier     its jobs      by hand
//	unit     unit          go test
//	ci       ci:NAME       go test -tags ci
//	release  release:NAME  go test -tags release
//
// A test without a declaration is in the job unit. By hand, a tier also runs the tests of the tiers before it. With
// -tags release,short all tests run, but in their short form.
package tier

import (
	"cmp"
	"fmt"
	"os"
	"regexp"
	"runtime/debug"
	"slices"
	"strconv"
	"strings"
	"testing"
)

// Tier is how often a test runs.
type Tier int

// The tiers, from the most frequent one.
const (
	Unit Tier = iota
	CI
	Release
)

var names = []string{Unit: "unit", CI: "ci", Release: "release"}

// String returns the name of the tier, which is also its build tag.
func (t Tier) String() string { return names[t] }

var jobName = regexp.MustCompile(`^(unit|(ci|release):[a-z][a-z0-9-]*)$`)

// Of returns the first tier that has one of the jobs.
func Of(jobs ...string) (Tier, error) {
	first := Release
	for _, job := range jobs {
		if !jobName.MatchString(job) {
			return 0, fmt.Errorf("the job %q is none of unit, ci:NAME and release:NAME, with lower-case letters, digits and hyphens", job)
		}
		name, _, _ := strings.Cut(job, ":")
		first = min(first, Tier(slices.Index(names, name)))
	}
	return first, nil
}

// tags are read from the linked binary. If they came from files with build constraints, every package that depends on this one
// would be compiled once for each tier.
var tags = func() []string {
	if info, ok := debug.ReadBuildInfo(); ok {
		for _, setting := range info.Settings {
			if setting.Key == "-tags" {
				return strings.Split(setting.Value, ",")
			}
		}
	}
	return nil
}()

// current is the last tier whose tests run.
var current = func() Tier {
	for _, t := range []Tier{Release, CI} {
		if slices.Contains(tags, t.String()) {
			return t
		}
	}
	return Unit
}()

// Unit tests have small heaps, so at the default they spend a seventh of their CPU time on collections. Later tiers measure memory.
func init() {
	if current == Unit && os.Getenv("GOGC") == "" {
		debug.SetGCPercent(400)
	}
}

// Enabled reports whether tests take the form that they have in the tier.
func (t Tier) Enabled() bool {
	if t == Release && slices.Contains(tags, "short") {
		return false
	}
	return current >= t
}

// In declares the jobs that run a test, and skips it unless the tier of one of them runs. A test has several jobs if it does
// more in a later tier. The call has to be the first statement of the test function, with string literals, since
// test/support/testrun reads it from the source.
func In(t testing.TB, job string, more ...string) {
	t.Helper()
	first, err := Of(append(more, job)...)
	if err != nil {
		t.Fatal(err)
	}
	if current < first {
		t.Skipf("needs -tags %s: .ci/run %s runs it", first, job)
	}
}

// Rounds returns how often a test with random input repeats: few times in the tier unit, and otherwise all.
func Rounds(few, all int) int {
	if CI.Enabled() {
		return all
	}
	return few
}

// Seed returns the seed of a test's random input, which is 1 unless LICTOR_TEST_SEED has another.
func Seed(t testing.TB) uint64 {
	t.Helper()
	seed, err := strconv.ParseUint(cmp.Or(os.Getenv("LICTOR_TEST_SEED"), "1"), 10, 64)
	if err != nil {
		t.Fatalf("LICTOR_TEST_SEED: %v", err)
	}
	t.Logf("LICTOR_TEST_SEED=%d", seed)
	return seed
}
