package callmeter

import (
	"io"
	"strings"
	"testing"
	"time"

	"github.com/lictor/lictor/internal/mesh/callstats"
)

const (
	customerRequest = "GET / HTTP/1.1\r\nX-Forwarded-For: 192.0.2.1\r\n\r\n"
	checkerRequest  = "GET / HTTP/1.1\r\nuser-agent:ELB-HealthChecker/2.0\r\nConnection: close\r\n\r\n"
)

// newBalancerMeter returns a meter, and its clock.
func newBalancerMeter() (*LoadBalancerMeter, *time.Time) {
	m, now := NewLoadBalancerMeter(nil), new(time.Unix(1800000000, 0))
	m.now = func() time.Time { return *now }
	return m, now
}

func TestLoadBalancerMeter_ClientLeaves(t *testing.T) {
	for _, tc := range []struct {
		request string
		waits   time.Duration
		want    uint64
	}{
		{customerRequest, 500 * time.Millisecond, 0},
		{customerRequest, 3 * time.Second, 1},
		{checkerRequest, 5 * time.Second, 0},
	} {
		m, now := newBalancerMeter()
		c := m.Open()
		c.Observe(true, []byte(tc.request), nil)
		*now = now.Add(tc.waits)
		c.Observe(true, nil, io.EOF)
		c.Close()
		if got := m.EndPeriod(*now).Traffic; got.Requests != tc.want || got.Errors != tc.want {
			t.Errorf("%q, abandoned after %v, counts as %+v, want %d failed calls", tc.request, tc.waits, got, tc.want)
		}
	}
}

func TestLoadBalancerMeter_Hang(t *testing.T) {
	for request, want := range map[string]int{customerRequest: 1, checkerRequest: 0} {
		m, now := newBalancerMeter()
		var got *callstats.LoadBalancerCalls
		for range 3 {
			m.Open().Observe(true, []byte(request), nil)
			*now = now.Add(10 * time.Second)
			got = m.EndPeriod(*now)
		}
		if len(got.Failures) != want || want > 0 && (got.Failures[0].Cause != callstats.Stalled || got.Failures[0].Failed != 3) {
			t.Errorf("three of %q that wait are %+v, want %d stalls", request, got.Failures, want)
		}
	}
}

func TestLoadBalancerMeter_ScannersAreNoFailure(t *testing.T) {
	m, now := newBalancerMeter()
	c := m.Open()
	for period := range 8 {
		status := map[bool]string{true: "200 OK", false: "404 Not Found"}[period < 4]
		for range 100 {
			c.Observe(true, []byte(customerRequest), nil)
			c.Observe(false, []byte("HTTP/1.1 "+status+"\r\nContent-Length: 0\r\n\r\n"), nil)
		}
		*now = now.Add(10 * time.Second)
		if got := m.EndPeriod(*now); len(got.Failures) > 0 || got.Traffic.Requests == 0 {
			t.Fatalf("period %d has %+v, want calls without failures", period, got)
		}
	}
}

func TestLoadBalancerMeter_IncompleteRequests(t *testing.T) {
	m, now := newBalancerMeter()
	incomplete := []byte("GET / HTTP/1.1\r\nCookie: " + strings.Repeat("a", 60<<10))
	var open []*LoadBalancerConn
	held := 0
	for range 1000 {
		c := m.Open()
		c.Observe(true, incomplete, nil)
		held += c.meter.heldBytes()
		open = append(open, c)
	}
	if limit := maxHeldBytes + len(open)*usualHeldBytes; held > limit {
		t.Errorf("the meters hold %d bytes, want at most %d", held, limit)
	}

	ordinary := m.Open()
	ordinary.Observe(true, []byte(customerRequest), nil)
	ordinary.Observe(false, []byte("HTTP/1.1 500 Error\r\nContent-Length: 0\r\n\r\n"), nil)
	if got := m.EndPeriod(*now).Traffic; got.Requests != 1 || got.Errors != 1 {
		t.Errorf("beside them, a failed call counts as %+v", got)
	}
	for _, c := range open {
		c.Close()
	}
	if got := m.held.Load(); got != 0 {
		t.Errorf("closed connections hold %d bytes", got)
	}
}
