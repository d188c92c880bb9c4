package connect

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"log/slog"
	"net"
	"net/http"
	"reflect"
	"strconv"
	"sync"
	"time"

	"github.com/lictor/lictor/internal/agent/servers"
	"github.com/lictor/lictor/internal/api/operation"
	"github.com/lictor/lictor/internal/api/v1/caapi"
	"github.com/lictor/lictor/internal/lib/backoff"
	"github.com/lictor/lictor/internal/lib/errs"
	"github.com/lictor/lictor/internal/lib/notify"
	"github.com/lictor/lictor/internal/model/acl"
)

const (
	rootsWait          = 5 * time.Minute // of a blocking query
	rootsTimeoutMargin = 30 * time.Second
	maxWait            = 10 * time.Minute // for callers of this agent
	initialWait        = 7 * time.Second  // for callers without MinIndex, before the first response
)

// Roots keeps the roots of the mesh CA up to date by blocking queries. Servers and Log are required.
type Roots struct {
	Servers servers.Pool
	Log     *slog.Logger

	mu       sync.Mutex // guards the fields below
	list     caapi.CARootList
	index    uint64 // index of list on the servers; 0 before the first response
	changed  notify.Signal
	rejected chan struct{} // capacity 1; may be nil
}

// Run watches the roots until ctx is done.
func (r *Roots) Run(ctx context.Context) error {
	pause := backoff.Backoff{First: 200 * time.Millisecond, Last: 20 * time.Second}
	for index := uint64(0); ctx.Err() == nil; {
		var err error
		if index, err = r.poll(ctx, index); err != nil {
			if ctx.Err() == nil {
				r.Log.Debug("failed to read the roots of the mesh CA", "error", err)
			}
			pause.Wait(ctx)
			continue
		}
		pause.Reset()
	}
	return nil
}

// poll sends a blocking query to one server after the other until one responds, and returns the new index. After an
// error the index starts again at 0, since rebuilt servers have lower indexes.
func (r *Roots) poll(ctx context.Context, index uint64) (uint64, error) {
	err := servers.ErrNoServers
	for _, addr := range r.Servers.Addrs() {
		if index, err = r.pollServer(ctx, addr, index); err == nil || ctx.Err() != nil {
			return index, err
		}
	}
	return 0, err
}

func (r *Roots) pollServer(ctx context.Context, addr string, index uint64) (uint64, error) {
	ctx, cancel := context.WithTimeout(ctx, rootsWait+rootsWait/16+rootsTimeoutMargin)
	defer cancel()
	path := fmt.Sprintf("/v1/connect/ca/roots?index=%d&wait=%s", index, rootsWait)
	var list caapi.CARootList
	header, err := servers.Call(ctx, r.Servers.Client, addr, http.MethodGet, path, nil, nil, &list)
	if err != nil {
		r.recordRejection(err)
		return 0, err
	}
	if index, err = strconv.ParseUint(header.Get("X-Consul-Index"), 10, 64); err != nil || index == 0 {
		return 0, errors.New("the server's response with the mesh CA roots has no valid X-Consul-Index header")
	}
	r.set(list, index)
	return index, nil
}

// set stores the roots with the index on the server.
func (r *Roots) set(list caapi.CARootList, index uint64) {
	r.mu.Lock()
	defer r.mu.Unlock()
	// Restored roots may have the same index. A caller that has begun to wait at unknownIndex has not seen the list yet.
	if !reflect.DeepEqual(list, r.list) || r.index <= unknownIndex && index != r.index {
		r.changed.Notify()
	}
	r.list, r.index = list, index
}

// unknownIndex is the index of roots from auto_encrypt.
const unknownIndex = 1

// setUnlessChanged stores the roots of an auto_encrypt response. changed is from before the request: roots that the watch has
// received since then may be newer, and it would not receive them again until its query times out.
func (r *Roots) setUnlessChanged(list caapi.CARootList, changed <-chan struct{}) {
	r.mu.Lock()
	defer r.mu.Unlock()
	select {
	case <-changed:
		return
	default:
	}
	if list.TrustDomain == r.list.TrustDomain {
		list.Generations = r.list.Generations // not in the response
	}
	if !reflect.DeepEqual(list, r.list) {
		r.list, r.index = list, unknownIndex
		r.changed.Notify()
	}
}

// recordRejection notifies AutoEncrypt if a server rejected this agent's certificate, which is reported as a TLS alert
// (RFC 8446 section 6).
func (r *Roots) recordRejection(err error) {
	var alert *net.OpError
	if !errors.As(err, &alert) || alert.Op != "remote error" {
		return
	}
	r.mu.Lock()
	defer r.mu.Unlock()
	select {
	case r.rejected <- struct{}{}:
	default: // nothing waits, or the notification is already pending
	}
}

// rejections returns the channel for notifications about a rejected certificate.
func (r *Roots) rejections() <-chan struct{} {
	r.mu.Lock()
	defer r.mu.Unlock()
	if r.rejected == nil {
		r.rejected = make(chan struct{}, 1)
	}
	return r.rejected
}

// current returns the latest roots and a channel closed on the next change.
func (r *Roots) current() (caapi.CARootList, uint64, <-chan struct{}) {
	r.mu.Lock()
	defer r.mu.Unlock()
	return r.list, r.index, r.changed.Next()
}

// List has the contract of caapi.CARoots, and returns the cached roots. Before the first response it returns
// errs.Unavailable.
func (r *Roots) List(ctx context.Context, _ acl.Caller, read operation.Read) (caapi.CARootList, operation.Meta, error) {
	wait := min(cmp.Or(read.MaxWait, rootsWait), maxWait)
	if read.MinIndex == 0 {
		wait = initialWait
	}
	ends, cancel := context.WithTimeout(ctx, wait)
	defer cancel()
	for {
		list, index, changed := r.current()
		if index > read.MinIndex || index > 0 && ends.Err() != nil {
			return list, operation.Meta{Index: index, KnownLeader: true}, nil
		}
		select {
		case <-changed:
			read.MinIndex = 0 // changed roots are returned whatever their index: restored ones may have a lower one
		case <-ends.Done():
			if ctx.Err() != nil {
				return caapi.CARootList{}, operation.Meta{}, ctx.Err()
			}
			if index == 0 {
				return caapi.CARootList{}, operation.Meta{}, errs.New(errs.Unavailable, "this agent has not received the mesh CA roots from the "+
					"servers yet; try again")
			}
		}
	}
}
