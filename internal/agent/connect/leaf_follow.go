package connect

import (
	"context"
	"time"

	"github.com/lictor/lictor/internal/api/v1/caapi"
	"github.com/lictor/lictor/internal/lib/backoff"
)

// Follow calls use with the leaf of a service immediately and after each change, until ctx is done. Then it returns
// nil, otherwise the error that ended the updates. Temporary errors are retried. q.Caller is not required.
func (l *Leafs) Follow(ctx context.Context, q caapi.LeafRead, use func(caapi.Leaf)) error {
	var held *leafEntry // prevents eviction between two reads
	defer func() {
		if held != nil {
			l.release(held)
		}
	}()
	pause := backoff.Backoff{First: 100 * time.Millisecond, Last: 15 * time.Second}
	for {
		var leaf caapi.Leaf
		next, err := l.hold(ctx, &q)
		if err == nil {
			if held != nil {
				l.release(held)
			}
			held = next
			leaf, _, _, err = l.Leaf(ctx, q)
		}
		switch {
		case ctx.Err() != nil:
			return nil
		case retryable(err):
			pause.Wait(ctx)
			continue
		case err != nil:
			return err
		}
		pause.Reset()
		if leaf.ModifyIndex == q.MinIndex {
			continue
		}
		q.MinIndex = leaf.ModifyIndex
		use(leaf)
	}
}

// hold sets q.Caller and returns the entry for q, which needs a call of release.
func (l *Leafs) hold(ctx context.Context, q *caapi.LeafRead) (e *leafEntry, err error) {
	if q.Caller, err = l.Resolve(ctx, q.Token); err != nil {
		return nil, err
	}
	id, err := l.key(ctx, q)
	if err != nil {
		return nil, err
	}
	e = l.acquire(id)
	l.mu.Lock()
	defer l.mu.Unlock()
	e.ofProxy = true
	return e, nil
}
