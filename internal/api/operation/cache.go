package operation

import (
	"hash/maphash"
	"sync"
)

// Cache is a cache with two generations. When the recent generation is full, it becomes the old one, and all keys
// without a use since the last switch are dropped. It is safe for concurrent use; values must be immutable.
type Cache[K comparable, V any] struct {
	seed   maphash.Seed
	shards [16]struct {
		mu         sync.Mutex
		young, old map[K]V
	}
	size int // maximum length of a generation in a shard
}

// NewCache returns a cache of at least the size most recently used keys, and at most about twice as many.
func NewCache[K comparable, V any](size int) *Cache[K, V] {
	g := &Cache[K, V]{seed: maphash.MakeSeed()}
	g.size = size/len(g.shards) + 1
	for i := range g.shards {
		g.shards[i].young = map[K]V{}
	}
	return g
}

// Get returns the value of k, if cached.
func (g *Cache[K, V]) Get(k K) (V, bool) {
	s := &g.shards[maphash.Comparable(g.seed, k)%uint64(len(g.shards))]
	s.mu.Lock()
	defer s.mu.Unlock()
	v, ok := s.young[k]
	if ok {
		return v, true
	}
	if v, ok = s.old[k]; ok {
		g.keep(&s.young, &s.old, k, v)
	}
	return v, ok
}

// Put stores v for k.
func (g *Cache[K, V]) Put(k K, v V) {
	s := &g.shards[maphash.Comparable(g.seed, k)%uint64(len(g.shards))]
	s.mu.Lock()
	defer s.mu.Unlock()
	g.keep(&s.young, &s.old, k, v)
}

func (g *Cache[K, V]) keep(young, old *map[K]V, k K, v V) {
	if len(*young) >= g.size {
		*old, *young = *young, make(map[K]V, g.size)
	}
	(*young)[k] = v
}
