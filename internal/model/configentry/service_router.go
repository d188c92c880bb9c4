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

// ServiceRouter routes requests for a service to other services. The first matching route decides; requests without a
// match go to the service itself.
type ServiceRouter struct {
	Routes []ServiceRoute `json:",omitempty"`
}

// ServiceRoute is a route of a service-router.
type ServiceRoute struct {
	Match       *RouteMatch       `json:",omitempty"`
	Destination *RouteDestination `json:",omitempty"` // nil is the service itself
}

// RouteMatch has the conditions of a route; nil matches all requests.
type RouteMatch struct {
	HTTP *RouteHTTPMatch `json:",omitempty"`
}

// RouteHTTPMatch has conditions for HTTP requests. All have to match.
type RouteHTTPMatch struct {
	PathExact       string            `json:",omitempty"`
	PathPrefix      string            `json:",omitempty"`
	PathRegex       string            `json:",omitempty"`
	CaseInsensitive bool              `json:",omitempty"`
	Header          []RouteHeader     `json:",omitempty"`
	QueryParam      []RouteQueryParam `json:",omitempty"`
	Methods         []string          `json:",omitempty"`
}

// RouteHeader is a condition for a header.
type RouteHeader struct {
	Name    string
	Present bool   `json:",omitempty"`
	Exact   string `json:",omitempty"`
	Prefix  string `json:",omitempty"`
	Suffix  string `json:",omitempty"`
	Regex   string `json:",omitempty"`
	Invert  bool   `json:",omitempty"`
}

// RouteQueryParam is a condition for a query parameter.
type RouteQueryParam struct {
	Name    string
	Present bool   `json:",omitempty"`
	Exact   string `json:",omitempty"`
	Regex   string `json:",omitempty"`
}

// RouteDestination is the service for matching requests, with timeouts, retries and header changes.
type RouteDestination struct {
	Service               string            `json:",omitempty"` // "" is the router's
	ServiceSubset         string            `json:",omitempty"`
	Namespace             string            `json:",omitempty"`
	Partition             string            `json:",omitempty"`
	PrefixRewrite         string            `json:",omitempty"`
	RequestTimeout        jsontype.Duration `json:",omitempty"`
	IdleTimeout           jsontype.Duration `json:",omitempty"`
	NumRetries            int               `json:",omitempty"`
	RetryOnConnectFailure bool              `json:",omitempty"`
	RetryOnStatusCodes    []int             `json:",omitempty"`
	RetryOn               []string          `json:",omitempty"`
	RequestHeaders        *HeaderModifier   `json:",omitempty"`
	ResponseHeaders       *HeaderModifier   `json:",omitempty"`
}

// HeaderModifier adds, sets and removes headers.
type HeaderModifier struct {
	Add    map[string]string `json:",omitempty"`
	Set    map[string]string `json:",omitempty"`
	Remove []string          `json:",omitempty"`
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
			wrong.add("%s: %q is not the name of a header", at, h.Name)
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
			wrong.add("%s Methods: %q is not a method", at, method)
		}
		if slices.Contains(m.Methods[:i], method) {
			wrong.add("%s Methods contains %q more than once", at, method)
		}
	}
}

func (d *RouteDestination) check(at string, match *RouteMatch, wrong *problems) {
	if d.Service == "*" {
		wrong.add("%s: a wildcard is no destination", at)
	}
	wrong.partition(at, d.Partition)
	if d.PrefixRewrite != "" {
		if match == nil || match.HTTP == nil || match.HTTP.PathPrefix == "" && match.HTTP.PathExact == "" {
			wrong.add("%s cannot make use of PrefixRewrite without configuring either PathExact or PathPrefix", at)
		}
		if !strings.HasPrefix(d.PrefixRewrite, "/") || strings.ContainsAny(d.PrefixRewrite, "\r\n\x00") {
			wrong.add("%s PrefixRewrite has to be a path: %q", at, d.PrefixRewrite)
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
			if !httpguts.ValidHeaderFieldName(name) || strings.ContainsAny(value, "\r\n\x00") {
				wrong.add("%s: %q is no header that can be sent", at, name)
			}
			checkChangeable(at, name, wrong)
		}
	}
	for _, name := range h.Remove {
		checkChangeable(at, name, wrong)
		if !httpguts.ValidHeaderFieldName(name) {
			wrong.add("%s: %q is not the name of a header", at, name)
		}
	}
}

func checkChangeable(at, name string, wrong *problems) {
	if strings.EqualFold(name, "host") {
		wrong.add("%s: no proxy changes the header Host", at)
	}
}
