package operation

import (
	"github.com/lictor/lictor/internal/lib/logging"
	"github.com/lictor/lictor/internal/model/acl"
)

// CachedTokens returns the number of cached tokens.
func (r *Resolver) CachedTokens() int {
	n := 0
	for i := range r.tokens.shards {
		n += len(r.tokens.shards[i].young) + len(r.tokens.shards[i].old)
	}
	return n
}

// ClearTokens empties the token cache, but not the cache of compiled policies.
func (r *Resolver) ClearTokens() {
	r.tokens = NewCache[logging.Secret, resolved](cachedTokens)
	r.LimitPermissionCaches(cachedAuthorizers)
}

// LimitPermissionCaches empties the caches of permissions and limits them to n.
func (r *Resolver) LimitPermissionCaches(n int) {
	r.authorizers = NewCache[contentKey, *acl.Authorizer](n)
}

// Unexported names for the tests.
const IndexTimeout = indexTimeout
const MaxChanges = maxChanges
