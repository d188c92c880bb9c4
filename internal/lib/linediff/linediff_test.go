package linediff

import (
	"math/rand/v2"
	"reflect"
	"slices"
	"strconv"
	"strings"
	"testing"
)

// apply returns the result of hunks, and how many lines of a they keep.
func apply(a []string, hunks []Hunk) (b []string, kept int) {
	b, kept = slices.Clone(a), len(a)
	for _, h := range slices.Backward(hunks) {
		b = slices.Replace(b, h.From, h.To, h.Lines...)
		kept -= h.To - h.From
	}
	return b, kept
}

// longestCommon tries every subsequence.
func longestCommon(a, b []string) int {
	switch {
	case len(a) == 0 || len(b) == 0:
		return 0
	case a[0] == b[0]:
		return 1 + longestCommon(a[1:], b[1:])
	}
	return max(longestCommon(a[1:], b), longestCommon(a, b[1:]))
}

func TestDiff_EqualsModel(t *testing.T) {
	random := rand.New(rand.NewPCG(1, 2))
	text := func() []string {
		lines := make([]string, random.IntN(8))
		for i := range lines {
			lines[i] = []string{"a", "", "b", "a\nb"}[random.IntN(4)]
		}
		return lines
	}
	for range 2000 {
		a, b := text(), text()
		got, kept := apply(a, Diff(a, b))
		if want := longestCommon(a, b); !slices.Equal(got, b) || kept != want {
			t.Fatalf("the hunks from %q to %q give %q and keep %d lines, want %d", a, b, got, kept, want)
		}
	}
}

func TestDiff_PlaceOfAnInsertion(t *testing.T) {
	base := strings.Fields("first { a } last")
	alone := Diff(base, strings.Fields("first { a } { b } last"))
	beside := Diff(base, strings.Fields("other { a } { b } last"))
	if len(alone) != 1 || len(beside) != 2 || !reflect.DeepEqual(alone[0], beside[1]) {
		t.Errorf("the insertion is %v alone, and the last of %v beside another change", alone, beside)
	}
}

func TestDiff_LargeTexts(t *testing.T) {
	a := make([]string, 70_000) // more than there are runes below the surrogates
	for i := range a {
		a[i] = strconv.Itoa(i)
	}
	b := slices.Clone(a)
	b[1], b[len(b)-2] = "first", "last"

	hunks := Diff(a, b)
	if got, kept := apply(a, hunks); !slices.Equal(got, b) || len(hunks) != 2 || kept != len(a)-2 {
		t.Errorf("got %d hunks that keep %d lines, want two that replace a line each", len(hunks), kept)
	}
}
