package collect

import (
	"context"
	"sync"
	"time"

	"golang.org/x/sync/errgroup"

	"github.com/lictor/lictor/internal/cli/lictor/doctor/facts"
)

// parallelReads hides the round trips through a tunnel. Servers accept many more connections from one address.
const parallelReads = 8

// readAhead adds the facts of keys to a map, with several requests at a time. The loop that follows finds them with onceFor.
//
// That loop also handles all failures, so readAhead stores none, stops at the first, and leaves it half of the check's time. It is for
// the servers only: AWS limits the rate of an account, which the logins of its tasks need too.
func readAhead[K comparable, T any](
	ctx context.Context, all *map[K]facts.Read[T], keys []K, read func(context.Context, K) (T, error),
) {
	if deadline, ok := ctx.Deadline(); ok {
		var cancel context.CancelFunc
		ctx, cancel = context.WithTimeout(ctx, time.Until(deadline)/2)
		defer cancel()
	}
	var missing []K
	seen := map[K]bool{}
	for _, key := range keys {
		if !seen[key] && !(*all)[key].Done() {
			missing = append(missing, key)
		}
		seen[key] = true
	}
	if len(missing) < parallelReads {
		return
	}

	var mu sync.Mutex // guards all
	group, ctx := errgroup.WithContext(ctx)
	group.SetLimit(parallelReads)
	for _, key := range missing {
		if ctx.Err() != nil {
			break
		}
		group.Go(func() error {
			value, err := read(ctx, key)
			if err != nil {
				return err
			}
			mu.Lock()
			defer mu.Unlock()
			onceFor(all, key, func() (T, error) { return value, nil })
			return nil
		})
	}
	_ = group.Wait()
}
