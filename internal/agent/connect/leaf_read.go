package connect

import (
	"cmp"
	"context"
	"math/rand/v2"
	"time"

	"github.com/lictor/lictor/internal/api/operation"
	"github.com/lictor/lictor/internal/api/v1/caapi"
	"github.com/lictor/lictor/internal/lib/errs"
	"github.com/lictor/lictor/internal/model/ca"
)

// Leaf returns the leaf of a service with its index and age; hit reports whether it was cached. With a MinIndex it
// waits for a leaf with a higher index, up to the maximum wait. While servers cannot sign, a leaf due for renewal is
// returned until it expires. The caller needs the permission for the leaf, also at the end of a wait. Errors are the
// same as from caapi.Leafs.
func (l *Leafs) Leaf(ctx context.Context, q caapi.LeafRead) (leaf caapi.Leaf, age time.Duration, hit bool, err error) {
	if err := q.Authorize(q.Caller); err != nil {
		return leaf, 0, false, err
	}
	id, err := l.key(ctx, &q)
	if err != nil {
		return leaf, 0, false, err
	}
	e := l.acquire(id)
	defer l.release(e)
	v, hit, err := l.await(ctx, e, id, q)
	if err != nil {
		return leaf, 0, false, err
	}
	return *v.leaf, v.age, hit, nil
}

// key returns the cache key for a request.
func (l *Leafs) key(ctx context.Context, q *caapi.LeafRead) (leafKey, error) {
	id := leafKey{ca.ServiceID{Datacenter: l.Datacenter, Service: q.Service, Scope: q.Scope, MeshGateway: q.Service == ""}, q.CSR, ""}
	if t := q.Caller.Token; t != nil && t.AuthMethod != "" {
		id.accessor = t.AccessorID
	} else if q.HasSidecarName() {
		id.accessor = q.Caller.AccessorID
	}
	if err := id.Check(); err != nil {
		return id, err
	}
	var err error
	id.TrustDomain, err = l.trustDomain(ctx)
	return id, err
}

// await returns a view with a leaf. After each wait the caller's permission is checked again.
func (l *Leafs) await(ctx context.Context, e *leafEntry, id leafKey, q caapi.LeafRead) (v leafView, hit bool, err error) {
	ends, cancel := context.WithTimeout(ctx, leafWait(q.Read))
	defer cancel()
	var failed error
	for hit = true; ; {
		over := ends.Err() != nil
		v = l.view(e, !over)
		resting := v.due && !v.signing && !v.mustSign
		switch {
		case v.mustSign:
			if failed = l.renew(ends, e, id, q.Token); failed != nil && !retryable(failed) && ctx.Err() == nil {
				return v, false, failed
			}
			hit = false
			continue
		case v.leaf != nil && (over || v.leaf.ModifyIndex != q.MinIndex && (!v.due || resting)):
			return v, hit, ctx.Err()
		case over:
			return v, false, cmp.Or(ctx.Err(), failed, error(errNoLeaf))
		}
		if err := l.wait(ctx, ends, &q, v); err != nil {
			return v, false, err
		}
	}
}

var errNoLeaf = errs.New(errs.Unavailable, "timed out waiting for a server to sign the leaf certificate")

// wait returns when the entry may have changed. It returns an error if the caller has no permission before or after the
// wait.
func (l *Leafs) wait(ctx, ends context.Context, q *caapi.LeafRead, v leafView) error {
	var rights <-chan struct{}
	if l.Changed != nil && !q.Watched {
		rights = l.Changed(q.Caller.AccessorID)
	}
	if err := l.authorize(ctx, q); err != nil {
		return err
	}
	if t := q.Caller.Token; t != nil && t.ExpirationTime != nil {
		v.wait = min(v.wait, max(time.Second, t.ExpirationTime.Sub(l.now()))) // the server's clock, which decides about the expiry, may be behind
	}
	timer := time.NewTimer(v.wait)
	defer timer.Stop()
	select {
	case <-timer.C:
	case <-v.changed:
	case <-rights:
	case <-ends.Done():
	}
	return l.authorize(ctx, q)
}

// authorize looks up the caller again and checks the permission.
func (l *Leafs) authorize(ctx context.Context, q *caapi.LeafRead) error {
	now, err := l.Resolve(ctx, q.Token)
	if err != nil {
		return err
	}
	now.PermissionChecked = q.Caller.PermissionChecked
	q.Caller = now
	return q.Authorize(now)
}

// leafWait returns the time limit of a read.
func leafWait(r operation.Read) time.Duration {
	if r.MinIndex == 0 {
		return leafTimeout
	}
	d := min(cmp.Or(r.MaxWait, rootsWait), maxWait)
	return d + rand.N(d/16+1)
}
