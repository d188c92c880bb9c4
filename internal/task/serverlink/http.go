package serverlink

import (
	"cmp"
	"context"
	"crypto/tls"
	"errors"
	"fmt"
	"net"
	"net/http"
	"net/http/httptrace"
	"net/url"
	"time"

	"github.com/lictor/lictor/internal/lib/apiclient"
	"github.com/lictor/lictor/internal/model/reason"
)

// probeInterval is the time between the probes of a server that works, but has not responded to a request yet. It is longer than
// dueAfter, because all tasks of a large deployment may be waiting for their logins.
const probeInterval = 10 * time.Second

// minPoolAge limits the handshakes while all servers behind a load balancer fail.
const minPoolAge = 10 * time.Second

// ErrNoResponse is the error of a request that has reached its deadline at a server that accepts connections.
var ErrNoResponse = errors.New("the server has not responded in time")

// schemePorts has the ports of URLs without one.
var schemePorts = map[string]string{"http": "80", "https": "443"}

// RoundTrip implements http.RoundTripper. It sends a request to the chosen server, once.
func (l *Link) RoundTrip(request *http.Request) (*http.Response, error) {
	ctx := request.Context()
	port := cmp.Or(request.URL.Port(), schemePorts[request.URL.Scheme])
	host, err := l.choice.choose(ctx, port)
	if err != nil {
		return nil, err
	}
	if host != "" {
		request = request.Clone(ctx)
		request.URL.Host = net.JoinHostPort(host, port)
	}

	pool := l.pool(host)
	response, err := l.send(pool, request)
	switch {
	case err == nil:
		l.recordResponse(pool, response)
	case pool.closed():
		err = errSilent
	case errors.Is(ctx.Err(), context.Canceled): // no fault of the server
	case ctx.Err() != nil:
		l.choice.avoid(host) // it may only be slow, so its connections stay open
		err = fmt.Errorf("%w: %w", ErrNoResponse, err)
	default:
		l.choice.avoid(host)
		l.retire(pool)
	}
	return response, err
}

// send sends a request, and disconnects the server if it is silent meanwhile.
func (l *Link) send(pool *pool, request *http.Request) (*http.Response, error) {
	if request.URL.Query().Has("index") { // a blocking query is meant to wait
		return pool.transport.RoundTrip(request)
	}

	ctx := request.Context()
	detector, stopDetector := l.startDetector(pool, request)
	// A handshake shows as much as a probe, which spares busy servers one for each starting task.
	trace := &httptrace.ClientTrace{TLSHandshakeDone: func(tls.ConnectionState, error) { detector.received() }}
	response, err := pool.transport.RoundTrip(request.WithContext(httptrace.WithClientTrace(ctx, trace)))

	// Most callers time out before the detector has a result. It then has to finish its probe: behind a load balancer all later
	// requests would use the same connection, and time out too.
	timedOut := err != nil && errors.Is(ctx.Err(), context.DeadlineExceeded)
	if !timedOut {
		stopDetector()
	}
	return response, err
}

// startDetector probes the server while a request is overdue. Once the request's context is done, the detector stops by itself instead
// of sending another probe.
func (l *Link) startDetector(pool *pool, request *http.Request) (d *detector, stop func()) {
	ctx, stop := context.WithCancel(pool.ctx)
	d = newDetector(probeInterval)
	d.onOverdue = func() {
		if request.Context().Err() != nil {
			stop()
			return
		}
		go func() {
			probe(ctx, pool, request)
			d.received()
		}()
	}

	go func() {
		if d.awaitSilence(ctx) {
			l.disconnect(pool)
		}
	}()
	return d, stop
}

// probe sends the server of an overdue request one that it handles at once, even without a leader. The result does not matter: a server
// that closes the connection at its limit is not silent either.
func probe(ctx context.Context, pool *pool, overdue *http.Request) {
	target := &url.URL{Scheme: overdue.URL.Scheme, Host: overdue.URL.Host, Path: "/v1/status/leader", RawQuery: "stale"}
	request := &http.Request{Method: http.MethodGet, URL: target, Host: overdue.Host, Header: http.Header{}}
	if response, err := pool.transport.RoundTrip(request.WithContext(ctx)); err == nil {
		_ = response.Body.Close()
	}
}

func (l *Link) recordResponse(pool *pool, response *http.Response) {
	if date, err := http.ParseTime(response.Header.Get("Date")); err == nil {
		l.clockOffset.Store(int64(time.Since(date)))
	}

	unsaved := response.Header.Get(apiclient.ReasonHeader) == string(reason.NotSaved) // all servers share the bucket
	serverError := response.StatusCode >= http.StatusInternalServerError && !unsaved
	if !serverError && response.StatusCode != http.StatusTooManyRequests {
		l.choice.responded(pool.host)
		return
	}

	l.choice.avoid(pool.host)
	if serverError && l.config.LoadBalanced && time.Since(pool.created) >= minPoolAge {
		l.retire(pool) // only a new connection can lead to another server
	}
}

// Until returns the time until t on the servers' clock, by which tokens expire.
func (l *Link) Until(t time.Time) time.Duration {
	return time.Until(t) + time.Duration(l.clockOffset.Load())
}
