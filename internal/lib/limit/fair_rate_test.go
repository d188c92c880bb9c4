package limit

import (
	"fmt"
	"math/rand/v2"
	"testing"
	"time"
)

func TestShare_SingleClient(t *testing.T) {
	for _, identity := range []string{"", "web"} {
		now := time.Unix(1_800_000_000, 0)
		r := &Rate{PerSecond: 10, Now: func() time.Time { return now }}
		for step, want := range []int{10, 10, 10, 0, 10} {
			got := 0
			for r.AllowFair("", "a", identity, "") == nil {
				got++
			}
			if got != want {
				t.Errorf("%q has %d in step %d, want %d", identity, got, step, want)
			}
			if step != 2 {
				now = now.Add(time.Second)
			}
		}
	}
}

// With fewer busy clients than a burst, a new client is always allowed, and all clients together can use the whole
// rate.
func TestAttack_RateSharedByManyClients(t *testing.T) {
	for seed := range uint64(200) {
		dice := rand.New(rand.NewPCG(seed, 14))
		now, begun := time.Unix(1_800_000_000, 0), time.Unix(1_800_000_000, 0)
		r := &Rate{PerSecond: float64(1 + dice.IntN(50)), Now: func() time.Time { return now }}
		busy, allowed := 1+dice.IntN(int(r.burst())), 0
		storm := func() (source, identity string) {
			i := fmt.Sprint(dice.IntN(busy))
			return [...]string{"bad", "bad" + i, "bad" + i}[seed%3], [...]string{"bad" + i, "bad", ""}[seed%3]
		}
		for i := range 3000 {
			source, identity := storm()
			if r.AllowFair("", source, identity, "") == nil {
				allowed++
			}
			if i%1000 == 999 {
				if err := r.AllowFair("", fmt.Sprint("honest", i), fmt.Sprint("web", i), ""); err != nil {
					t.Fatalf("seed %d: %d busy ones keep another from a rate of %v", seed, busy, r.PerSecond)
				}
				allowed++
			}
			now = now.Add(time.Duration(dice.IntN(int(time.Second)) / 100))
		}
		if most := (1+overdraft)*r.burst() + now.Sub(begun).Seconds()*r.PerSecond; float64(allowed) > most+0.01 {
			t.Errorf("seed %d: %d were allowed, more than %v", seed, allowed, most)
		}
	}
}

func TestAttack_SharedRateWithManyClients(t *testing.T) {
	now := time.Unix(1_800_000_000, 0)
	r := &Rate{PerSecond: 2 * maxBuckets, Now: func() time.Time { return now }}
	for i := range 3 * maxBuckets {
		_ = r.AllowFair("", fmt.Sprint(i), "web", "")
	}
	if n := len(r.buckets[""].usage.byClient); n > maxBuckets+3 {
		t.Errorf("%d parties are remembered", n)
	}
	now = now.Add(10 * time.Second)
	if err := r.AllowFair("", "later", "", ""); err != nil || len(r.buckets[""].usage.byClient) != 1 {
		t.Errorf("%v: %d parties are left", err, len(r.buckets[""].usage.byClient))
	}
}
