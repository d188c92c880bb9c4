//go:build ci || release

package httpserver

import (
	"net"
	"net/http"
	"time"

	"github.com/lictor/lictor/internal/lib/limit"
)

// HandlerOf serves rows alone.
func (a *API) HandlerOf(rows []Route) http.Handler { return a.handlerOf(rows) }

// SetBodyTimeout changes how long a body may take.
func (a *API) SetBodyTimeout(d time.Duration) { a.Config.BodyTimeout = d }

// SetPeer makes a the API of the server port.
func (a *API) SetPeer(on bool) { a.peer = on }

// SourceOf returns what r is counted under.
func (a *API) SourceOf(r *http.Request) string { return a.source(r) }

// WithAgentHeader returns what is passed on of r.
func (a *API) WithAgentHeader(r *http.Request, row *Route) *http.Request {
	return a.withAgentHeader(r, row)
}

// NewRequest returns r as a handler of a gets it.
func (a *API) NewRequest(r *http.Request) *Request { return &Request{Request: r, API: a} }

// Bytes, Places and Texts are the bounds on bodies.
func (l *RequestLimits) Bytes() *limit.Quota  { return &l.bytes }
func (l *RequestLimits) Places() *limit.Quota { return &l.places }
func (l *RequestLimits) Texts() *limit.Queue  { return &l.texts }

// SetLinger changes how long a connection of l that was refused may stay.
func SetLinger(l net.Listener, d time.Duration) { l.(*Listener).linger = d }

// Unexported names for the tests.
const QueuedBytes = queuedBytes
const MaxBody = maxBody
const MaxLoginBody = maxLoginBody
const MaxValueBody = maxValueBody
const MaxPublicValues = maxPublicValues
const MinContentLength = minContentLength
const TooManyBodies = tooManyBodies
const TooManyRequests = tooManyRequests

var CheckShape = shape.Check
var ErrManyValues = errManyValues
var ErrNoRights = errNoRights
var ErrNoPermissionCheck = errNoPermissionCheck
var ForwardedFor = forwardedFor
var MaxDepth = shape.Depth
var WithForwardedAddr = withForwardedAddr
var RedactPath = redactPath
var Status = status
var WithBody = withBody
var WriteText = writeText

// Properties of a route.
func (r *Route) MaxBody() int64             { return r.maxBody() }
func (r *Route) NeedsToken() bool           { return r.needsToken() }
func (r *Route) NeedsPermissionCheck() bool { return r.needsPermissionCheck() }
func (r *Route) NeedsACLs() bool            { return r.needsACLs() }
func (r *Route) Namespaced() bool           { return r.namespaced() }
func (r *Route) Options() options           { return r.options }
