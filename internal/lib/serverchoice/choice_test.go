package serverchoice

import (
	"slices"
	"testing"
	"testing/synctest"
	"time"
)

var three = []string{"a", "b", "c"}

func TestChoice_SameServerForMinutes(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var c Choice
		used := map[string]bool{}
		for range 100 {
			first := c.Order(three)[0]
			time.Sleep(reuseTime - time.Second)
			if got := c.Order([]string{"c", "b", "a", "a"}); got[0] != first || len(got) != 3 {
				t.Fatalf("Order() = %q, want three servers that start with %s", got, first)
			}
			used[first] = true
			time.Sleep(reuseTime)
		}
		if len(used) != 3 {
			t.Errorf("the first servers were %v, want all three", used)
		}
	})
}

func TestChoice_Failures(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var c Choice
		first := c.Order(three)[0]
		c.Failed(first)
		if got := c.Order(three); got[2] != first {
			t.Errorf("Order() = %q after a failure of %s, want it last", got, first)
		}
		for _, addr := range []string{"a", "c", "b", "a"} {
			c.Failed(addr)
		}
		if got, want := c.Order(three), []string{"c", "b", "a"}; !slices.Equal(got, want) {
			t.Errorf("Order() = %q after failures of all, want %q", got, want)
		}
		if got := c.Order([]string{"a", "b", "new"}); got[0] != "new" {
			t.Errorf("Order() = %q after the current server was replaced, want the new one first", got)
		}
		time.Sleep(reuseTime)
		if c.Order(three); len(c.failures) > 0 {
			t.Errorf("failures after %v: %v, want none", reuseTime, c.failures)
		}
		if got := c.Order(nil); got != nil {
			t.Errorf("Order(nil) = %q", got)
		}
	})
}
