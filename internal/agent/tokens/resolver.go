// Package tokens resolves tokens on client agents: it caches what servers return, and applies the changes that they push.
package tokens

import (
	"cmp"
	"context"
	"crypto/sha256"
	"log/slog"
	"sync"
	"time"

	"github.com/lictor/lictor/internal/agent/servers"
	"github.com/lictor/lictor/internal/api/operation"
	"github.com/lictor/lictor/internal/lib/backoff"
	"github.com/lictor/lictor/internal/lib/errs"
	"github.com/lictor/lictor/internal/lib/logging"
	"github.com/lictor/lictor/internal/lib/notify"
	"github.com/lictor/lictor/internal/lib/stall"
	"github.com/lictor/lictor/internal/model/acl"
	"github.com/lictor/lictor/internal/model/reason"
	"github.com/lictor/lictor/internal/model/tenancy"
)

// The values of acl.down_policy, which applies while no server is available.
const (
	DownAllow       = "allow"
	DownDeny        = "deny"
	DownExtendCache = "extend-cache" // use cached tokens of any age
	DownAsyncCache  = "async-cache"  // the same, without waiting for servers if a token is cached
)

// downAccessor is the accessor ID of callers under the down policies allow and deny. Released built-in proxies match it in a denial.
const downAccessor = "primary-dc-down"

const (
	defaultTTL  = 30 * time.Second
	defaultHold = 7 * time.Second
	maxCached   = 4096 // tokens
	maxLookups  = 64   // concurrent lookups

	// outageBackoff is the time after a failed lookup in which cached tokens are used without another lookup.
	outageBackoff = 250 * time.Millisecond
	// asyncWait is how long async-cache waits for the lookup of a changed token.
	asyncWait = 250 * time.Millisecond
	// attempts limits the repetitions of a lookup because of changes in the meantime.
	attempts = 3
	// attemptsWithStalls limits the repetitions of a lookup because this agent has stalled.
	attemptsWithStalls = 5
	// reconnectTime is the time after a stall in which lookups can fail on connections that have timed out during the stall.
	reconnectTime = time.Second
)

// Resolver authenticates requests to this agent's endpoints by looking up tokens on servers. Notifications from servers
// invalidate cached tokens, so that revoked tokens are rejected immediately. Without a connection for notifications,
// tokens are verified for each request. Unknown tokens are never cached. Set the fields before the first use. Fields
// described with a meaning for their zero value are optional.
type Resolver struct {
	Servers            servers.Pool
	Enabled            bool   // false allows all requests
	DefaultPolicyAllow bool   // applies without a matching rule
	DownPolicy         string // "" means DownExtendCache
	NodeName           string // of this agent
	Partition          string // of this agent; "" means default
	Log                *slog.Logger
	Recovery           func() logging.Secret // this agent's recovery token; nil or "" means none
	Now                func() time.Time      // nil means time.Now
	Stalls             *stall.Detector       // of this agent; nil means that it never stalls
	// RegistrationsLost is called when servers may have lost the registrations of this agent: after an interruption, or after a
	// snapshot was restored. It may be nil.
	RegistrationsLost func()

	// SendCalls sends this agent's call counts to a server that requested them. Nil disables such requests.
	SendCalls func(ctx context.Context, addr string)

	// How long a token is cached without another lookup; 0 means 30 s. The shortest applies, since a lookup returns the
	// token with its policies and roles.
	TokenTTL, PolicyTTL, RoleTTL time.Duration
	// Hold is how long requests with an uncached token wait for a server before the down policy applies; 0 means 7 s.
	Hold time.Duration

	once        sync.Once
	lookupSlots chan struct{} // holds an element per active lookup

	interruptionLogged bool // the interruption of notifications was logged; used only by Run

	mu            sync.Mutex // guards the fields below
	cache         map[secretKey]*cachedToken
	lostTokens    map[secretKey]lostToken   // tokens that servers lost with their data
	expiredTokens map[secretKey]grantsKey   // tokens that have expired, and were not deleted before
	replacements  map[secretKey]replacement // see ReplaceToken
	lookups       map[secretKey]*lookup
	connected     bool // connected to a server for notifications
	changed       notify.Signal
	lastFailure   time.Time // last failed lookup; zero after a success
	outageStart   time.Time // first failed lookup after a success
	stats         ResolverStats
}

// ResolverStats are statistics of a Resolver.
type ResolverStats struct {
	Hits, Misses uint64 // requests with a valid cached token, and all others
	Changes      uint64 // number of notifications
	Cached       int    // number of cached tokens
	Live         bool   // connected to a server for notifications
}

// Stats returns the current statistics.
func (r *Resolver) Stats() ResolverStats {
	r.mu.Lock()
	defer r.mu.Unlock()
	s := r.stats
	s.Cached, s.Live = len(r.cache), r.connected
	return s
}

// secretKey is the hash of a token's secret, so that maps contain no secrets.
type secretKey [sha256.Size]byte

// cachedToken is a cached lookup result. Only stale and restored are modified.
type cachedToken struct {
	caller   acl.Caller
	verified time.Time // begin of the lookup
	stale    bool      // a change may affect the token
	restored bool      // servers have restored a snapshot since the lookup
	grants   grantsKey
}

// lostToken is a token that servers have lost.
type lostToken struct {
	accessor string
	grants   grantsKey
}

func (r *Resolver) init() {
	r.once.Do(func() {
		r.lookupSlots = make(chan struct{}, maxLookups)
		r.cache, r.lostTokens = map[secretKey]*cachedToken{}, map[secretKey]lostToken{}
		r.expiredTokens, r.replacements = map[secretKey]grantsKey{}, map[secretKey]replacement{}
		r.lookups = map[secretKey]*lookup{}
	})
}

// ACLs returns whether ACLs are enabled, and whether the default policy is allow.
func (r *Resolver) ACLs() (enabled, defaultAllow bool) { return r.Enabled, r.DefaultPolicyAllow }

// Resolve returns the caller for a token; "" is the anonymous token. For a token unknown to servers the error is or
// wraps acl.ErrNotFound. While no server is available, the down policy applies; if that does not decide, the error is
// errs.Unavailable.
func (r *Resolver) Resolve(ctx context.Context, secret logging.Secret) (acl.Caller, error) {
	if !r.Enabled {
		return acl.Caller{Authorizer: acl.AllowAll()}, nil
	}
	if r.Recovery != nil && secret != "" {
		if own := r.Recovery(); own != "" && own.Equal(secret) {
			return operation.RecoveryCaller(r.NodeName, cmp.Or(r.Partition, tenancy.DefaultName), r.DefaultPolicyAllow)
		}
	}
	if secret == "" {
		secret = acl.AnonymousSecret
	}
	r.init()
	key := secretKey(sha256.Sum256([]byte(secret)))
	old, state := r.cached(key)
	switch {
	case state == valid:
		return old.caller, nil
	case old == nil || r.down() == DownDeny || r.down() == DownAllow:
		return r.resolveUncached(ctx, key, secret)
	}
	return r.resolveCached(ctx, key, secret, old, state)
}

// cacheState is the state of a cached token.
type cacheState uint8

const (
	valid   cacheState = iota
	expired            // the TTL has passed
	stale              // a change may affect the token, or may not have been received
)

// cached returns a cached token and its state. Expired tokens are not returned, since only the server's clock decides
// about the expiry.
func (r *Resolver) cached(key secretKey) (*cachedToken, cacheState) {
	lastStall := r.Stalls.Last()
	now := r.now()
	r.mu.Lock()
	defer r.mu.Unlock()
	k := r.cache[key]
	r.stats.Misses++
	switch {
	case k == nil || k.caller.Token.Expired(now):
		return nil, stale
	case k.stale || !r.connected || lastStall.After(k.verified):
		return k, stale
	case now.Sub(k.verified) >= r.ttl() || now.Before(k.verified):
		return k, expired
	}
	r.stats.Misses--
	r.stats.Hits++
	return k, valid
}

// resolveCached verifies a cached token, and waits as long as the down policy requires.
func (r *Resolver) resolveCached(ctx context.Context, key secretKey, secret logging.Secret, old *cachedToken, n cacheState) (acl.Caller, error) {
	if r.inBackoff() {
		return old.caller, nil
	}
	wait := ctx
	async := r.down() == DownAsyncCache && !r.outdatedByStall(old)
	if async {
		limit := asyncWait
		if n == expired {
			limit = 0
		}
		var cancel context.CancelFunc
		wait, cancel = context.WithTimeout(ctx, limit)
		defer cancel()
	}
	result := r.verify(wait, key, secret)
	switch {
	case result.unknown() && ctx.Err() != nil:
		return acl.Caller{}, ctx.Err()
	case result.unknown() && async && r.outdatedByStall(old):
		return r.resolveCached(ctx, key, secret, old, stale)
	case result.unknown():
		return old.caller, nil
	}
	return result.caller, result.err
}

// outdatedByStall reports whether this agent has stalled since it verified a token, and has found no outage since. Servers may have
// reported the token's deletion long ago, so even async-cache waits for them.
func (r *Resolver) outdatedByStall(k *cachedToken) bool {
	lastStall := r.Stalls.Last()
	r.mu.Lock()
	defer r.mu.Unlock()
	return lastStall.After(k.verified) && lastStall.After(r.lastFailure)
}

// resolveUncached looks up a token that is not cached, or for which the down policy does not use the cache. The request
// waits for servers before it fails, since a leader election may be in progress.
func (r *Resolver) resolveUncached(ctx context.Context, key secretKey, secret logging.Secret) (acl.Caller, error) {
	hold := r.Stalls.NewDeadline(r.hold())
	pause := backoff.Backoff{First: 100 * time.Millisecond, Last: 2 * time.Second}
	for {
		result := r.verify(ctx, key, secret)
		if !result.unknown() {
			return result.caller, result.err
		}
		retry := r.down() != DownAllow && r.outageDuration() < r.hold() && hold.Wait(ctx, pause.Next())
		if ctx.Err() != nil {
			return acl.Caller{}, ctx.Err()
		}
		if !retry {
			return r.unverified(result.failure)
		}
	}
}

// unverified returns the result for a token that neither a server nor the cache can confirm.
func (r *Resolver) unverified(failure error) (acl.Caller, error) {
	switch r.down() {
	case DownAllow:
		return acl.Caller{AccessorID: downAccessor, Unverified: true, Authorizer: acl.AllowAll()}, nil
	case DownDeny:
		return acl.Caller{AccessorID: downAccessor, Unverified: true, Authorizer: acl.DenyAll()}, nil
	}
	// The failure is not wrapped, since a timeout or a missing leader would select another status.
	err := errs.New(errs.Unavailable, "cannot verify the token now, because no server can confirm it; try again: "+failure.Error())
	return acl.Caller{}, reason.With(reason.TokenUnverified, err)
}

// inBackoff reports whether a lookup failed recently.
func (r *Resolver) inBackoff() bool {
	now := r.now()
	r.mu.Lock()
	defer r.mu.Unlock()
	return !r.lastFailure.IsZero() && !now.Before(r.lastFailure) && now.Sub(r.lastFailure) < outageBackoff
}

// outageDuration returns the time since the first failed lookup. An outage may have ended during a stall, so it counts again from there.
func (r *Resolver) outageDuration() time.Duration {
	lastStall := r.Stalls.Last()
	now := r.now()
	r.mu.Lock()
	defer r.mu.Unlock()
	if r.outageStart.IsZero() {
		return 0
	}
	return min(now.Sub(r.outageStart), now.Sub(lastStall))
}

func (r *Resolver) down() string {
	if r.DownPolicy == "" {
		return DownExtendCache
	}
	return r.DownPolicy
}

func (r *Resolver) hold() time.Duration {
	if r.Hold > 0 {
		return r.Hold
	}
	return defaultHold
}

func (r *Resolver) ttl() time.Duration {
	ttl := time.Duration(0)
	for _, d := range []time.Duration{r.TokenTTL, r.PolicyTTL, r.RoleTTL} {
		if d > 0 && (ttl == 0 || d < ttl) {
			ttl = d
		}
	}
	if ttl == 0 {
		return defaultTTL
	}
	return ttl
}

func (r *Resolver) now() time.Time {
	if r.Now == nil {
		return time.Now()
	}
	return r.Now()
}

// compileCaller returns the caller for a server's response.
func (r *Resolver) compileCaller(secret logging.Secret, a *operation.ResolveResponse) (acl.Caller, error) {
	own, err := parseGrants(a.Grants)
	if err != nil {
		return acl.Caller{}, err
	}
	defaults, err := parseGrants(a.DefaultGrants)
	if err != nil {
		return acl.Caller{}, err
	}
	token := &acl.Token{
		AccessorID: a.AccessorID, SecretID: secret, ExpirationTime: a.ExpirationTime, Description: a.Description, AuthMethod: a.AuthMethod,
		Scope: tenancy.Scope{Partition: a.Scope.Partition, Namespace: a.Scope.Namespace},
	}
	if a.CreateTime != nil {
		token.CreateTime = *a.CreateTime
	}
	authorizer := acl.Compile(own, defaults, acl.Defaults{Allow: r.DefaultPolicyAllow})
	authorizer.Key = a.Key
	caller := acl.Caller{AccessorID: a.AccessorID, Token: token, Authorizer: authorizer}
	if a.GatewayNeedsMeshWrite {
		caller.GatewayNeedsMeshWrite = func() bool { return true }
	}
	return caller, nil
}

func parseGrants(in []operation.ResolvedGrant) ([]acl.Grant, error) {
	out := make([]acl.Grant, len(in))
	for i, g := range in {
		rules, err := acl.ParseRules(g.Rules)
		if err != nil {
			return nil, err
		}
		out[i] = acl.Grant{Rules: rules, Scope: g.Scope}
	}
	return out, nil
}
