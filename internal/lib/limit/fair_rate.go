package limit

import (
	"maps"
	"time"
)

// overdraft is the number of bursts available from an empty bucket, for clients with low usage.
const overdraft = 2

// minUsage is the usage below which a client is forgotten.
const minUsage = 0.01

// usage counts the tokens used by each source, identity, and identity at a source, and not yet refilled. It decays as
// the bucket is refilled.
type usage struct {
	byClient map[clientKey]float64
	scale    float64 // factor for the values of byClient
}

// AllowFair is Allow for several clients of a key. A single client can use the whole rate. No source, no identity at a
// source and no identity in total can use more tokens than are left for others. So a new client finds a token as long
// as fewer clients than a burst are active. An empty identity is ignored.
func (r *Rate) AllowFair(key, source, identity, why string) error {
	if !r.Limited() {
		return nil
	}
	r.mu.Lock()
	defer r.mu.Unlock()
	now := r.now()
	b := r.bucketOf(key, now)
	r.fill(b, now)
	left := b.tokens + overdraft*r.burst()
	clients := b.usage.clients(source, identity)
	ofSource, ofBoth := b.usage.get(clients[0]), b.usage.get(clients[len(clients)-1])
	missing := ofBoth + 1 - (left - ofSource)
	if identity != "" {
		missing = max(missing, b.usage.get(clients[1])+1-left)
	}
	if missing > 0 {
		wait := time.Duration(missing / r.PerSecond * float64(time.Second))
		return newRefused(why, wait, max(wait, 2*time.Second))
	}
	b.tokens--
	for _, p := range clients {
		b.usage.byClient[p] += 1 / b.usage.scale
	}
	return nil
}

// clients returns the keys for a source and identity. If too many are active, all new ones share a key.
func (t *usage) clients(source, identity string) []clientKey {
	if t.byClient == nil {
		t.byClient, t.scale = map[clientKey]float64{}, 1
	}
	all := []clientKey{{source: source}}
	if identity != "" {
		all = append(all, clientKey{identity: identity}, clientKey{source, identity})
	}
	for i, p := range all {
		if _, known := t.byClient[p]; !known && len(t.byClient) >= maxBuckets {
			all[i] = clientKey{}
		}
	}
	return all
}

func (t *usage) get(p clientKey) float64 { return t.byClient[p] * t.scale }

// decay scales the usage to the given part.
func (t *usage) decay(part float64) {
	if t.byClient == nil || part == 1 {
		return
	}
	t.scale *= part
	if t.scale > minUsage && len(t.byClient) < maxBuckets {
		return
	}
	maps.DeleteFunc(t.byClient, func(_ clientKey, n float64) bool { return n*t.scale < minUsage })
	for p, n := range t.byClient {
		t.byClient[p] = n * t.scale
	}
	t.scale = 1
}
