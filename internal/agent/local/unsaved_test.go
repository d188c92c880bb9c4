package local

import (
	"net/http"
	"sync/atomic"
	"testing"

	"github.com/lictor/lictor/internal/lib/apiclient"
	"github.com/lictor/lictor/internal/model/tenancy"
)

// writeObserver calls observe with each write.
type writeObserver struct {
	http.RoundTripper
	observe func(*http.Request)
}

func (o *writeObserver) RoundTrip(req *http.Request) (*http.Response, error) {
	if req.Method != http.MethodGet {
		o.observe(req)
	}
	return o.RoundTripper.RoundTrip(req)
}

func TestSync_DoesNotWaitForBucket(t *testing.T) {
	var writes atomic.Int32
	observer := &writeObserver{observe: func(r *http.Request) {
		writes.Add(1)
		if got := r.Header.Get(apiclient.UnsavedHeader); got != apiclient.Repeated {
			t.Errorf("%s has %s: %q, want %q", r.URL.Path, apiclient.UnsavedHeader, got, apiclient.Repeated)
		}
	}}
	client, err := NewClient(observer, "")
	must(t, err)
	w := newWorld(t, func(c *Config) { c.Client = client })
	observer.RoundTripper = w.catalog

	w.run()
	w.add(`{"Name":"web","Check":{"TTL":"1h"}}`, webSecret)
	w.synced()
	must(t, w.Deregister(anyone, tenancy.Default, "web"))
	w.synced()
	if writes.Load() < 2 {
		t.Errorf("%d writes, want a registration and a deregistration", writes.Load())
	}
}
