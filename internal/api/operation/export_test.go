//go:build ci || release

package operation

// CachedTokens returns the number of cached tokens.
func (r *Resolver) CachedTokens() int {
	n := 0
	for i := range r.tokens.shards {
		n += len(r.tokens.shards[i].young) + len(r.tokens.shards[i].old)
	}
	return n
}

// Unexported names for the tests.
const IndexTimeout = indexTimeout
const MaxChanges = maxChanges
