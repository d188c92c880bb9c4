package meshtls

import (
	"crypto/sha256"
	"crypto/x509"
	"encoding/binary"
	"sync"
	"time"

	"github.com/lictor/lictor/internal/model/ca"
)

// maxCachedChains limits the number of cached chains.
const maxCachedChains = 1024

// chainCache caches verified certificate chains of a set of roots, so that repeated connections skip the verification.
// Only chains signed by the CA are added. The zero value is ready to use.
type chainCache struct {
	mu     sync.Mutex // guards chains
	chains map[chainKey]verifiedChain
}

// chainKey is the hash of a certificate chain and its key usage.
type chainKey [sha256.Size]byte

// verifiedChain is the service identified by a chain, and the time in which all certificates of the chain are valid.
type verifiedChain struct {
	id                  ca.ServiceID
	notBefore, notAfter time.Time
}

func newChainKey(chain []*x509.Certificate, use x509.ExtKeyUsage) (key chainKey) {
	h := sha256.New()
	number := func(n int) { _ = binary.Write(h, binary.BigEndian, uint64(n)) }
	number(int(use))
	for _, cert := range chain {
		number(len(cert.Raw))
		h.Write(cert.Raw)
	}
	h.Sum(key[:0])
	return key
}

// get returns the service of a cached chain that is valid at a time.
func (v *chainCache) get(key chainKey, now time.Time) (ca.ServiceID, bool) {
	v.mu.Lock()
	defer v.mu.Unlock()
	p, ok := v.chains[key]
	return p.id, ok && !now.Before(p.notBefore) && !now.After(p.notAfter)
}

// add caches the service of a chain, for as long as each certificate of path is valid.
func (v *chainCache) add(key chainKey, id ca.ServiceID, path []*x509.Certificate) {
	p := verifiedChain{id: id, notBefore: path[0].NotBefore, notAfter: path[0].NotAfter}
	for _, cert := range path[1:] {
		if cert.NotBefore.After(p.notBefore) {
			p.notBefore = cert.NotBefore
		}
		if cert.NotAfter.Before(p.notAfter) {
			p.notAfter = cert.NotAfter
		}
	}
	v.mu.Lock()
	defer v.mu.Unlock()
	if v.chains == nil || len(v.chains) >= maxCachedChains {
		v.chains = map[chainKey]verifiedChain{}
	}
	v.chains[key] = p
}
