package tokens

import (
	"crypto/sha256"
	"fmt"
	"slices"
	"strings"

	"github.com/lictor/lictor/internal/api/operation"
	"github.com/lictor/lictor/internal/lib/logging"
)

// maxReplacements limits the chain of replaced tokens after servers were rebuilt.
const maxReplacements = 16

// ReplaceToken records that a service was registered again with another token. Tokens with different permissions are
// ignored: the proxy must not gain the permissions of, for example, an operator.
func (r *Resolver) ReplaceToken(old, now logging.Secret) {
	r.init()
	r.mu.Lock()
	defer r.mu.Unlock()
	if grants := r.grantsOf(old); grants == (grantsKey{}) || grants != r.grantsOf(now) {
		return
	}
	if len(r.replacements) >= maxCached {
		for other := range r.replacements { // most belong to proxies that have ended
			delete(r.replacements, other)
			break
		}
	}
	r.replacements[sha256.Sum256([]byte(old))] = now
}

// CurrentToken returns the replacement for a token that servers have lost, otherwise the token itself. A running proxy keeps
// its initial token, while the service is registered again with the token of a new login.
func (r *Resolver) CurrentToken(token logging.Secret) logging.Secret {
	r.init()
	r.mu.Lock()
	defer r.mu.Unlock()
	for range maxReplacements {
		key := secretKey(sha256.Sum256([]byte(token)))
		next, replaced := r.replacements[key]
		if _, lost := r.lostTokens[key]; !lost || !replaced {
			break
		}
		token = next
	}
	return token
}

// grantsKey is a hash of a token's permissions; zero for unknown tokens.
type grantsKey [sha256.Size]byte

// grantsOf returns the permissions of a cached or lost token. r.mu must be held.
func (r *Resolver) grantsOf(token logging.Secret) grantsKey {
	key := secretKey(sha256.Sum256([]byte(token)))
	if k := r.cache[key]; k != nil {
		return k.grants
	}
	return r.lostTokens[key].grants
}

func newGrantsKey(grants []operation.ResolvedGrant) grantsKey {
	all := make([]string, len(grants))
	for i, g := range grants { // without policy IDs, which change when policies are created again
		all[i] = fmt.Sprintf("%q %q %q\n", g.Scope.Partition, g.Scope.Namespace, g.Rules)
	}
	slices.Sort(all)
	return sha256.Sum256([]byte(strings.Join(slices.Compact(all), "")))
}
