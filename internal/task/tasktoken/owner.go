// Package tasktoken owns the ACL token of a task, from the login to the logout.
package tasktoken

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"sync"
	"time"

	"github.com/lictor/lictor/internal/lib/errs"
	"github.com/lictor/lictor/internal/lib/logging"
	"github.com/lictor/lictor/internal/lib/notify"
	"github.com/lictor/lictor/internal/task/retry"
	"github.com/lictor/lictor/internal/task/serverlink"
	"github.com/lictor/lictor/internal/task/stopbudget"
)

const (
	loginTimeout = time.Minute // servers queue logins while AWS throttles them

	// minDeniedAge is the minimum age of a token before a denial causes another login: the binding rules that grant the
	// permission may be newer than the token.
	minDeniedAge = time.Minute
)

// Issuer creates and deletes tokens, over HTTP or gRPC.
type Issuer interface {
	// Login logs in once. It returns errs.Denied if the servers do not admit the task. Once it has sent the request,
	// it outlasts ctx by stopbudget.WithGrace, so that a token that is still issued can be logged out.
	Login(ctx context.Context) (logging.Secret, error)
	// Logout deletes a token. An unknown token is no error.
	Logout(ctx context.Context, secret logging.Secret) error
}

// Owner holds the token that all parts of a process use, and replaces it with another login. It is safe for concurrent use.
type Owner struct {
	// OnLogin is called after each login, and must not block. Set it before the first one.
	OnLogin func()
	// Now is the clock for the age of the token.
	Now func() time.Time

	issuer   Issuer // nil for a static token
	log      *slog.Logger
	shared   *sharedToken // may be nil
	keepsOld bool         // other containers use a replaced token until it expires

	busy     chan struct{} // has an element during a login or logout; guards closed and replaced
	closed   bool
	replaced []logging.Secret // valid tokens whose logout has failed

	mu        sync.Mutex // guards the fields below
	secret    logging.Secret
	logins    int
	loginTime time.Time
	failure   error         // of the last login; nil after a success
	changed   notify.Signal // of secret and failure
}

// New returns an owner without a token.
func New(issuer Issuer, log *slog.Logger) *Owner {
	return &Owner{OnLogin: func() {}, Now: time.Now, issuer: issuer, log: log, busy: make(chan struct{}, 1)}
}

// Static returns the owner of a token that is neither replaced nor logged out. The secret is "" without ACLs.
func Static(secret logging.Secret) *Owner {
	o := New(nil, nil)
	o.secret = secret
	return o
}

// Inherit starts with the token that mesh-init has left in a file, if there is one.
func (o *Owner) Inherit(path string) {
	var err error
	if o.shared, err = openShared(path); err != nil {
		o.log.Warn("failed to read the ACL token that mesh-init saved; logging in to get a new one", logging.Err, err)
	}
	o.adopt(o.shared.Secret())
}

// adopt sets a token from the login of another process.
func (o *Owner) adopt(secret logging.Secret) {
	o.mu.Lock()
	defer o.mu.Unlock()
	o.secret, o.loginTime = secret, o.Now()
}

// Secret returns the current token, "" without one.
func (o *Owner) Secret() logging.Secret {
	o.mu.Lock()
	defer o.mu.Unlock()
	return o.secret
}

// Logins returns the number of successful logins of this owner.
func (o *Owner) Logins() int {
	o.mu.Lock()
	defer o.mu.Unlock()
	return o.logins
}

// Failed reports whether the last login has failed.
func (o *Owner) Failed() bool {
	o.mu.Lock()
	defer o.mu.Unlock()
	return o.failure != nil
}

// Replace returns a new token instead of old, which the servers do not know, or is "" before the first login. Concurrent
// callers share a login.
func (o *Owner) Replace(ctx context.Context, old logging.Secret) (logging.Secret, error) {
	err := o.replace(ctx, old, false)
	return o.Secret(), err
}

// ReplaceDenied replaces a token that lacks a permission, unless it is recent.
func (o *Owner) ReplaceDenied(ctx context.Context, old logging.Secret) {
	o.mu.Lock()
	recent := o.Now().Sub(o.loginTime) < minDeniedAge
	o.mu.Unlock()
	if o.issuer == nil || recent {
		return
	}
	if err := o.replace(ctx, old, true); err != nil {
		o.log.Warn("the servers denied the task's ACL token, and logging in again failed", logging.Err, err)
	}
}

// replace logs in unless old was replaced already. A valid old token is logged out.
func (o *Owner) replace(ctx context.Context, old logging.Secret, valid bool) error {
	select {
	case o.busy <- struct{}{}:
		defer func() { <-o.busy }()
	case <-ctx.Done():
		return ctx.Err()
	}
	switch {
	case o.Secret() != old, o.issuer == nil && old == "":
		return nil
	case o.closed:
		return serverlink.ErrLoggedOut
	case ctx.Err() != nil:
		return ctx.Err()
	}
	secret, err := o.login(ctx)
	o.mu.Lock()
	if o.failure = err; err == nil {
		o.secret, o.logins, o.loginTime = secret, o.logins+1, o.Now()
	}
	o.changed.Notify()
	o.mu.Unlock()
	if err != nil {
		return err
	}
	o.OnLogin()
	if valid && !o.keepsOld && old != o.shared.Secret() {
		o.logOutReplaced(ctx, old)
	}
	return nil
}

func (o *Owner) login(ctx context.Context) (logging.Secret, error) {
	if o.issuer == nil {
		return "", errs.New(errs.Denied, "the token is no longer valid, and no auth method is configured to get a new one")
	}
	ctx, cancel := context.WithTimeout(ctx, loginTimeout)
	defer cancel()
	secret, err := o.issuer.Login(ctx)
	switch {
	case err != nil:
		return "", fmt.Errorf("login: %w", err)
	case secret == "":
		return "", errs.New(errs.Internal, "the login response contains no token")
	}
	return secret, nil
}

func (o *Owner) logOutReplaced(ctx context.Context, old logging.Secret) {
	if err := o.logOut(context.WithoutCancel(ctx), old); err != nil {
		o.replaced = append(o.replaced, old)
		o.log.Warn("failed to log out the old token after a new login; retrying when the task stops", logging.Err, err)
	}
}

// logOut makes one attempt. A frozen leader must leave the time for another one at its successor.
func (o *Owner) logOut(ctx context.Context, secret logging.Secret) error {
	ctx, cancel := context.WithTimeout(ctx, stopbudget.Update)
	defer cancel()
	return o.issuer.Logout(ctx, secret)
}

// AwaitDenial waits until a login replaces an invalid token or is denied, and reports whether it was denied.
func (o *Owner) AwaitDenial(ctx context.Context, old logging.Secret) bool {
	for {
		o.mu.Lock()
		token, failure, changed := o.secret, o.failure, o.changed.Next()
		o.mu.Unlock()
		if token != old || failure != nil && errs.KindOf(failure) == errs.Denied {
			return token == old
		}
		select {
		case <-changed:
		case <-ctx.Done():
			return false
		}
	}
}

// Close waits for a login in progress, and logs out the tokens that no other container uses. It retries for at most
// timeout, also if ctx is done. No login is possible afterwards, and further calls do nothing.
func (o *Owner) Close(ctx context.Context, timeout time.Duration) error {
	o.busy <- struct{}{}
	defer func() { <-o.busy }()
	wasClosed := o.closed
	o.closed = true
	if wasClosed || o.issuer == nil {
		return nil
	}
	unused := append(o.shared.release(o.Secret()), o.replaced...)
	return retry.Cleanup(ctx, o.log, timeout, "logout failed", func(ctx context.Context) (err error) {
		for _, secret := range unused {
			err = errors.Join(err, o.logOut(ctx, secret))
		}
		return err
	})
}
