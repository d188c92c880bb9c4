package httpserver

import (
	"context"
	"crypto/rand"
	"encoding/hex"
	"errors"
	"fmt"
	"log/slog"
	"net/http"
	"net/netip"
	"net/url"
	"reflect"
	"regexp"
	"runtime/debug"
	"strings"
	"time"

	"github.com/lictor/lictor/internal/api/audit"
	"github.com/lictor/lictor/internal/cluster/raftnode"
	"github.com/lictor/lictor/internal/lib/errs"
	"github.com/lictor/lictor/internal/lib/logging"
	"github.com/lictor/lictor/internal/lib/uuid"
	"github.com/lictor/lictor/internal/model/reason"
)

// errNoPermissionCheck replaces a response sent without a permission check, which is a bug in the handler.
var errNoPermissionCheck = errs.New(errs.Internal, "response withheld: the handler did not check permissions; please report this bug")

// StatusError is an error with a fixed HTTP status, for errors of the HTTP API alone.
type StatusError struct {
	Code int
	Text string
}

func (e *StatusError) Error() string { return e.Text }

// serve serves a request of row.
func (a *API) serve(w http.ResponseWriter, req *http.Request, row *Route) {
	begun := time.Now()
	outcome := "aborted" // stays after a panic, such as the http.ErrAbortHandler of an incomplete response
	var elsewhere *forwardedWriter
	defer func() { a.measure(row, begun, outcome, elsewhere) }()
	if row.counter != "" && a.forwards(row) {
		elsewhere = &forwardedWriter{ResponseWriter: w}
		w = elsewhere
	}
	if row.options&LockRead != 0 || a.isCached(req, row) {
		w = retryableWriter{w}
	}
	if err := a.checkAccess(req, row); err != nil {
		outcome = errs.KindOf(err).String()
		a.writeError(w, req, err)
		return
	}
	req, done := a.meter(req, row)
	defer done()
	if row.options&LongBody != 0 {
		req = extendDeadlines(w, req)
	}
	req = a.withMaxStale(req, row)
	if a.usesOwnToken(req, row) {
		outcome = a.serveWithOwnToken(w, req, row)
		return
	}
	r, response, forwarded, err := a.respond(w, req, row)
	outcome = a.finish(w, req, row, r, response, forwarded, err)
}

// finish writes what respond has returned, and returns the outcome for the metrics.
func (a *API) finish(w http.ResponseWriter, req *http.Request, row *Route, r *Request, response any, forwarded bool, err error) string {
	switch {
	case err != nil:
		a.markNotApplied(w.Header(), row, req, err)
		a.writeError(w, req, err)
		return errs.KindOf(err).String()
	case forwarded:
		return "forwarded"
	}
	a.writeResponse(w, r, response)
	return "ok"
}

// retryableWriter replaces status 503 with 500, as documented for reads with ?cached. The published client repeats the
// read of a lock that it holds after an error of the connection or status 500. After any other status it gives the lock up.
type retryableWriter struct{ http.ResponseWriter }

func (w retryableWriter) WriteHeader(code int) {
	if code == http.StatusServiceUnavailable {
		code = http.StatusInternalServerError
	}
	w.ResponseWriter.WriteHeader(code)
}

// Unwrap is for http.ResponseController.
func (w retryableWriter) Unwrap() http.ResponseWriter { return w.ResponseWriter }

// checkAccess checks the certificate, the client address and the rate limits.
func (a *API) checkAccess(req *http.Request, row *Route) error {
	if !row.allowsPeer(req) {
		if row.options&FromServer != 0 {
			return errNotServer
		}
		return errNotPeer
	}
	if row.Method != http.MethodGet && !a.writeAllowed(req) {
		return errWritesRestricted
	}
	return a.checkRates(req, row)
}

// callHandler calls the handler of row and sets the headers of a read.
func (a *API) callHandler(w http.ResponseWriter, req *http.Request, row *Route) (*Request, any, error) {
	r, err := a.newRequest(req, row)
	if err != nil {
		return nil, nil, err
	}
	r.Reply = w.Header()
	r.warnOfMistakes()
	handle, cached := row.handle, a.isCached(req, row)
	if cached {
		handle = a.handleCached
	}
	response, err := handle(r)
	a.setReadHeaders(r, cached && err == nil)
	if row.needsPermissionCheck() && !r.permissionChecked.Load() && revealsState(response, err) {
		return nil, nil, errUnchecked(row)
	}
	if err == nil {
		response, err = a.awaitBucket(r, response)
	}
	return r, response, err
}

func (a *API) setReadHeaders(r *Request, cached bool) {
	if r.Meta != nil {
		readHeaders(r.Reply, *r.Meta)
	} else if r.Filtered {
		r.Reply.Set("X-Consul-Results-Filtered-By-Acls", "true")
	}
	if cached {
		a.cacheHeaders(r)
	}
}

func errUnchecked(row *Route) error {
	return fmt.Errorf("%w: %s %s", errNoPermissionCheck, row.Method, row.Path)
}

// revealsState reports whether a response depends on the state and so requires a permission check: errors about the
// existence of objects, and every success except an empty list or map.
func revealsState(response any, err error) bool {
	if err != nil {
		kind := errs.KindOf(err)
		return kind == errs.NotFound || kind == errs.Conflict
	}
	if list, ok := response.(List); ok {
		return list.length > 0
	}
	list := reflect.ValueOf(response)
	return list.Kind() != reflect.Slice && list.Kind() != reflect.Map || list.Len() > 0
}

var errWritesRestricted = &StatusError{http.StatusForbidden, "Access is restricted by allow_write_http_from"}

// writeAllowed checks allow_write_http_from against the address of the connection. Headers with another address are
// ignored, since any client can set them.
func (a *API) writeAllowed(req *http.Request) bool {
	if len(a.Config.AllowWriteHTTPFrom) == 0 {
		return true
	}
	peer, err := netip.ParseAddrPort(req.RemoteAddr)
	if err != nil {
		return false
	}
	for _, network := range a.Config.AllowWriteHTTPFrom {
		if network.Contains(peer.Addr().Unmap()) {
			return true
		}
	}
	return false
}

// status returns the HTTP status and text for an error. Only the text of internal errors is hidden.
func status(err error) (code int, text string) {
	var own *StatusError
	if errors.As(err, &own) {
		return own.Code, own.Text
	}
	text = err.Error()
	switch errs.KindOf(err) {
	case errs.Invalid:
		return http.StatusBadRequest, text
	case errs.Unauthorized:
		return http.StatusUnauthorized, text
	case errs.Denied:
		return http.StatusForbidden, text
	case errs.NotFound:
		return http.StatusNotFound, text
	case errs.Conflict:
		return http.StatusConflict, text
	case errs.Throttled:
		return http.StatusTooManyRequests, text
	case errs.Unavailable:
		if errors.Is(err, raftnode.ErrNoLeader) { // clients retry after status 500 with this text
			return http.StatusInternalServerError, text
		}
		return http.StatusServiceUnavailable, text
	}
	if errors.Is(err, context.DeadlineExceeded) {
		return http.StatusServiceUnavailable, "timed out; a write may or may not have been applied"
	}
	if errors.Is(raftnode.AsDiskFull(err), raftnode.ErrDiskFull) { // for files of this agent
		return http.StatusServiceUnavailable, raftnode.ErrDiskFull.Error()
	}
	return http.StatusInternalServerError, ""
}

// writeError writes an error response. Internal errors and outages are logged.
func (a *API) writeError(w http.ResponseWriter, req *http.Request, err error) {
	if errs.KindOf(err) == errs.Internal && errors.Is(raftnode.AsDiskFull(err), raftnode.ErrDiskFull) {
		err = reason.With(reason.DiskFull, err)
	}
	code, text := status(err)
	if cut := req.Context().Err(); cut != nil && (errors.Is(err, cut) || errs.KindOf(err) == errs.Unavailable) {
		writeText(w, http.StatusServiceUnavailable, "request cancelled") // the client may already be gone
		return
	}
	detail := err
	if code == http.StatusInternalServerError && text == "" {
		id := newErrorID()
		text = "Internal error, logged with id " + id
		detail = fmt.Errorf("%s: %w", id, err)
	}
	if code >= http.StatusInternalServerError {
		level := slog.LevelError
		if strings.HasPrefix(req.URL.Path, "/internal/") && errs.KindOf(err) == errs.Unavailable {
			level = slog.LevelDebug // expected during elections, and repeated by the sender
		}
		a.Log.Log(req.Context(), level, "Request error", "method", req.Method, "url", redactURL(req), "from", req.RemoteAddr, "error", detail)
	}
	if code == http.StatusTooManyRequests {
		retryAfter(w.Header(), err)
	}
	if isCut(req) && req.ProtoMajor == 1 {
		w.Header().Set("Connection", "close") // without waiting for the rest of the body
	}
	reason.SetHeaders(w.Header(), code, err)
	writeText(w, code, text)
}

// newErrorID returns an ID to find the log line for a response.
func newErrorID() string {
	var b [4]byte
	_, _ = rand.Read(b[:]) // never fails
	return hex.EncodeToString(b[:])
}

// anyUUID matches the format of secrets.
var anyUUID = regexp.MustCompile(`(?i)[0-9a-f]{8}(-[0-9a-f]{4}){3}-[0-9a-f]{12}`)

// redactURL returns the path and query of a request without possible secrets in any parameter.
func redactURL(req *http.Request) string {
	shown := redactPath(req.URL.EscapedPath())
	if req.URL.RawQuery != "" {
		parts := strings.FieldsFunc(req.URL.RawQuery, func(c rune) bool { return c == '&' || c == ';' })
		for i, part := range parts {
			parts[i] = redactParam(part)
		}
		shown += "?" + strings.Join(parts, "&")
	}
	return audit.HashSecret(shown, requestToken(req, req.URL.Query()), func(string) string { return logging.Hidden })
}

func redactParam(param string) string {
	key, value, _ := strings.Cut(param, "=")
	name, bad := url.QueryUnescape(key)
	value, odd := url.QueryUnescape(value)
	lower := strings.ToLower(name)
	switch {
	case anyUUID.MatchString(name):
		return logging.Hidden
	case bad != nil || odd != nil || strings.Contains(lower, "token") || strings.Contains(lower, "secret") || anyUUID.MatchString(value):
		return key + "=" + logging.Hidden
	}
	return param
}

// redactPath hides possible secrets in the path of an ACL or query route: the parameter of token routes, and every
// UUID. The ID of a prepared query can be one.
func redactPath(path string) string {
	parts := strings.Split(path, "/")
	names := make([]string, len(parts))
	for i, part := range parts {
		names[i], _ = url.PathUnescape(part)
	}
	if len(parts) < 4 || names[2] != "acl" && names[2] != "query" {
		return path
	}
	for i := 3; i < len(parts); i++ {
		words := names[i] == "self" || names[i] == "renew" || names[i] == "clone"
		if uuid.Valid(names[i]) || i > 3 && names[2] == "acl" && names[3] == "token" && !words {
			parts[i] = logging.Hidden
		}
	}
	return strings.Join(parts, "/")
}

// recoverPanic logs a panic of a handler and responds with status 500. http.ErrAbortHandler is passed on, with which
// net/http closes the connection.
func (a *API) recoverPanic(w http.ResponseWriter, req *http.Request) {
	cause := recover()
	if cause == nil {
		return
	}
	if err, ok := cause.(error); ok && errors.Is(err, http.ErrAbortHandler) {
		panic(cause)
	}
	a.writeError(w, req, fmt.Errorf("panic: %v\n%s", cause, debug.Stack()))
}
