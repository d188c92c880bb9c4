package kvapi

import (
	"context"

	"github.com/lictor/lictor/internal/api/operation"
	"github.com/lictor/lictor/internal/cluster/fsm"
	"github.com/lictor/lictor/internal/lib/errs"
	"github.com/lictor/lictor/internal/model/kv"
)

// A client that reads its own session on a key takes the lock for its own, even after an error. If the bucket of managed servers
// lacks that write, a recovery gives the lock to a second client. So no lock is acquired that the bucket may not get.
var errLockNotSaved = errs.New(errs.Unavailable, "the lock was not acquired: the servers cannot save writes in their bucket, "+
	"so after their loss it could have two holders. Retry later; lictor doctor shows the cause")

// Bucket is the S3 bucket of managed servers (decision 155).
type Bucket interface {
	// Await returns once the bucket has all applied writes, or an error with the reason NOT_SAVED.
	Await(ctx context.Context) error
	// Failing reports whether uploads fail.
	Failing() bool
}

// checkLock reports whether op acquires a lock that a bucket has to save, and returns errLockNotSaved while it cannot.
func checkLock(b *operation.Backend, bucket Bucket, op *fsm.KVOp) (acquires bool, err error) {
	if bucket == nil || op == nil || op.Verb != kv.Lock {
		return false, nil
	}
	pair, _, err := b.Store.Read().KV(nil, op.Pair.Scope, op.Pair.Key)
	if err != nil || pair != nil && pair.Session != "" && pair.Session == op.Pair.Session {
		return false, err
	}
	if bucket.Failing() {
		return false, errLockNotSaved
	}
	return true, nil
}

// saveLock waits until the bucket has op. If uploads have begun to fail since checkLock, it releases a newly acquired lock.
func (e *KVs) saveLock(ctx context.Context, op fsm.KVOp, acquired bool) error {
	err := e.Bucket.Await(ctx)
	if err == nil || !acquired || ctx.Err() != nil { // a client that has given up may have read the key, and use the lock
		return err
	}

	op.Verb = kv.Unlock
	if _, failed := e.Raft.Propose(ctx, op); failed != nil && errs.KindOf(failed) != errs.Conflict {
		return err
	}
	return errLockNotSaved
}
