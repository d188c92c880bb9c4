package textlines

import (
	"math/rand/v2"
	"reflect"
	"slices"
	"strconv"
	"strings"
	"testing"
)

func TestWrap(t *testing.T) {
	for text, want := range map[string]string{"": "", "a b c": "a b c", "a b cd": "a b|cd", "a toolong b": "a|toolong|b"} {
		if got := strings.Join(Wrap(strings.Fields(text), " ", 5), "|"); got != want {
			t.Errorf("Wrap(%q) = %q, want %q", text, got, want)
		}
	}
}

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
	case strings.EqualFold(a[0], b[0]):
		return 1 + longestCommon(a[1:], b[1:])
	}
	return max(longestCommon(a[1:], b), longestCommon(a, b[1:]))
}

func TestDiff_EqualsModel(t *testing.T) {
	random := rand.New(rand.NewPCG(1, 2))
	text := func() []string {
		lines := make([]string, random.IntN(8))
		for i := range lines {
			lines[i] = []string{"a", "A", "b", "c"}[random.IntN(4)]
		}
		return lines
	}
	for range 2000 {
		a, b := text(), text()
		got, kept := apply(a, Diff(a, b, strings.EqualFold))
		if want := longestCommon(a, b); !slices.EqualFunc(got, b, strings.EqualFold) || kept != want {
			t.Fatalf("the hunks from %q to %q give %q and keep %d lines, want %d", a, b, got, kept, want)
		}
	}
}

func TestDiff_PlaceOfAnInsertion(t *testing.T) {
	base := strings.Fields("first { a } last")
	alone := Diff(base, strings.Fields("first { a } { b } last"), strings.EqualFold)
	beside := Diff(base, strings.Fields("other { a } { b } last"), strings.EqualFold)
	if len(alone) != 1 || len(beside) != 2 || !reflect.DeepEqual(alone[0], beside[1]) {
		t.Errorf("the insertion is %v alone, and the last of %v beside another change", alone, beside)
	}
}

func TestDiff_LargeTexts(t *testing.T) {
	a := make([]string, 5000)
	for i := range a {
		a[i] = strconv.Itoa(i)
	}
	b := slices.Clone(a)
	b[1], b[len(b)-2] = "first", "last"

	hunks := Diff(a, b, strings.EqualFold)
	if got, kept := apply(a, hunks); !slices.Equal(got, b) || len(hunks) != 1 || kept != 2 {
		t.Errorf("got %d hunks that keep %d lines, want one that keeps the first and the last", len(hunks), kept)
	}
}
