package httpserver

import (
	"bufio"
	"cmp"
	"encoding/json"
	"errors"
	"net"
	"net/http"
	"net/url"
	"path"
	"strings"

	"github.com/lictor/lictor/internal/api/audit"
	"github.com/lictor/lictor/internal/cluster/serverport"
	"github.com/lictor/lictor/internal/lib/apiclient"
	"github.com/lictor/lictor/internal/lib/uuid"
	"github.com/lictor/lictor/internal/model/reason"
)

// maxErrorText is the maximum length of an error response in an audit event, in bytes.
const maxErrorText = 1024

// auditHandler writes the two audit events of each request around next, the handler of mux. It is the outermost handler, so
// every response is audited.
func (a *API) auditHandler(mux *http.ServeMux, next http.Handler) http.Handler {
	if a.Audit == nil {
		return next
	}
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		row, escaped := rowOf(mux, r), cleanEscaped(r)
		if !a.isAudited(row, r, escaped) {
			r.Header.Del(serverport.RequestIDHeader)
			next.ServeHTTP(w, r)
			return
		}
		a.record(w, r, row, escaped, next)
	})
}

// record serves a request between its two events.
func (a *API) record(w http.ResponseWriter, r *http.Request, row *Route, escaped string, next http.Handler) {
	forwardedID := a.requestID(r)
	token := requestToken(r, r.URL.Query())
	scrub := redactor{hash: a.Audit.Hash, token: token}
	about := a.describe(r, row, escaped, scrub)
	if token == "" && row != nil {
		token = a.defaultToken(row)
	}
	rec, err := a.Audit.Begin(about, audit.Identify(r.Context(), a.Resolver, token))
	if rec == nil && err == nil {
		next.ServeHTTP(w, r)
		return
	}
	body := newAuditBody(r, row, a.Audit)
	aw := &auditWriter{ResponseWriter: w, rec: rec, redactor: scrub, body: body, enforced: rec.Enforced(), strip: !a.peer || !forwardedID}
	if row != nil && row.namesToken() {
		aw.endpoint = scrub.text(r.URL.Path)
	}
	defer aw.finish()
	if err != nil {
		a.commonHeaders(w.Header())
		a.writeError(aw, r, err)
		aw.returned = true
		return
	}
	next.ServeHTTP(aw, body.request(r))
	aw.returned = true
}

// requestID ensures that r has a request ID, which is forwarded to other agents. It reports whether another agent
// assigned the ID.
func (a *API) requestID(r *http.Request) bool {
	if a.peer && serverport.IdentityOf(r).Kind != serverport.Unidentified && uuid.Valid(r.Header.Get(serverport.RequestIDHeader)) {
		return true
	}
	r.Header.Set(serverport.RequestIDHeader, uuid.New())
	return false
}

// rowOf returns the route for r, or nil.
func rowOf(mux *http.ServeMux, r *http.Request) *Route {
	h, _ := mux.Handler(r)
	rows, ok := h.(*rowsHandler)
	if !ok {
		return nil
	}
	return rows.row(r.Method)
}

// cleanEscaped returns the cleaned path of a request, still escaped.
func cleanEscaped(r *http.Request) string {
	escaped := r.URL.EscapedPath()
	clean := path.Clean("/" + escaped)
	if strings.HasSuffix(escaped, "/") && clean != "/" {
		clean += "/"
	}
	return clean
}

// isAudited reports whether a request is audited. Requests to the UI are not, nor the routine requests of agents.
func (a *API) isAudited(row *Route, r *http.Request, escaped string) bool {
	if row != nil {
		return row.options&FromAgent == 0 || row.options&Audited != 0 || !row.allowsPeer(r)
	}
	read := r.Method == http.MethodGet || r.Method == http.MethodHead
	if a.UI.Serve != nil && strings.HasPrefix(escaped, a.UI.Path) {
		return !read && r.Method != http.MethodPost // the API requests of the UI's pages are audited separately
	}
	return a.peer || escaped != "/" || !read
}

// describe returns the request part of an audit event.
func (a *API) describe(r *http.Request, row *Route, escaped string, scrub redactor) *audit.Request {
	endpoint, err := url.PathUnescape(escaped)
	if err != nil {
		endpoint = escaped
	}
	about := &audit.Request{
		ID: r.Header.Get(serverport.RequestIDHeader), Method: r.Method, Endpoint: endpoint, RemoteAddr: r.RemoteAddr,
		UserAgent: scrub.text(r.UserAgent()), Host: scrub.text(r.Host),
		Query: scrub.query(r.URL.RawQuery), Headers: scrub.headers(r.Header),
	}
	if row != nil {
		about.Action = row.Operation
	}
	if row == nil || row.namesToken() {
		about.Endpoint = scrub.path(endpoint)
	}
	about.Endpoint = scrub.text(about.Endpoint)
	if a.peer && r.Header.Get(serverport.HopsHeader) != "" {
		if by := serverport.IdentityOf(r); by.Kind != serverport.Unidentified {
			about.ForwardedBy = cmp.Or(by.Node, by.Kind.String())
		}
	}
	return about
}

// namesToken reports whether the path contains the accessor of a token. Clients could send a secret there by mistake;
// only after a successful operation the value is known to be an accessor.
func (r *Route) namesToken() bool { return strings.Contains(r.Path, "{accessor}") }

// SetLogin adds the verified identity of a login to the response headers, for the audit events of this agent and of
// forwarding agents.
func SetLogin(r *Request, l audit.Login) {
	if l.Principal == "" || r.Request.Header.Get(serverport.RequestIDHeader) == "" {
		return
	}
	if text, err := json.Marshal(l); err == nil {
		r.Reply.Set(serverport.LoginHeader, string(text))
	}
}

// auditWriter records the response for the audit event. With enforced the response is held back until the event is
// written; otherwise the event is written after the response.
type auditWriter struct {
	http.ResponseWriter
	rec      *audit.Record
	redactor redactor
	body     *auditBody
	enforced bool
	strip    bool // remove headers meant for other agents

	endpoint string // unredacted path, recorded only after success, when it is known to contain no secret

	status   int
	sent     bool // the header was sent
	returned bool // the handler has returned
	complete bool // writing the event was attempted
	replaced bool // the event could not be written, so the client gets an error instead
	text     []byte
	login    *audit.Login
}

// Unwrap gives http.ResponseController access to the deadlines.
func (w *auditWriter) Unwrap() http.ResponseWriter { return w.ResponseWriter }

// WriteHeader implements http.ResponseWriter.
func (w *auditWriter) WriteHeader(status int) {
	if status < http.StatusOK && status != http.StatusSwitchingProtocols {
		w.ResponseWriter.WriteHeader(status)
		return
	}
	if w.status != 0 {
		return
	}
	w.status = status
	if text := w.Header().Get(serverport.LoginHeader); text != "" {
		w.login = &audit.Login{}
		if json.Unmarshal([]byte(text), w.login) != nil {
			w.login = nil
		}
		if w.strip {
			w.Header().Del(serverport.LoginHeader)
		}
	}
	if !w.enforced {
		w.sent = true
		w.ResponseWriter.WriteHeader(status)
	}
}

// Write implements io.Writer.
func (w *auditWriter) Write(p []byte) (int, error) {
	w.start()
	if w.status >= http.StatusBadRequest && w.Header().Get("Content-Encoding") == "" {
		w.text = append(w.text, p[:min(len(p), maxErrorText-len(w.text))]...)
	}
	w.flush()
	if w.replaced {
		return len(p), nil
	}
	return w.ResponseWriter.Write(p)
}

// FlushError is called by http.ResponseController.
func (w *auditWriter) FlushError() error {
	w.start()
	w.flush()
	if w.replaced {
		return nil
	}
	return http.NewResponseController(w.ResponseWriter).Flush()
}

// Flush implements http.Flusher.
func (w *auditWriter) Flush() { _ = w.FlushError() }

// Hijack is called by http.ResponseController. It fails if the response is withheld.
func (w *auditWriter) Hijack() (net.Conn, *bufio.ReadWriter, error) {
	w.start()
	w.flush()
	if w.replaced {
		return nil, nil, errWithheld
	}
	return http.NewResponseController(w.ResponseWriter).Hijack()
}

var errWithheld = errors.New("the audit log cannot be written")

func (w *auditWriter) start() {
	if w.status == 0 {
		w.WriteHeader(http.StatusOK)
	}
}

// flush writes the event and then sends a response held back so far, or an error if the event cannot be written.
func (w *auditWriter) flush() {
	if w.sent {
		return
	}
	w.sent = true
	if err := w.recordResult(); err == nil {
		w.ResponseWriter.WriteHeader(w.status)
		return
	}
	w.replaced = true
	clear(w.Header())
	writeText(w.ResponseWriter, http.StatusServiceUnavailable,
		"The response is withheld because the audit log cannot be written. The request may have succeeded: check before you retry")
}

// recordResult writes the second event, once.
func (w *auditWriter) recordResult() error {
	if w.complete {
		return nil
	}
	w.complete = true
	result := audit.Result{
		Status: w.status, Error: w.redactor.text(strings.ToValidUTF8(string(w.text), "\uFFFD")),
		Body: w.body.describe(w.redactor), Login: w.login,
	}
	if w.status == http.StatusOK || w.Header().Get(apiclient.ReasonHeader) == string(reason.NotSaved) {
		result.Endpoint = w.endpoint
	}
	return w.rec.Complete(result)
}

// finish is called after the handler has returned or panicked.
func (w *auditWriter) finish() {
	if !w.returned {
		w.text = []byte("the connection was closed before the response was complete")
		_ = w.recordResult()
		return
	}
	w.start()
	w.flush()
	_ = w.recordResult() // not enforced: the response was sent before the event
}
