package plural

import "testing"

func TestCount(t *testing.T) {
	for n, want := range map[int]string{0: "0 calls", 1: "1 call", 2: "2 calls", 21: "21 calls"} {
		if got := Count(n, "call"); got != want {
			t.Errorf("Count(%d, call) = %q, want %q", n, got, want)
		}
	}
}

func TestList(t *testing.T) {
	for limit, want := range map[int]string{1: "a and 2 more", 2: "a, b and 1 more", 3: "a, b, c", 4: "a, b, c"} {
		if got := List([]string{"a", "b", "c"}, limit); got != want {
			t.Errorf("List with the limit %d = %q, want %q", limit, got, want)
		}
	}
}
