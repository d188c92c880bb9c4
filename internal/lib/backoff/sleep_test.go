package backoff

import (
	"context"
	"testing"
	"testing/synctest"
	"time"
)

func TestFor(t *testing.T) {
	for _, tc := range []struct {
		name     string
		wait     time.Duration
		deadline time.Duration
		whole    bool
		took     time.Duration
	}{
		{"the time is over first", time.Minute, time.Hour, true, time.Minute},
		{"the context is done first", time.Hour, time.Minute, false, time.Minute},
		{"no time", 0, time.Hour, true, 0},
		{"a context that is done", time.Hour, 0, false, 0},
	} {
		t.Run(tc.name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				ctx, stop := context.WithTimeout(t.Context(), tc.deadline)
				defer stop()
				began := time.Now()
				if whole := For(ctx, tc.wait); whole != tc.whole || time.Since(began) != tc.took {
					t.Errorf("waited %v, to the end: %v", time.Since(began), whole)
				}
			})
		})
	}
}

func TestBackoff_Bounds(t *testing.T) {
	for range 50 {
		b := Backoff{First: time.Second, Last: 5 * time.Second}
		for _, bound := range []time.Duration{1, 2, 4, 5, 5, 0, 1, 2} {
			if bound *= time.Second; bound == 0 {
				b.Reset()
			} else if d := b.Next(); d < bound/2 || d > bound {
				t.Fatalf("a wait of %v where %v is the bound", d, bound)
			}
		}
	}
}

func TestBackoff_ContextEnds(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		b := Backoff{First: time.Second, Last: time.Minute}
		began := time.Now()
		if took := time.Since(began); !b.Wait(t.Context()) || took > time.Second {
			t.Errorf("the first wait took %v", took)
		}
		ctx, stop := context.WithCancel(t.Context())
		stop()
		began = time.Now()
		if b.Wait(ctx) || time.Since(began) != 0 {
			t.Error("it waits though the context is done")
		}
	})
}
