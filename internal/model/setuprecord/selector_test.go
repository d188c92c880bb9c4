package setuprecord

import "testing"

func TestNarrows(t *testing.T) {
	const base = `kind == "a"`
	for selector, want := range map[string]bool{
		base:                                   true,
		base + ` and (x == 1 or x == 2)`:       true,
		base + ` and x == "b or c"`:            true,
		`x == 1 and ` + base:                   true,
		Limit(base, AnyOf([]string{"x == 1"})): true,
		base + ` and x == 1 or x == 2`:         false,
		base + ` and x == "(" or x == 2`:       false,
		`x == 1 or x == 2 and ` + base:         false,
		`x == 1`:                               false,
		``:                                     false,
	} {
		if got := Narrows(selector, base); got != want {
			t.Errorf("Narrows(%q) = %t, want %t", selector, got, want)
		}
	}
}

func TestLimit(t *testing.T) {
	limit := AnyOf([]string{"y", "x"})
	for selector, want := range map[string]string{
		"":                        "(x) or (y)",
		"a":                       "a and ((x) or (y))",
		"a or b":                  "(a or b) and ((x) or (y))",
		"a or b and ((x) or (y))": "(a or b and ((x) or (y))) and ((x) or (y))",
	} {
		if got := Limit(selector, limit); got != want || Limit(got, limit) != want {
			t.Errorf("Limit(%q) = %q, and then %q, want %q", selector, got, Limit(got, limit), want)
		}
	}
}
