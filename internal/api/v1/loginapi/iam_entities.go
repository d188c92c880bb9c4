package loginapi

import (
	"context"
	"log/slog"
	"sync/atomic"
	"time"

	"github.com/lictor/lictor/internal/api/operation"
	"github.com/lictor/lictor/internal/cluster/fsm"
	"github.com/lictor/lictor/internal/lib/logging"
	"github.com/lictor/lictor/internal/model/authmethod"
)

const (
	// entityRefresh is the age from which a login stores an unchanged response of IAM again.
	entityRefresh = time.Hour
	// fallbackNotice is how long the use of a stored response is reported if no further login calls IAM.
	fallbackNotice = time.Hour
)

// IAMEntities implements awsiam.Entities with the replicated state. Both exported fields are required.
type IAMEntities struct {
	*operation.Backend
	Log *slog.Logger

	fallback atomic.Pointer[time.Time] // the last one; nil once IAM has responded
}

// Last implements awsiam.Entities.
func (e *IAMEntities) Last(key string) *authmethod.IAMEntity {
	last, _ := e.Store.Read().IAMEntity(key) // nil after an error
	return last
}

// Update implements awsiam.Entities. A caller cannot prevent the write by disconnecting.
func (e *IAMEntities) Update(ctx context.Context, response authmethod.IAMEntity) error {
	e.fallback.Store(nil)
	last := e.Last(response.Key)
	if last == nil || last.SameResponse(&response) {
		return nil
	}
	ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), loginTimeout)
	defer cancel()
	_, err := e.Raft.Propose(ctx, fsm.IAMEntitySet{Entity: response})
	return err
}

// NoteFallback implements awsiam.Entities.
func (e *IAMEntities) NoteFallback(stored *authmethod.IAMEntity, outage error) {
	e.fallback.Store(new(e.Time()))
	e.Log.Warn("AWS IAM is unavailable; a login uses its last response", "principal", stored.ARN, "from", stored.Time, logging.Err, outage)
}

// LastFallback returns when a login has last used a stored response. It is zero if that is long ago, or IAM has responded since.
func (e *IAMEntities) LastFallback() time.Time {
	if last := e.fallback.Load(); last != nil && e.Time().Sub(*last) < fallbackNotice {
		return *last
	}
	return time.Time{}
}

// entityToStore returns the response of IAM that a login stores with its token, or nil.
func (e *Logins) entityToStore(response *authmethod.IAMEntity) *authmethod.IAMEntity {
	if response == nil {
		return nil
	}
	last, _ := e.Store.Read().IAMEntity(response.Key) // nil after an error
	if last != nil && last.Host == response.Host && response.Time.Sub(last.Time) < entityRefresh {
		return nil
	}
	return response
}
