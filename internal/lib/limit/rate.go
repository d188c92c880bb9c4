package limit

import (
	"math"
	"sync"
	"time"
)

// maxBuckets limits the number of keys in a Rate.
const maxBuckets = 8192

// sweepInterval limits how often all keys are checked for removal.
const sweepInterval = time.Second

// Rate is a rate limit per key: PerSecond on average, with bursts up to Burst. Keys with a full bucket are removed. If
// there are too many active keys, all new ones share a bucket. The methods are safe for concurrent use.
type Rate struct {
	PerSecond float64          // 0 or less means unlimited
	Burst     int              // at least 1; 0 means one second of PerSecond
	Now       func() time.Time // nil means time.Now

	mu          sync.Mutex // guards the fields below
	buckets     map[string]*bucket
	shared      *bucket   // for keys without a bucket of their own
	lastCleanup time.Time // time of the last removal of keys
}

// bucket is a token bucket. The number of tokens can be negative: see overdraft.
type bucket struct {
	tokens  float64
	updated time.Time
	usage   usage
}

// Limited reports whether r has a limit.
func (r *Rate) Limited() bool { return r != nil && r.PerSecond > 0 }

// Allow takes a token from the bucket of key. If there is none, it returns *ThrottledError with the message why.
func (r *Rate) Allow(key, why string) error {
	if !r.Limited() {
		return nil
	}
	r.mu.Lock()
	defer r.mu.Unlock()
	now := r.now()
	b := r.bucketOf(key, now)
	r.fill(b, now)
	if b.tokens >= 1 {
		b.tokens--
		return nil
	}
	wait := time.Duration((1 - b.tokens) / r.PerSecond * float64(time.Second))
	return newRefused(why, wait, max(wait, 2*time.Second))
}

func (r *Rate) fill(b *bucket, now time.Time) {
	if passed := now.Sub(b.updated).Seconds(); passed > 0 {
		missing := r.burst() - b.tokens
		b.tokens = min(r.burst(), b.tokens+passed*r.PerSecond)
		b.updated = now
		if missing > 0 {
			b.usage.decay((r.burst() - b.tokens) / missing)
		}
	}
}

func (r *Rate) bucketOf(key string, now time.Time) *bucket {
	if b := r.buckets[key]; b != nil {
		return b
	}
	if len(r.buckets) >= maxBuckets && now.Sub(r.lastCleanup).Abs() >= sweepInterval {
		r.removeFull(now)
	}
	if len(r.buckets) >= maxBuckets {
		if r.shared == nil {
			r.shared = &bucket{tokens: r.burst(), updated: now}
		}
		return r.shared
	}
	if r.buckets == nil {
		r.buckets = map[string]*bucket{}
	}
	b := &bucket{tokens: r.burst(), updated: now}
	r.buckets[key] = b
	return b
}

// removeFull removes the keys with full buckets.
func (r *Rate) removeFull(now time.Time) {
	r.lastCleanup = now
	for key, b := range r.buckets {
		if r.fill(b, now); b.tokens >= r.burst() {
			delete(r.buckets, key)
		}
	}
}

func (r *Rate) burst() float64 {
	if r.Burst > 0 {
		return float64(r.Burst)
	}
	return max(1, math.Ceil(r.PerSecond))
}

func (r *Rate) now() time.Time {
	if r.Now == nil {
		return time.Now()
	}
	return r.Now()
}
