package collect

import (
	"net/http"
	"strings"
	"sync"
	"time"

	"github.com/lictor/lictor/internal/cli/lictor/doctor/facts"
)

// Clock measures the offset of the local clock from the Date header of responses.
type Clock struct {
	now func() time.Time

	mu     sync.Mutex                // guards offset
	offset facts.Read[time.Duration] // of the local clock; positive if it is fast
}

// measure measures the offset with the responses to all requests for which counts returns true.
func (c *Clock) measure(next http.RoundTripper, counts func(*http.Request) bool) roundTripper {
	return roundTripper(func(req *http.Request) (*http.Response, error) {
		before := c.now()
		res, err := next.RoundTrip(req)
		if err != nil || !counts(req) {
			return res, err
		}
		took := c.now().Sub(before)
		if date, err := http.ParseTime(res.Header.Get("Date")); err == nil {
			c.mu.Lock()
			defer c.mu.Unlock()
			c.offset = facts.Of(before.Add(took/2).Sub(date.Add(time.Second/2)), nil) // half of the resolution of Date
		}
		return res, nil
	})
}

// Offset returns how far the local clock is ahead, or an error if no response had a time.
func (c *Clock) Offset() (time.Duration, error) {
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.offset.Get()
}

// isSigned reports whether a request of the SDK is for AWS. The others are for the metadata service of this machine.
func isSigned(req *http.Request) bool {
	return strings.HasPrefix(req.Header.Get("Authorization"), "AWS4-HMAC-")
}

type roundTripper func(*http.Request) (*http.Response, error)

func (f roundTripper) RoundTrip(req *http.Request) (*http.Response, error) { return f(req) }
func (f roundTripper) Do(req *http.Request) (*http.Response, error)        { return f(req) }
