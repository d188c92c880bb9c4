package collect

import (
	"context"
	"errors"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/lictor/lictor/internal/cli/lictor/doctor/facts"
)

func TestReadAhead_ParallelUntilFailure(t *testing.T) {
	const keys = 100
	for failing, want := range map[int]int{-1: keys, 2 * parallelReads: 2 * parallelReads} {
		synctest.Test(t, func(t *testing.T) {
			var list []int
			for n := range 2 * keys {
				list = append(list, n%keys)
			}
			var requests atomic.Int32
			var all map[int]facts.Read[int]
			done := make(chan struct{})
			go func() {
				defer close(done)
				readAhead(t.Context(), &all, list, func(ctx context.Context, key int) (int, error) {
					requests.Add(1)
					if key == failing {
						return 0, errors.New("denied")
					}
					time.Sleep(time.Second)
					if failing >= 0 && key > failing {
						return 0, ctx.Err()
					}
					return -key, nil
				})
			}()
			synctest.Wait()
			open := requests.Load()
			<-done

			if open != parallelReads || len(all) != want || int(requests.Load()) > want+parallelReads+1 || all[1].Value() != -1 {
				t.Errorf("readAhead() reads %d facts with %d requests, %d at a time, want %d and %d at a time", len(all), requests.Load(), open,
					want, parallelReads)
			}
		})
	}
}
