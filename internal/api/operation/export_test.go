package operation

import "github.com/lictor/lictor/internal/lib/logging"

// CachedTokens returns the number of cached tokens.
func (r *Resolver) CachedTokens() int {
	n := 0
	for i := range r.tokens.shards {
		n += len(r.tokens.shards[i].young) + len(r.tokens.shards[i].old)
	}
	return n
}

// ClearTokens empties the token cache.
func (r *Resolver) ClearTokens() {
	r.tokens = NewCache[logging.Secret, resolved](cachedTokens)
}

// Unexported names for the tests.
const IndexTimeout = indexTimeout
const MaxChanges = maxChanges
