package httpserver

import (
	"context"
	"log/slog"
	"net/http"
	"net/netip"
	"path"
	"strings"
	"time"

	"github.com/lictor/lictor/internal/api/audit"
	"github.com/lictor/lictor/internal/cluster/serverport"
	"github.com/lictor/lictor/internal/lib/logging"
	"github.com/lictor/lictor/internal/lib/stall"
	"github.com/lictor/lictor/internal/lib/telemetry"
	"github.com/lictor/lictor/internal/model/acl"
)

// Resolver returns the caller for the token of a request. Servers resolve tokens from their state, client agents send a
// request to a server.
type Resolver interface {
	// Resolve returns the caller for a secret; "" is the anonymous token. For an unknown secret it returns
	// acl.ErrNotFound or an error wrapping it.
	Resolve(ctx context.Context, secret logging.Secret) (acl.Caller, error)
	// ACLs reports whether ACLs are enabled, and whether the default policy is allow.
	ACLs() (enabled, defaultAllow bool)
}

// API serves the routes of its subjects. Resolver, NodeName, Datacenter and Log are required; other fields can be zero.
// Set the fields before the first call of Handler.
type API struct {
	Subjects []Subject
	Resolver Resolver
	// Changed returns a channel closed after the next change of a token's permissions; nil without notifications.
	Changed func(accessor string) <-chan struct{}
	// ProxyToken returns the token to use for a request of a proxy instead of the sent one; nil keeps the sent token.
	ProxyToken func(logging.Secret) logging.Secret
	// OwnToken returns this agent's default token, used for requests without a token; nil for none.
	OwnToken func() logging.Secret
	// OwnTokenContext returns a context canceled once OwnToken returns another token; nil if it never changes.
	OwnTokenContext func() context.Context
	// OnToken is called with the token, the client's address and the operation of each request that no server has forwarded; may be nil.
	OnToken func(token logging.Secret, from, operation string)
	// TokenAlias returns the secret that a token stands for, "" for itself. OnToken requires it.
	TokenAlias func(logging.Secret) logging.Secret

	Datacenter string
	NodeName   string
	NodeID     string
	Partition  string      // of this agent; "" is default
	Server     bool        // requests can use every partition
	Leads      func() bool // whether this server is the leader; nil if unknown
	Dev        bool        // always pretty-print responses
	Log        *slog.Logger

	Config  Config
	Cache   ReadCache          // responds to reads with ?cached; nil on servers
	Forward Forward            // forwards requests to other servers; nil on a single server
	Audit   *audit.Log         // nil disables the audit log
	Limits  *RequestLimits     // nil disables limits
	Metrics *telemetry.Metrics // nil disables metrics
	Stalls  *stall.Detector    // of this agent; may be nil
	UI      UI

	Bucket      Bucket // writes wait for it; nil except on managed servers
	OwnAccessor string // of the token of the servers' own writes, which do not wait

	peer           bool // serves the server port
	internalCaller bool // serves requests of the agent itself
}

// UI is the web UI. The zero value disables it.
type UI struct {
	Path string // begins and ends with a slash
	// Serve returns the handler for paths below Path, which sends its requests to api like any other client.
	Serve func(api http.Handler) http.Handler
}

// Config is the http_config stanza.
type Config struct {
	BlockEndpoints     []string          // rejected path prefixes
	ResponseHeaders    map[string]string // added to every response
	AllowWriteHTTPFrom []netip.Prefix    // allowed client addresses for methods other than GET; empty allows all
	KVMaxValueSize     int64             // maximum bytes of a key's value; 0 is 512 KiB
	TxnMaxReqLen       int64             // maximum bytes of a transaction; 0 is 512 KiB
	NoCache            bool              // ignore ?cached
	LeaderHold         time.Duration     // maximum wait for a leader; 0 is 7 seconds
	BodyTimeout        time.Duration     // from the header to the last byte of the body; 0 is 10 seconds, negative is unlimited
	DiscoveryMaxStale  time.Duration     // maximum age of catalog reads that select no consistency mode; 0 is those of the leader
}

// Handler returns the handler for all routes. It is safe for concurrent use.
func (a *API) Handler() http.Handler { return a.handlerOf(table(a.Subjects, publicRows)) }

func (a *API) handlerOf(rows []Route) http.Handler {
	mux := http.NewServeMux()
	for pattern, same := range byPath(rows) {
		h := &rowsHandler{api: a, rows: same}
		mux.Handle(pattern, h)
		if base, ok := withoutLastPart(pattern); ok {
			mux.Handle(base, h)
		}
	}
	mux.HandleFunc("/", func(w http.ResponseWriter, r *http.Request) { a.unknownPath(w, r, rows) })
	h := a.tokenHandler(mux, a.auditHandler(mux, a.guard(mux)))
	if a.UI.Serve != nil {
		mux.Handle(a.UI.Path, a.UI.Serve(h))
	}
	return h
}

// guard runs before routing: it recovers panics, sets the common headers, cleans paths, and applies block_endpoints.
func (a *API) guard(next http.Handler) http.Handler {
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		defer a.recoverPanic(w, r)
		if a.prepare(w, r) {
			next.ServeHTTP(w, r)
		}
	})
}

// prepare returns false if it has sent the response.
func (a *API) prepare(w http.ResponseWriter, r *http.Request) bool {
	a.commonHeaders(w.Header())
	if r.Header[ResponderHeader] != nil {
		w.Header().Set(ResponderHeader, ResponderID(a.NodeID))
	}
	if !a.peer {
		r.Header.Del(serverport.HopsHeader)
		r.Header.Del(serverport.SourceHeader)
	}
	if a.Audit == nil && !a.peer && !a.internalCaller {
		r.Header.Del(serverport.RequestIDHeader)
	}
	a.limitBody(w, r)
	if r.RequestURI == "*" && r.Method == http.MethodOptions { // for the whole server
		w.Header().Set("Content-Length", "0")
		return false
	}
	if to := a.cleanPath(r); to != "" {
		w.Header().Set("Location", to)
		w.WriteHeader(http.StatusMovedPermanently)
		return false
	}
	for _, prefix := range a.Config.BlockEndpoints {
		if strings.HasPrefix(r.URL.Path, prefix) {
			writeText(w, http.StatusForbidden, "Endpoint is blocked by agent configuration")
			return false
		}
	}
	return true
}

// commonHeaders sets the headers of every response.
func (a *API) commonHeaders(h http.Header) {
	h["Cache-Control"] = valueNoStore // responses can contain secrets, and become outdated
	for name, value := range a.Config.ResponseHeaders {
		h.Set(name, value)
	}
	h["Vary"], h["X-Content-Type-Options"] = valueVary, valueNoSniff
	policy := valueDeny
	if enabled, allow := a.Resolver.ACLs(); !enabled || allow {
		policy = valueAllow
	}
	h["X-Consul-Default-Acl-Policy"] = policy
}

// cleanPath returns the redirect target for a path with empty or dot segments, else "". "/" redirects to the UI if that
// is enabled.
func (a *API) cleanPath(r *http.Request) string {
	escaped := r.URL.EscapedPath()
	clean := escaped
	if !strings.HasPrefix(clean, "/") {
		clean = "/" + clean
	}
	clean = path.Clean(clean)
	if strings.HasSuffix(escaped, "/") && clean != "/" {
		clean += "/"
	}
	switch {
	case clean == "/" && a.UI.Path != "":
		clean = a.UI.Path
	case clean == escaped:
		return ""
	}
	if r.URL.RawQuery != "" {
		clean += "?" + r.URL.RawQuery
	}
	return clean
}

const uiDisabled = "This agent serves the API under /v1/. The web UI is disabled. To enable it, add this to the agent's " +
	"configuration and restart it:\n\n  ui_config { enabled = true }\n"

// unknownPath responds to paths without a route.
func (a *API) unknownPath(w http.ResponseWriter, r *http.Request, rows []Route) {
	if a.UI.Path == "" {
		switch r.URL.Path {
		case "/": // browsers and some health checks request it
			writeText(w, http.StatusOK, uiDisabled)
			return
		case "/ui", "/ui/":
			writeText(w, http.StatusNotFound, uiDisabled)
			return
		}
	}
	text := "not a recognized HTTP API endpoint"
	if !strings.HasPrefix(r.URL.Path, "/v1/") {
		text = "if attempting to use the HTTP API, ensure the path starts with '/v1/'"
	} else if similar := similarRoute(rows, r.URL.EscapedPath()); similar != "" {
		text += "\nThe most similar one is " + similar
	}
	writeText(w, http.StatusNotFound, "Invalid URL path: "+text+"\n")
}
