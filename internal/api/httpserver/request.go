package httpserver

import (
	"cmp"
	"net/http"
	"net/url"
	"strconv"
	"strings"
	"sync/atomic"
	"time"

	"github.com/lictor/lictor/internal/api/operation"
	"github.com/lictor/lictor/internal/lib/errs"
	"github.com/lictor/lictor/internal/lib/filter"
	"github.com/lictor/lictor/internal/lib/logging"
	"github.com/lictor/lictor/internal/model/acl"
	"github.com/lictor/lictor/internal/model/tenancy"
)

// Request is the argument of a handler: the HTTP request with its caller, scope and options.
type Request struct {
	*http.Request
	API     *API
	Query   url.Values     // nil without a query
	Token   logging.Secret // as sent, or the agent's default token; "" for none
	Caller  acl.Caller     // for routes that need a token
	Named   tenancy.Scope  // scope in the query or headers, query first; parts can be empty
	Scope   tenancy.Scope  // scope of the operation
	Read    operation.Read // of a GET
	OtherDC bool           // the query names another datacenter, on a route with the option Primary

	Reply    http.Header     // headers of the response
	Meta     *operation.Meta // set by reads, sent as headers
	Filtered bool            // a list without an index was filtered by permissions
	NoWait   bool            // set by the handler: the option NoWait applies to this request

	row               *Route
	permissionChecked atomic.Bool   // a permission of the caller was checked
	inQuery           tenancy.Scope // scope in the query alone
	maxBody           int64
	bodySetting       string // setting for maxBody, "" for none
}

// newRequest parses the common parts of a request and resolves the caller.
func (a *API) newRequest(req *http.Request, row *Route) (*Request, error) {
	r := a.bodyOf(req, row)
	if enabled, _ := a.Resolver.ACLs(); !enabled && row.needsACLs() {
		return r, acl.ErrDisabled
	}
	if text := row.missingPart(req); text != "" {
		return r, errs.New(errs.Invalid, text)
	}
	var err error
	if req.URL.RawQuery != "" {
		if r.Query, err = url.ParseQuery(req.URL.RawQuery); err != nil {
			return r, errs.New(errs.Invalid, "Invalid query string")
		}
	}
	if err := r.readOptions(a, row); err != nil {
		return r, err
	}
	r.Token = requestToken(req, r.Query)
	if r.Token == "" {
		r.Token = a.defaultToken(row)
	} else if a.ProxyToken != nil && !a.peer && row.options&FromProxy != 0 {
		r.Token = a.ProxyToken(r.Token)
	}
	if row.needsToken() {
		begun := time.Now()
		r.Caller, err = a.Resolver.Resolve(req.Context(), r.Token)
		a.Metrics.Since("acl.ResolveToken", begun)
		if err != nil {
			return r, err
		}
		r.Caller.PermissionChecked = &r.permissionChecked
		stopMetering(r)
	}
	return r, r.setScope(a, row)
}

// defaultToken returns this agent's default token for requests of row without a token. Requests forwarded by other
// agents do not get it.
func (a *API) defaultToken(row *Route) logging.Secret {
	if a.peer || a.OwnToken == nil || row.options&NoDefaultToken != 0 {
		return ""
	}
	return a.OwnToken()
}

// Filter returns the search for the filter in the query, for objects of the type of example on this agent.
func (r *Request) Filter(example any) (*filter.Search, error) {
	return filter.NewSearch(r.Context(), r.Query.Get("filter"), example, r.Caller.Authorizer.AnyIn(r.Scope))
}

// CheckAndSet returns the index in the query parameter cas, nil without the parameter.
func (r *Request) CheckAndSet() (*uint64, error) {
	if !r.Query.Has("cas") {
		return nil, nil
	}
	index, err := strconv.ParseUint(r.Query.Get("cas"), 10, 64)
	if err != nil {
		return nil, errs.Errorf(errs.Invalid, "Error parsing cas value: %w", err)
	}
	return &index, nil
}

// maxWarnings is the maximum number of warnings in a response.
const maxWarnings = 20

// Warn adds a Warning header for each text (RFC 7234 section 5.5), for settings accepted without effect.
func (r *Request) Warn(texts []string) {
	for _, text := range texts[:min(len(texts), maxWarnings)] {
		r.Reply.Add("Warning", "299 - "+strconv.QuoteToASCII(text))
	}
}

// OwnToken returns the token sent with the request, "" for none.
func (r *Request) OwnToken() logging.Secret { return requestToken(r.Request, r.Query) }

// requestToken returns the token sent with a request, "" for none.
func requestToken(req *http.Request, query url.Values) logging.Secret {
	if token := query.Get("token"); token != "" {
		return logging.Secret(token)
	}
	if token := req.Header.Get("X-Consul-Token"); token != "" {
		return logging.Secret(token)
	}
	scheme, token, _ := strings.Cut(req.Header.Get("Authorization"), " ")
	if !strings.EqualFold(scheme, "Bearer") {
		return ""
	}
	return logging.Secret(strings.TrimSpace(token))
}

// Flag reports whether a boolean query parameter is set. A parameter without a value is true.
func (r *Request) Flag(name string) (bool, error) {
	text := r.Query.Get(name)
	if text == "" {
		return r.Query.Has(name), nil
	}
	on, err := strconv.ParseBool(text)
	if err != nil {
		return false, errs.Errorf(errs.Invalid, "Invalid value for ?%s: use true or false", name)
	}
	return on, nil
}

// readOptions parses the datacenter and the consistency and blocking options.
func (r *Request) readOptions(a *API, row *Route) error {
	if row.Target == Local && row.options&LocalRead == 0 {
		return nil
	}
	if dc := r.Query.Get("dc"); !a.isLocalDatacenter(dc) {
		if row.options&Primary == 0 {
			return ErrNoPath
		}
		r.OtherDC = true
	}
	if row.Method != http.MethodGet {
		return nil
	}
	r.Read.Stale, r.Read.Consistent = r.Query.Has("stale"), r.Query.Has("consistent")
	if r.Read.Consistent {
		for _, other := range []string{"stale", "cached"} {
			if r.Query.Has(other) {
				return errs.Errorf(errs.Invalid, "Cannot specify ?%s with ?consistent, conflicting semantics.", other)
			}
		}
	}
	if index := r.Query.Get("index"); index != "" {
		n, err := strconv.ParseUint(index, 10, 64)
		if err != nil {
			return errs.New(errs.Invalid, "Invalid index")
		}
		r.Read.MinIndex = n
	}
	if wait := r.Query.Get("wait"); wait != "" {
		d, err := time.ParseDuration(wait)
		if err != nil || d < 0 {
			return errs.New(errs.Invalid, "Invalid wait time: ?wait must be a duration such as 30s or 5m")
		}
		r.Read.MaxWait = d
	}
	if limit := r.Query.Get("max_stale"); limit != "" {
		d, err := time.ParseDuration(limit)
		if err != nil || d < 0 {
			return errs.New(errs.Invalid, "Invalid max_stale: use a duration such as 5s")
		}
		r.Read.MaxStale = d
	}
	return nil
}

// ErrNoPath is returned for requests to another datacenter.
var ErrNoPath = &StatusError{http.StatusInternalServerError, "No path to datacenter"}

// Answer returns the result of a read and keeps m for the headers.
func (r *Request) Answer(v any, m operation.Meta, err error) (any, error) {
	if err != nil {
		return nil, err
	}
	r.Meta = &m
	return v, nil
}

// CheckDatacenter returns an error if datacenter is another datacenter.
func (r *Request) CheckDatacenter(datacenter string) error {
	if !r.API.isLocalDatacenter(datacenter) {
		return ErrNoPath
	}
	return nil
}

// isLocalDatacenter reports whether datacenter is this datacenter, ignoring case, or "".
func (a *API) isLocalDatacenter(datacenter string) bool {
	return datacenter == "" || strings.EqualFold(datacenter, a.Datacenter)
}

// ReceivingNode returns the name of the agent that received the request from the client.
func (r *Request) ReceivingNode() string {
	if !r.API.peer {
		return r.API.NodeName
	}
	return cmp.Or(r.Header.Get(AgentHeader), r.API.NodeName)
}

// Source returns the source that the request counts against.
func (r *Request) Source() string { return r.API.source(r.Request) }

// RefreshCaller resolves the caller again after a wait.
func (r *Request) RefreshCaller() error {
	again, err := r.API.Resolver.Resolve(r.Context(), r.Token)
	if err != nil {
		return err
	}
	again.PermissionChecked = &r.permissionChecked
	r.Caller = again
	return nil
}

// Page returns the requested part of a list.
func (r *Request) Page() (operation.Page, error) {
	p := operation.Page{After: r.Query.Get("after")}
	if text := r.Query.Get("limit"); text != "" {
		n, err := strconv.Atoi(text)
		if err != nil || n < 1 {
			return p, errs.New(errs.Invalid, "Invalid limit")
		}
		p.Limit = n
	}
	return p, nil
}
