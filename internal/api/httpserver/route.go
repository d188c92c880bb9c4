package httpserver

import (
	"maps"
	"net/http"
	"slices"
	"strings"
)

// Target is the kind of agent that can respond to a route.
type Target uint8

// Where a route is served.
const (
	Local    Target = iota // the agent that receives the request
	OnServer               // on any server
	OnLeader               // on the leader
)

// String returns the name used in the API reference.
func (s Target) String() string { return [...]string{"agent", "server", "leader"}[s] }

// Handler returns a value to encode as JSON, Empty{}, or an error.
type Handler func(*Request) (any, error)

// Route is a row of the route table.
type Route struct {
	Method string
	Path   string // with {name} for a parameter, {name...} for one that can contain slashes
	Target Target
	// Permission is the required permission, such as "acl:write". With the prefix "none: " the token is ignored, with
	// "token: " any valid token is sufficient; a reason follows.
	Permission string
	Operation  string // name in the audit log

	// ReadOnly reports whether a body requests no change, so that a follower can respond instead of the leader. It may be nil.
	ReadOnly func(body []byte) bool

	handle      Handler
	options     options
	ignored     []string // see Ignoring
	missingText string   // error text for an empty path parameter
	metric      string   // metrics of the operation on the server that runs it, separated by spaces
	counter     string   // name of the requests in the counters of the agent that received them, "" for none
}

// options are the special properties of a route.
type options uint32

const (
	AnyNamespace   options = 1 << iota // ns=* is allowed
	BigBody                            // the body can be as large as a login
	NoDefaultToken                     // the agent's default token is not used
	LocalRead                          // the agent itself responds, and supports blocking queries
	AnyPartition                       // a server accepts any partition although the route is Local
	FromAgent                          // requires the certificate of an agent of this datacenter
	LongBody                           // the body and the response can take any time; the handler limits the size of the body
	NoNamespace                        // the namespace of a request is ignored
	NoPartition                        // the route is about the receiving agent; the partition of a request is ignored
	LocalNamespace                     // the namespace of a request selects objects on the agent
	Primary                            // global objects are written here, even if the request names another datacenter
	KVBody                             // limits.kv_max_value_size limits the body
	TxnBody                            // limits.txn_max_req_len limits the body
	FromNode                           // the result depends on the receiving agent
	EntryBody                          // the body can be as large as a config entry
	EntriesBody                        // the body is a transaction of config entries
	EventBody                          // the body can be as large as the payload of a user event
	OutputBody                         // long strings in the body are cut, since it contains the output of a check
	FromProxy                          // called by proxies: ProxyToken applies
	LockRead                           // clients watch their locks with it: see retryableWriter
	SimpleCache                        // ?cached returns a response of any age that Cache-Control permits
	RefreshedCache                     // ?cached returns a response that client agents keep up to date
	FromServer                         // requires the certificate of a server of this datacenter
	InNamespace                        // the namespace of a request applies although the permission has none
	Audited                            // in the audit log although it is FromAgent
	NoWait                             // the response does not wait for API.Bucket: nothing is stored, or a recovery has it repeated
	TaskWrite                          // NoWait if Request.IsRepeated
)

// Get returns a GET route.
func Get(path string, served Target, permission, operation string, handle Handler, opts ...options) Route {
	return newRoute(http.MethodGet, path, served, permission, operation, handle, opts)
}

// Put returns a PUT route.
func Put(path string, served Target, permission, operation string, handle Handler, opts ...options) Route {
	return newRoute(http.MethodPut, path, served, permission, operation, handle, opts)
}

// Post returns a POST route.
func Post(path string, served Target, permission, operation string, handle Handler, opts ...options) Route {
	return newRoute(http.MethodPost, path, served, permission, operation, handle, opts)
}

// Delete returns a DELETE route.
func Delete(path string, served Target, permission, operation string, handle Handler, opts ...options) Route {
	return newRoute(http.MethodDelete, path, served, permission, operation, handle, opts)
}

// Connect returns a CONNECT route, whose handler responds with Tunnel.
func Connect(path string, served Target, permission, operation string, handle Handler, opts ...options) Route {
	return newRoute(http.MethodConnect, path, served, permission, operation, handle, opts)
}

func newRoute(method, path string, served Target, permission, operation string, handle Handler, opts []options) Route {
	r := Route{Method: method, Path: path, Target: served, Permission: permission, Operation: operation, handle: handle}
	for _, o := range opts {
		r.options |= o
	}
	return r
}

// Subject has the routes of a subject.
type Subject struct {
	Routes   []Route
	Internal []Route           // served on the server port only, never forwarded
	Missing  map[string]string // error texts for empty path parameters, by name
	Metrics  map[string]string // metrics by operation, recorded on the server that runs it; spaces separate several
	Counters map[string]string // by operation: the name in client.api.NAME, recorded on the agent that received the request
}

// table returns the routes of all subjects, selected by pick.
func table(subjects []Subject, pick func(*Subject) []Route) []Route {
	var rows []Route
	missing := map[string]string{}
	for _, s := range subjects {
		maps.Copy(missing, s.Missing)
		for _, r := range pick(&s) {
			r.metric, r.counter = s.Metrics[r.Operation], s.Counters[r.Operation]
			rows = append(rows, r)
		}
	}
	for i := range rows {
		rows[i].missingText = missing[rows[i].paramName()]
	}
	return rows
}

func publicRows(s *Subject) []Route   { return s.Routes }
func internalRows(s *Subject) []Route { return s.Internal }

// Internal returns the routes of the server port.
func Internal(subjects []Subject) []Route { return table(subjects, internalRows) }

// Public returns the routes of the public ports, ordered by path and method.
func Public(subjects []Subject) []Route {
	rows := table(subjects, publicRows)
	slices.SortFunc(rows, func(a, b Route) int {
		return strings.Compare(a.Path+" "+a.Method, b.Path+" "+b.Method)
	})
	return rows
}

// needsToken reports whether the caller is resolved before calling the handler.
func (r *Route) needsToken() bool { return !strings.HasPrefix(r.Permission, "none: ") }

// needsPermissionCheck reports whether a response requires a permission check.
func (r *Route) needsPermissionCheck() bool {
	return r.needsToken() && !strings.HasPrefix(r.Permission, "token: ")
}

// needsACLs reports whether the route is available only with ACLs enabled.
func (r *Route) needsACLs() bool {
	return strings.HasPrefix(r.Path, "/v1/acl/") || strings.HasPrefix(r.Path, "/v1/agent/token/") ||
		strings.HasPrefix(r.Path, "/v1/internal/acl/") || strings.HasPrefix(r.Path, "/v1/connect/revocations/person/")
}

// namespaced reports whether the route uses the namespace of a request. Agents, nodes and operator routes belong to a
// partition or datacenter.
func (r *Route) namespaced() bool {
	if r.options&NoNamespace != 0 {
		return false
	}
	switch resource, _, _ := strings.Cut(r.Permission, ":"); resource {
	case "agent", "keyring", "node", "operator":
		return r.options&InNamespace != 0
	}
	return true
}

// byPath groups rows by path, in table order.
func byPath(rows []Route) map[string][]*Route {
	grouped := map[string][]*Route{}
	for i := range rows {
		grouped[rows[i].Path] = append(grouped[rows[i].Path], &rows[i])
	}
	return grouped
}

// withoutLastPart returns the pattern for paths with an empty last parameter, if the pattern ends in a parameter.
func withoutLastPart(pattern string) (string, bool) {
	slash := strings.LastIndexByte(pattern, '/')
	last := pattern[slash+1:]
	if !strings.HasPrefix(last, "{") || strings.HasSuffix(last, "...}") {
		return "", false
	}
	return pattern[:slash+1] + "{$}", true
}

// rowsHandler serves all methods of a path.
type rowsHandler struct {
	api  *API
	rows []*Route
}

func (h *rowsHandler) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	if row := h.row(r.Method); row != nil {
		h.api.serve(w, r, row)
		return
	}
	h.serveOther(w, r)
}

// serveOther responds to a method without a route.
func (h *rowsHandler) serveOther(w http.ResponseWriter, r *http.Request) {
	w.Header().Set("Allow", h.allow())
	if r.Method == http.MethodOptions {
		w.WriteHeader(http.StatusOK)
		return
	}
	methods := strings.Split(h.allow(), ",")[1:] // without OPTIONS
	writeText(w, http.StatusMethodNotAllowed, "method "+r.Method+" not allowed: this path accepts "+strings.Join(methods, ", "))
}

// row returns the route for a method, or nil.
func (h *rowsHandler) row(method string) *Route {
	for _, row := range h.rows {
		if row.Method == method {
			return row
		}
	}
	return nil
}

func (h *rowsHandler) allow() string {
	methods := []string{http.MethodOptions}
	for _, row := range h.rows {
		methods = append(methods, row.Method)
	}
	return strings.Join(methods, ",")
}

// paramName returns the name of the first path parameter, "" for none.
func (r *Route) paramName() string {
	_, last, _ := strings.Cut(r.Path, "{")
	name, _, _ := strings.Cut(last, "}")
	return strings.TrimSuffix(name, "...")
}

// missingPart returns the error text for an empty path parameter, else "".
func (r *Route) missingPart(req *http.Request) string {
	if r.missingText == "" || req.PathValue(r.paramName()) != "" {
		return ""
	}
	return r.missingText
}
