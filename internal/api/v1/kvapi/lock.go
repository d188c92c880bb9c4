package kvapi

import (
	"bytes"
	"context"
	"io"
	"maps"
	"net/http"
	"net/url"

	"github.com/lictor/lictor/internal/api/httpserver"
	"github.com/lictor/lictor/internal/api/operation"
	"github.com/lictor/lictor/internal/cluster/fsm"
	"github.com/lictor/lictor/internal/lib/apiclient"
	"github.com/lictor/lictor/internal/lib/errs"
	"github.com/lictor/lictor/internal/model/kv"
)

// A client that reads its own session on a key takes the lock for its own, even after an error. If the bucket of managed servers
// lacks that write, a recovery gives the lock to a second client. So no lock is acquired that the bucket may not get.
var errLockNotSaved = errs.New(errs.Unavailable, "the lock was not acquired: the servers cannot save writes in their bucket, "+
	"so after their loss it could have two holders. Retry later; lictor doctor shows the cause")

// Bucket is the S3 bucket of managed servers (decision 155).
type Bucket interface {
	httpserver.Bucket
	// AcceptsUploads waits while that is in doubt.
	AcceptsUploads(ctx context.Context) bool
}

// holdsLock reports whether the session of op has the lock already.
func holdsLock(b *operation.Backend, op *fsm.KVOp) bool {
	pair, _, err := b.Store.Read().KV(nil, op.Pair.Scope, op.Pair.Key)
	return err == nil && pair != nil && pair.Session != "" && pair.Session == op.Pair.Session
}

// checkLock returns errLockNotSaved if op acquires a lock while uploads fail. bucket and op may be nil.
func checkLock(ctx context.Context, b *operation.Backend, bucket Bucket, op *fsm.KVOp) error {
	if bucket == nil || op == nil || op.Verb != kv.Lock || holdsLock(b, op) || bucket.AcceptsUploads(ctx) {
		return nil
	}
	return errLockNotSaved
}

// acquireSaved handles ?acquire on managed servers. If uploads begin to fail after checkLock, it releases the lock again.
func (a *API) acquireSaved(r *httpserver.Request, op fsm.KVOp) (bool, error) {
	r.NoWait = true
	wasHeld := holdsLock(a.KVs.Backend, &op)
	acquired, err := a.KVs.Write(r.Context(), r.Caller, op)
	if !acquired {
		return false, err
	}

	err = a.KVs.Bucket.Await(r.Context())
	hasLeft := r.Context().Err() != nil // such a client may have read the key since, and use the lock
	if err != nil && !wasHeld && !hasLeft && a.release(r, op) {
		return false, errLockNotSaved
	}
	return err == nil, err
}

// release sends the request again with ?release, and reports whether that is in force. Another server may lead by now.
func (a *API) release(r *httpserver.Request, op fsm.KVOp) bool {
	query := maps.Clone(r.Query)
	query.Del("acquire")
	query.Set("release", op.Pair.Session)
	query.Set("partition", r.Scope.Partition)
	query.Set("ns", r.Scope.Namespace)
	req := (&http.Request{
		Method: http.MethodPut,
		URL:    &url.URL{Scheme: "http", Host: "agent", Path: r.URL.Path, RawPath: r.URL.RawPath, RawQuery: query.Encode()},
		Header: http.Header{"X-Consul-Token": {r.Token.Reveal()}, apiclient.UnsavedHeader: {apiclient.WithResult}},
		Body:   io.NopCloser(bytes.NewReader(op.Pair.Value)), ContentLength: int64(len(op.Pair.Value)),
	}).WithContext(r.Context())

	res, err := a.Own.RoundTrip(req)
	if err != nil {
		return false
	}
	defer res.Body.Close()
	return res.StatusCode == http.StatusOK || res.StatusCode == http.StatusAccepted
}
