package tasktoken

import (
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"net/http"
	"os"
	"time"

	"github.com/hashicorp/consul/api"

	"github.com/lictor/lictor/internal/lib/backoff"
	"github.com/lictor/lictor/internal/lib/logging"
	"github.com/lictor/lictor/internal/model/reason"
	"github.com/lictor/lictor/internal/task/serverlink"
)

const (
	recheckInterval = time.Minute // for the tokens of a task with a client agent
	renewEarly      = 3           // a token is renewed after 1/renewEarly of its lifetime
)

// Renew renews the token until ctx is done. If that is impossible, because its maximum lifetime is over or the servers do not
// support renewals, it logs in again while the old token is still valid.
func (t *IAM) Renew(ctx context.Context) {
	pause := backoff.Backoff{First: time.Second, Last: 10 * time.Second}
	for t.issuer != nil && t.awaitDue(ctx) {
		if err := t.renewIfDue(ctx); err != nil && ctx.Err() == nil {
			wait := pause.Next()
			t.schedule(wait)
			t.log.Warn("failed to renew the task's ACL token", "file", t.request.file, logging.Err, err, "retry_in", wait.Round(time.Millisecond))
		} else {
			pause.Reset()
		}
	}
}

// Recheck makes Renew check at once whether the servers know the token.
func (t *IAM) Recheck() { t.schedule(0) }

// schedule sets the time until the next check, unless an earlier one is scheduled.
func (t *IAM) schedule(wait time.Duration) {
	t.state.Lock()
	defer t.state.Unlock()
	if due := time.Now().Add(wait); t.due.IsZero() || due.Before(t.due) {
		t.due = due
		t.rescheduled.Notify()
	}
}

// awaitDue waits for the next check, and reports false if ctx is done.
func (t *IAM) awaitDue(ctx context.Context) bool {
	var recheck <-chan time.Time
	if t.request.file != "" { // with a client agent nothing else notices a deleted token, with which Envoy denies all callers
		recheck = time.After(recheckInterval)
	}
	for ctx.Err() == nil {
		t.state.Lock()
		wait, rescheduled := time.Until(t.due), t.rescheduled.Next()
		if wait <= 0 {
			t.due = time.Time{}
		}
		t.state.Unlock()
		if wait <= 0 {
			return true
		}
		select {
		case <-time.After(wait):
		case <-rescheduled:
		case <-recheck:
			return true
		case <-ctx.Done():
		}
	}
	return false
}

// renewIfDue renews or replaces the token if necessary, and schedules the next check.
func (t *IAM) renewIfDue(ctx context.Context) error {
	if err := t.readFile(); errors.Is(err, os.ErrNotExist) {
		t.schedule(recheckInterval) // the agent may get its token in another way
		return nil
	} else if err != nil {
		return err
	}
	secret := t.Secret()
	servers, link, err := t.client(secret)
	if err != nil {
		return err
	}
	token, _, err := servers.ACL().TokenReadSelf((&api.QueryOptions{}).WithContext(ctx))
	if reason.TokenUnknown(err) {
		return t.replace(ctx, secret, false)
	}
	if err != nil {
		return err
	}
	t.state.Lock()
	if token.AuthMethod != "" { // flags of the agent's container may have set the method and the partition
		t.request.method = token.AuthMethod
		t.request.setPartition(token.Partition)
	}
	t.state.Unlock()
	if wait := t.untilDue(link, token); wait > 0 {
		t.schedule(wait)
		return nil
	}
	renewed, err := renew(ctx, servers)
	if errors.Is(err, errNotRenewable) {
		return t.replace(ctx, secret, true)
	}
	if err != nil {
		return err
	}
	left := link.Until(*renewed.ExpirationTime)
	t.log.Info("token renewed", "file", t.request.file, "expires_in", left.Round(time.Second))
	t.schedule(max(left/renewEarly, time.Second))
	return nil
}

// untilDue returns the time until a token has to be renewed or checked again, 0 if that is now.
func (t *IAM) untilDue(link *serverlink.Link, token *api.ACLToken) time.Duration {
	if token.ExpirationTime == nil {
		if t.request.file == "" {
			return time.Hour // the check of the registration notices a deleted token
		}
		return recheckInterval
	}
	life := token.ExpirationTime.Sub(token.CreateTime)
	if token.ExpirationTTL > 0 {
		life = token.ExpirationTTL
	}
	if early := link.Until(*token.ExpirationTime) - (life - life/renewEarly); early > 0 {
		return early + rand.N(life/10+1) //nolint:gosec // jitter
	}
	return 0
}

// errNotRenewable means that a new login is necessary.
var errNotRenewable = errors.New("the token cannot be renewed")

// renew renews the client's own token.
func renew(ctx context.Context, servers *api.Client) (*api.ACLToken, error) {
	var token api.ACLToken
	_, err := servers.Raw().Write("/v1/acl/token/renew", nil, &token, (&api.WriteOptions{}).WithContext(ctx))
	var status api.StatusError
	if errors.As(err, &status) {
		switch status.Code {
		case http.StatusBadRequest, http.StatusForbidden, http.StatusNotFound, http.StatusMethodNotAllowed:
			return nil, fmt.Errorf("%w: %w", errNotRenewable, err)
		}
	}
	if err == nil && token.ExpirationTime == nil {
		return nil, errNotRenewable
	}
	return &token, err
}
