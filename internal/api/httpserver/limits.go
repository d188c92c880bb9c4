package httpserver

import (
	"bytes"
	"context"
	"errors"
	"io"
	"net/http"
	"runtime"
	"strconv"
	"sync/atomic"

	"github.com/lictor/lictor/internal/cluster/serverport"
	"github.com/lictor/lictor/internal/lib/errs"
	"github.com/lictor/lictor/internal/lib/limit"
	"github.com/lictor/lictor/internal/lib/telemetry"
)

// Limits on the bodies of unauthenticated callers, for all ports of an agent together. Memory is counted as data
// arrives, so a slow body uses a slot but little memory.
const (
	bodyBytes          = 64 << 20
	bodyBytesPerSource = 32 << 20
	bodies             = 4096
	bodiesPerSource    = 512
)

// queuedBytes is the size from which a body waits in a queue before parsing. The queue limits the processor time for
// long bodies, in favour of short requests.
const queuedBytes = 1 << 10

// maxPublicValues is the maximum number of commas and colons in a long body on routes without authentication. This
// number is a measure for the parsing cost. A login has about ten, plus those of its bearer token.
const maxPublicValues = 2048

var errManyValues = errs.Errorf(errs.Invalid,
	"Request body is too complex: routes that need no token accept at most %d JSON keys and values", maxPublicValues)

// RequestLimits are the request limits of an agent, shared by all of its ports.
type RequestLimits struct {
	bytes, places limit.Quota
	texts         limit.Queue
	rates         atomic.Pointer[Rates]
}

// Rates are the rate limits of an agent. A nil rate is unlimited.
type Rates struct {
	Permissive  bool        // requests above a rate are counted and logged, but served
	Read, Write *limit.Rate // for all sources together, on a server
	SourceRead  *limit.Rate // for each source, on a server
	SourceWrite *limit.Rate
	Forwarded   *limit.Rate // for requests forwarded by a client agent
}

// NewRequestLimits returns limits with the given rates.
func NewRequestLimits(rates Rates) *RequestLimits {
	l := &RequestLimits{
		bytes:  limit.Quota{PerSource: bodyBytesPerSource, Total: bodyBytes},
		places: limit.Quota{PerSource: bodiesPerSource, Total: bodies, Shared: sharedConns},
		texts:  limit.Queue{What: "concurrent large requests", Slots: max(1, runtime.GOMAXPROCS(0)/2), Waiting: bodies},
	}
	l.SetRates(rates)
	return l
}

// SetRates replaces the rates.
func (l *RequestLimits) SetRates(rates Rates) { l.rates.Store(&rates) }

// source returns the source for counting a request. It is taken from a header only for requests from other servers.
func (a *API) source(r *http.Request) string {
	if a.peer && serverport.IdentityOf(r).Kind == serverport.Server {
		if said := r.Header.Get(serverport.SourceHeader); said != "" {
			return said
		}
	}
	return limit.SourceOf(ConnectionOf(r))
}

const (
	tooManyRequests = "rate limit exceeded: try again later"
	tooManyBodies   = "too many concurrent requests with a body: try again later"
)

// checkRates counts a request against the rate limits. Routes about the agent itself and internal routes have none.
func (a *API) checkRates(req *http.Request, row *Route) error {
	if a.Limits == nil || row.Target == Local {
		return nil
	}
	rates := a.Limits.rates.Load()
	if !a.Server {
		return a.limitExceeded(a.takeFair(rates.Forwarded, req), "client", row.Operation, req.RemoteAddr)
	}
	total, each := rates.Write, rates.SourceWrite
	if row.safe() {
		total, each = rates.Read, rates.SourceRead
	}
	var err error
	if each.Limited() {
		err = a.limitExceeded(each.Allow(a.source(req), tooManyRequests), "source", row.Operation, req.RemoteAddr)
	}
	if err == nil {
		err = a.limitExceeded(a.takeFair(total, req), "global", row.Operation, req.RemoteAddr)
	}
	return err
}

// CallRate counts a gRPC read against the rate limits, like checkRates for HTTP.
func (a *API) CallRate(source, operation string) error {
	if a.Limits == nil || !a.Server {
		return nil
	}
	rates := a.Limits.rates.Load()
	err := error(nil)
	if rates.SourceRead.Limited() {
		err = a.limitExceeded(rates.SourceRead.Allow(source, tooManyRequests), "source", operation, source)
	}
	if err == nil && rates.Read.Limited() {
		err = a.limitExceeded(rates.Read.AllowFair("", source, "", tooManyRequests), "global", operation, source)
	}
	return err
}

// takeFair takes one request from a common rate, with a fair share for the source of req.
func (a *API) takeFair(rate *limit.Rate, req *http.Request) error {
	if !rate.Limited() {
		return nil
	}
	return rate.AllowFair("", a.source(req), "", tooManyRequests)
}

// limitExceeded counts a rate limit error and returns it, or nil in permissive mode.
func (a *API) limitExceeded(err error, kind, operation, from string) error {
	if err == nil {
		return nil
	}
	mode := "enforcing"
	if a.Limits.rates.Load().Permissive && kind != "client" {
		mode = "permissive"
		a.Log.Debug("a rate limit is exceeded: allowing the request in permissive mode",
			"limit_type", kind, "operation", operation, "from", from)
		err = nil
	}
	if kind == "client" {
		a.Metrics.Count("client.rpc.exceeded", 1)
	}
	a.Metrics.Count("rpc.rate_limit.exceeded", 1, telemetry.Label{Name: "limit_type", Value: kind},
		telemetry.Label{Name: "op", Value: operation}, telemetry.Label{Name: "mode", Value: mode})
	return err
}

// meteredBody counts the memory used by a body until its sender is authenticated.
type meteredBody struct {
	io.ReadCloser
	api           *API
	source        string
	authenticated bool // the sender is authenticated: counting has stopped
	counted       bool
	cut           bool // the rest of the body was rejected
	bytes         int64

	dropped bool // the reader keeps almost nothing, so no more bytes are counted
}

// Read implements io.Reader and returns a *limit.ThrottledError if the limits are exceeded.
func (b *meteredBody) Read(p []byte) (int, error) {
	if b.authenticated {
		return b.ReadCloser.Read(p)
	}
	l := b.api.Limits
	if !b.counted && !l.places.Acquire(b.source, 1) {
		return 0, b.reject()
	}
	b.counted = true
	n, err := b.ReadCloser.Read(p)
	if b.dropped {
		return n, err
	}
	if n > 0 && !l.bytes.Acquire(b.source, int64(n)) {
		return 0, b.reject()
	}
	b.bytes += int64(n)
	return n, err
}

func (b *meteredBody) reject() error {
	b.cut = true
	b.api.Metrics.Count("http.bodies_refused", 1)
	return limit.RetryLater(tooManyBodies)
}

// done releases the slot and the memory.
func (b *meteredBody) done() {
	if b.counted {
		b.api.Limits.places.Release(b.source, 1)
		b.api.Limits.bytes.Release(b.source, b.bytes)
	}
}

type meterKey struct{}

// meter counts the body of a request until done or stopMetering is called. Long bodies are exempt because they are not
// kept in memory, and forwarded requests because the forwarding agent has counted them.
func (a *API) meter(req *http.Request, row *Route) (_ *http.Request, done func()) {
	if a.Limits == nil || req.Body == nil || req.Body == http.NoBody || row.options&LongBody != 0 ||
		a.peer && serverport.IdentityOf(req).Kind != serverport.Unidentified {
		return req, func() {}
	}
	b := &meteredBody{ReadCloser: req.Body, api: a, source: a.source(req)}
	req = req.WithContext(context.WithValue(req.Context(), meterKey{}, b))
	req.Body = b
	return req, b.done
}

// stopMetering stops counting the body and the connection of an authenticated sender, since many senders can share an
// address.
func stopMetering(r *Request) {
	if !r.authenticated() {
		return
	}
	if r.Body != http.NoBody {
		if b, ok := r.Context().Value(meterKey{}).(*meteredBody); ok {
			b.authenticated = true
		}
	}
	if c, ok := r.Context().Value(connKey{}).(*limitedConn); ok {
		c.once.Do(c.free)
	}
}

// authenticated reports whether the request has a valid token other than the anonymous one.
func (r *Request) authenticated() bool { return r.Caller.Token != nil && !r.Caller.Anonymous() }

var errNoRights = errs.New(errs.Denied, "Permission denied: the token of the request has no permissions")

// hasNoPermissions reports whether a long body can be rejected unread, because the caller has no permissions at all.
// Short bodies are read, for more specific errors.
func (r *Request) hasNoPermissions() bool {
	if r.ContentLength >= 0 && r.ContentLength < queuedBytes || !r.row.needsPermissionCheck() || r.row.options&FromAgent != 0 {
		return false
	}
	return r.Caller.Authorizer != nil && !r.Caller.Authorizer.Any()
}

// ParseBody reads the body and calls parse with its text in UTF-8. Long bodies of unauthenticated senders wait in a queue, even if
// another agent has forwarded them. After an error parse may be called a second time, see Route.Ignoring.
func (r *Request) ParseBody(parse func(text []byte) error) error {
	text, err := r.ReadBody()
	if err != nil {
		return err
	}
	if len(text) < queuedBytes || r.authenticated() || r.row.options&FromAgent != 0 {
		return r.parse(text, parse)
	}
	if !r.row.needsPermissionCheck() && bytes.Count(text, []byte{','})+bytes.Count(text, []byte{':'}) > maxPublicValues {
		return errManyValues
	}
	if l := r.API.Limits; l != nil {
		leave, err := l.texts.Enter(r.Context(), r.Source(), "")
		if err != nil {
			return err
		}
		defer leave()
	}
	return r.parse(text, parse)
}

// isCut reports whether the rest of a body was rejected.
func isCut(req *http.Request) bool {
	b, ok := req.Context().Value(meterKey{}).(*meteredBody)
	return ok && b.cut
}

// retryAfter sets the Retry-After header for a throttled request.
func retryAfter(h http.Header, err error) {
	var refused *limit.ThrottledError
	if !errors.As(err, &refused) {
		if errs.KindOf(err) != errs.Throttled {
			return
		}
		refused = limit.RetryLater("")
	}
	h.Set("Retry-After", strconv.Itoa(refused.RetryAfter()))
}
