package configentry

import (
	"cmp"
	"fmt"
	"maps"
	"slices"
	"strings"

	"golang.org/x/net/http/httpguts"

	"github.com/lictor/lictor/internal/lib/jsontype"
)

// ServiceRouter routes the requests for a service by path, header, query and method, and sets timeouts and retries. `Name` is the
// name of the service.
//
// It needs Envoy and the protocol `http`, `http2` or `grpc`. It applies to the service's default port, and not behind an API
// gateway. A write that would break a discovery chain is refused.
type ServiceRouter struct {
	// The routes in order. The first match decides; requests without a match go to the service itself.
	Routes []ServiceRoute `json:",omitempty"`
}

// ServiceRoute is a route of a service-router.
type ServiceRoute struct {
	// The conditions of the route. Default: all requests.
	Match *RouteMatch `json:",omitempty"`
	// Where matching requests go. Default: the service itself.
	Destination *RouteDestination `json:",omitempty"`
}

// RouteMatch has the conditions of a route; nil matches all requests.
type RouteMatch struct {
	// Conditions on the request. All must match.
	HTTP *RouteHTTPMatch `json:",omitempty"`
}

// RouteHTTPMatch has conditions for HTTP requests. All have to match.
type RouteHTTPMatch struct {
	// Matches exactly this path. Set at most one of the three path fields.
	PathExact string `json:",omitempty"`
	// Matches paths with this prefix, which begins with a slash.
	PathPrefix string `json:",omitempty"`
	// Matches paths by an RE2 regular expression.
	PathRegex string `json:",omitempty"`
	// Compares the path case-insensitively.
	CaseInsensitive bool `json:",omitempty"`
	// Conditions on headers.
	Header []RouteHeader `json:",omitempty"`
	// Conditions on query parameters.
	QueryParam []RouteQueryParam `json:",omitempty"`
	// Matches any of these HTTP methods. Default: all.
	Methods []string `json:",omitempty"`
}

// RouteHeader is a condition for a header.
type RouteHeader struct {
	// The name of the header. Required, with exactly one of `Present`, `Exact`, `Prefix`, `Suffix` and `Regex`.
	Name string
	// Matches if the header exists.
	Present bool `json:",omitempty"`
	// Matches exactly this value.
	Exact string `json:",omitempty"`
	// Matches values with this prefix.
	Prefix string `json:",omitempty"`
	// Matches values with this suffix.
	Suffix string `json:",omitempty"`
	// Matches values by an RE2 regular expression.
	Regex string `json:",omitempty"`
	// Inverts the condition.
	Invert bool `json:",omitempty"`
}

// RouteQueryParam is a condition for a query parameter.
type RouteQueryParam struct {
	// The name of the parameter. Required, with exactly one of `Present`, `Exact` and `Regex`.
	Name string
	// Matches if the parameter exists.
	Present bool `json:",omitempty"`
	// Matches exactly this value.
	Exact string `json:",omitempty"`
	// Matches values by an RE2 regular expression.
	Regex string `json:",omitempty"`
}

// RouteDestination is the service for matching requests, with timeouts, retries and header changes.
type RouteDestination struct {
	// The destination service; not a wildcard. Default: the router's own.
	Service string `json:",omitempty"`
	// A subset from the destination's `service-resolver`. Default: its `DefaultSubset`.
	ServiceSubset string `json:",omitempty"`
	// The destination's namespace. Default: that of the router.
	Namespace string `json:",omitempty"`
	// The destination's partition. Default: that of the router.
	Partition string `json:",omitempty"`
	// Replaces the matched part of the path. Needs `PathExact` or `PathPrefix`, and begins with a slash. A request gets 400 if
	// the replacement would form a `.` or `..` segment.
	PrefixRewrite string `json:",omitempty"`
	// Timeout for the whole request, including retries. Default: that of the `service-resolver`, else none.
	RequestTimeout jsontype.Duration `json:",omitempty"`
	// Timeout for a request or response without data. Default: none, or 5 minutes at an ingress gateway.
	IdleTimeout jsontype.Duration `json:",omitempty"`
	// Maximum number of retries, 0 to 1000. Retries go to other instances. Without a retry condition it has no effect, with a warning.
	// Default: 1 with `RetryOn` or `RetryOnStatusCodes`.
	NumRetries int `json:",omitempty"`
	// Apply `NumRetries` to failed connections. Without any retry settings, a connection is tried up to five times.
	RetryOnConnectFailure bool `json:",omitempty"`
	// Retry after a response with one of these statuses, 100 to 599.
	RetryOnStatusCodes []int `json:",omitempty"`
	// Retry on these conditions: `5xx`, `gateway-error`, `reset`, `reset-before-request`, `connect-failure`, `envoy-ratelimited`,
	// `retriable-4xx`, `refused-stream`, and for gRPC `cancelled`, `deadline-exceeded`, `internal`, `resource-exhausted`, `unavailable`.
	RetryOn []string `json:",omitempty"`
	// Changes to the request's headers.
	RequestHeaders *HeaderModifier `json:",omitempty"`
	// Changes to the response's headers.
	ResponseHeaders *HeaderModifier `json:",omitempty"`
}

// HeaderModifier adds, sets and removes headers.
type HeaderModifier struct {
	// Headers to append. Values can contain Envoy's placeholders, such as `%DOWNSTREAM_REMOTE_ADDRESS%`, `%REQ(x-team)%` and
	// `%START_TIME%`, except those for metadata. Other text stays unchanged, and `%%` is one percent sign.
	Add map[string]string `json:",omitempty"`
	// Headers to replace, with the same placeholders. `Add` and `Set` refuse `Host`, `Content-Length` and `Transfer-Encoding`, and names
	// or values over 16 KiB.
	Set map[string]string `json:",omitempty"`
	// Names of headers to remove, except `Host`.
	Remove []string `json:",omitempty"`
}

// retryOn are the names of Envoy's retry conditions.
var retryOn = []string{
	"5xx", "gateway-error", "reset", "reset-before-request", "connect-failure", "envoy-ratelimited", "retriable-4xx", "refused-stream",
	"cancelled", "deadline-exceeded", "internal", "resource-exhausted", "unavailable",
}

func (r *ServiceRouter) normalize(*Entry) {
	for i := range r.Routes {
		if m := r.Routes[i].Match; m != nil && m.HTTP != nil {
			for j, method := range m.HTTP.Methods {
				m.HTTP.Methods[j] = strings.ToUpper(method)
			}
		}
	}
}

func (r *ServiceRouter) check(e *Entry, wrong *problems) {
	checkServiceName(e, wrong)
	for i := range r.Routes {
		at, route := fmt.Sprintf("Route[%d]", i), &r.Routes[i]
		if route.Match != nil && route.Match.HTTP != nil {
			route.Match.HTTP.check(at, wrong)
		}
		if route.Destination != nil {
			route.Destination.check(at, route.Match, wrong)
		}
	}
}

// checkServiceName reports an entry without a valid service name.
func checkServiceName(e *Entry, wrong *problems) {
	switch e.Name {
	case "":
		wrong.add("Name is required")
	case "*":
		wrong.add("%s name must be the name of a service, and not a wildcard", e.Kind)
	}
}

func (m *RouteHTTPMatch) check(at string, wrong *problems) {
	if count(m.PathExact, m.PathPrefix, m.PathRegex) > 1 {
		wrong.add("%s should only contain one of PathExact, PathPrefix, or PathRegex", at)
	}
	for name, path := range map[string]string{"PathExact": m.PathExact, "PathPrefix": m.PathPrefix} {
		if path != "" && !strings.HasPrefix(path, "/") {
			wrong.add("%s %s doesn't start with '/': %q", at, name, path)
		}
	}
	checkRegex(at+".PathRegex", m.PathRegex, wrong)
	for i, h := range m.Header {
		at := fmt.Sprintf("%s Header[%d]", at, i)
		given := count(h.Exact, h.Prefix, h.Suffix, h.Regex)
		if h.Present {
			given++
		}
		if h.Name == "" || !httpguts.ValidHeaderFieldName(h.Name) {
			wrong.add("%s: %q is not a valid header name", at, h.Name)
		}
		if given != 1 {
			wrong.add("%s should contain exactly one of Present, Exact, Prefix, Suffix, or Regex", at)
		}
		checkRegex(at+".Regex", h.Regex, wrong)
	}
	for i, q := range m.QueryParam {
		at := fmt.Sprintf("%s QueryParam[%d]", at, i)
		given := count(q.Exact, q.Regex)
		if q.Present {
			given++
		}
		if q.Name == "" {
			wrong.add("%s missing required Name field", at)
		}
		if given != 1 {
			wrong.add("%s should only contain one of Present, Exact, or Regex", at)
		}
		checkRegex(at+".Regex", q.Regex, wrong)
	}
	for i, method := range m.Methods {
		if !httpguts.ValidHeaderFieldName(method) {
			wrong.add("%s Methods: %q is not an HTTP method", at, method)
		}
		if slices.Contains(m.Methods[:i], method) {
			wrong.add("%s Methods contains %q more than once", at, method)
		}
	}
}

func (d *RouteDestination) check(at string, match *RouteMatch, wrong *problems) {
	if d.Service == "*" {
		wrong.add("%s: the destination cannot be a wildcard", at)
	}
	wrong.partition(at, d.Partition)
	if d.PrefixRewrite != "" {
		if match == nil || match.HTTP == nil || match.HTTP.PathPrefix == "" && match.HTTP.PathExact == "" {
			wrong.add("%s cannot make use of PrefixRewrite without configuring either PathExact or PathPrefix", at)
		}
		if !strings.HasPrefix(d.PrefixRewrite, "/") || strings.ContainsAny(d.PrefixRewrite, "\r\n\x00") {
			wrong.add("%s PrefixRewrite must be a valid path: %q", at, d.PrefixRewrite)
		}
	}
	if d.RequestTimeout < 0 || d.IdleTimeout < 0 {
		wrong.add("%s: RequestTimeout and IdleTimeout must not be negative", at)
	}
	wrong.inRange(at+" NumRetries", d.NumRetries, 0, 1000)
	for _, code := range d.RetryOnStatusCodes {
		wrong.inRange(at+" RetryOnStatusCodes", code, 100, 599)
	}
	for _, condition := range d.RetryOn {
		if !slices.Contains(retryOn, condition) {
			wrong.add("%s contains an invalid retry condition: %q", at, condition)
		}
	}
	d.RequestHeaders.check(at+" RequestHeaders", wrong)
	d.ResponseHeaders.check(at+" ResponseHeaders", wrong)
}

// And merges two modifiers: the result applies h and then later. Both may be nil.
func (h *HeaderModifier) And(later *HeaderModifier) *HeaderModifier {
	if h == nil || later == nil {
		return cmp.Or(h, later)
	}
	out := &HeaderModifier{Add: map[string]string{}, Set: map[string]string{}, Remove: slices.Concat(h.Remove, later.Remove)}
	for _, from := range []*HeaderModifier{h, later} {
		maps.Copy(out.Add, from.Add)
		maps.Copy(out.Set, from.Set)
	}
	return out
}

func (h *HeaderModifier) check(at string, wrong *problems) {
	if h == nil {
		return
	}
	for _, set := range []map[string]string{h.Add, h.Set} {
		for name, value := range set {
			if !httpguts.ValidHeaderFieldName(name) {
				wrong.add("%s: %q is not a valid HTTP header name", at, name)
			} else if strings.ContainsAny(value, "\r\n\x00") {
				wrong.add("%s: the value of header %q must not contain a line break or a NUL byte", at, name)
			}
			checkChangeable(at, name, wrong)
		}
	}
	for _, name := range h.Remove {
		checkChangeable(at, name, wrong)
		if !httpguts.ValidHeaderFieldName(name) {
			wrong.add("%s: %q is not a valid header name", at, name)
		}
	}
}

func checkChangeable(at, name string, wrong *problems) {
	if strings.EqualFold(name, "host") {
		wrong.add("%s: the Host header cannot be changed", at)
	}
}
