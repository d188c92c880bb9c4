package operation

import (
	"hash/maphash"
	"maps"
	"sync"
)

// Cache is a cache with two generations. When the recent generation is full, it becomes the old one, and all keys
// without a use since the last switch are dropped. It is safe for concurrent use; values must be immutable.
type Cache[K comparable, V any] struct {
	seed   maphash.Seed
	shards [16]cacheShard[K, V]
	size   int // maximum length of a generation in a shard
}

// cacheShard has a part of the keys. A key is in at most one generation.
type cacheShard[K comparable, V any] struct {
	mu         sync.Mutex
	young, old map[K]V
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

// lock returns the locked shard of k.
func (g *Cache[K, V]) lock(k K) *cacheShard[K, V] {
	s := &g.shards[maphash.Comparable(g.seed, k)%uint64(len(g.shards))]
	s.mu.Lock()
	return s
}

// Get returns the value of k, if cached.
func (g *Cache[K, V]) Get(k K) (V, bool) {
	s := g.lock(k)
	defer s.mu.Unlock()
	v, ok := s.young[k]
	if ok {
		return v, true
	}
	if v, ok = s.old[k]; ok {
		g.keep(s, k, v)
	}
	return v, ok
}

// Put stores v for k.
func (g *Cache[K, V]) Put(k K, v V) {
	s := g.lock(k)
	defer s.mu.Unlock()
	g.keep(s, k, v)
}

func (g *Cache[K, V]) keep(s *cacheShard[K, V], k K, v V) {
	if len(s.young) >= g.size {
		s.old, s.young = s.young, map[K]V{}
	}
	delete(s.old, k)
	s.young[k] = v
}

// DeleteIf removes k if it is cached and obsolete reports true for its value.
func (g *Cache[K, V]) DeleteIf(k K, obsolete func(V) bool) {
	s := g.lock(k)
	defer s.mu.Unlock()
	for _, generation := range []map[K]V{s.young, s.old} {
		if v, ok := generation[k]; ok && obsolete(v) {
			delete(generation, k)
		}
	}
}

// DeleteFunc removes all keys for which obsolete reports true.
func (g *Cache[K, V]) DeleteFunc(obsolete func(K, V) bool) {
	for i := range g.shards {
		s := &g.shards[i]
		s.mu.Lock()
		maps.DeleteFunc(s.young, obsolete)
		maps.DeleteFunc(s.old, obsolete)
		s.mu.Unlock()
	}
}
