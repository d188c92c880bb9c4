package admission

import (
	"sync"
	"testing"
	"testing/synctest"
	"time"
)

func TestPace_Batches(t *testing.T) {
	const backlog = 10 * time.Millisecond
	for woken, passes := range map[int]time.Duration{1: 1, paceSlots: 1, paceSlots + 1: 2, 10 * paceSlots: 10} {
		synctest.Test(t, func(t *testing.T) {
			slots, began := make(chan struct{}, cap(paced)), time.Now()
			var all sync.WaitGroup
			for range woken {
				all.Go(func() { pace(slots, func() { <-time.After(backlog) }) })
			}
			all.Wait()
			if took := time.Since(began); took != passes*backlog {
				t.Errorf("%d goroutines have continued after %v, want %v", woken, took, passes*backlog)
			}
		})
	}
}
