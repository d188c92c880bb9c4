package taskenv

import (
	"fmt"
	"net/http"
	"sync/atomic"
	"time"

	"github.com/hashicorp/consul/api"

	"github.com/lictor/lictor/internal/lib/apiclient"
	"github.com/lictor/lictor/internal/lib/logging"
	"github.com/lictor/lictor/internal/task/ecsconfig"
)

// clock measures the difference between the task's clock and the servers' clock, from the Date header of the last
// response. The expiration time of a token refers to the servers' clock, and the task's clock may be wrong.
type clock struct {
	http.RoundTripper
	offset atomic.Int64 // task's clock minus servers' clock, in nanoseconds
}

// ServerClientWithClock returns a serverClient and a clock updated by the responses.
func ServerClientWithClock(c *ecsconfig.Config, token logging.Secret) (*api.Client, *clock, error) {
	config := serverSettings(c, token)
	if err := apiclient.Read(config); err != nil {
		return nil, nil, fmt.Errorf("constructing consul client: %w", err)
	}
	client := &http.Client{Transport: config.Transport}
	if c.Dataplane {
		client.Transport = newFinder(c.ConsulServers.Hosts, client.Transport)
	}
	clock := &clock{RoundTripper: client.Transport}
	client.Transport = clock
	config.HttpClient = client
	servers, err := NewClient(config)
	return servers, clock, err
}

// RoundTrip implements http.RoundTripper.
func (c *clock) RoundTrip(r *http.Request) (*http.Response, error) {
	answer, err := c.RoundTripper.RoundTrip(r)
	if err == nil {
		if there, err := http.ParseTime(answer.Header.Get("Date")); err == nil {
			c.offset.Store(int64(time.Since(there)))
		}
	}
	return answer, err
}

// Until returns the time until t on the servers' clock.
func (c *clock) Until(t time.Time) time.Duration {
	return time.Until(t) + time.Duration(c.offset.Load())
}
