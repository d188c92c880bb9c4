package configentry

import (
	"fmt"
	"strings"
	"time"

	"github.com/lictor/lictor/internal/lib/jsontype"
)

// HTTPRoute routes requests from listeners of API gateways to services. `Name` is any name. The splitters and resolvers of the
// services apply; their routers do not.
type HTTPRoute struct {
	// The `api-gateway` entries that the route binds to. One in another partition needs `mesh:write` there.
	Parents []Reference
	// The rules. The most specific one for a host applies: an exact path, a regular expression, the longest prefix, then method, headers
	// and query. In a tie the older route wins.
	Rules []HTTPRule
	// The host names that the route serves; the first label may be `*`. Default: all of the listener.
	Hostnames []string
	// Read-only: whether the route works.
	Status Status
}

// HTTPRule sends requests that match any of Matches to Services. Without matches it applies to all requests.
type HTTPRule struct {
	// Changes and requirements for requests.
	Filters HTTPFilters
	// Changes to responses.
	ResponseFilters HTTPResponseFilters
	// The rule applies if any of these matches. Default: all requests.
	Matches []HTTPMatch
	// The destinations, which share the requests by weight.
	Services []HTTPService
}

// HTTPFilters modify requests.
type HTTPFilters struct {
	// Changes to the request's headers.
	Headers []HeaderModifier
	// Rewrites the path. Like `RetryFilter` and `TimeoutFilter`, it is refused on one of several services: set it on the rule.
	URLRewrite *URLRewrite `json:",omitempty"`
	// When requests are retried.
	RetryFilter *RetryFilter `json:",omitempty"`
	// Timeouts of requests.
	TimeoutFilter *TimeoutFilter `json:",omitempty"`
	// The JSON web token that requests must have, unless the listener has an `Override`. Only on a rule.
	JWT *JWTRequirement `json:",omitempty"`
	// Not supported: a write that adds one is refused, unless its `Mode` is `disabled`.
	ExtProc []ExternalFilter `json:",omitempty"`
	// Not supported: a write that enables it is refused.
	ExtAuthz *ExternalAuthz `json:",omitempty"`
}

// ExternalFilter configures the extension builtin/ext-proc for a rule.
type ExternalFilter struct {
	StatPrefix string             `json:",omitempty"`
	Mode       string             `json:",omitempty"`
	Overrides  *ExternalOverrides `json:",omitempty"`
}

// ExternalOverrides replaces settings of the extension for a rule.
type ExternalOverrides struct {
	Processing *struct{ Request, Response *ExternalDirection } `json:",omitempty"`
}

// ExternalDirection selects the parts of a message that the external processor receives.
type ExternalDirection struct {
	HeadersMode  string `json:",omitempty"`
	BodyMode     string `json:",omitempty"`
	TrailersMode string `json:",omitempty"`
	MaxBodyBytes int    `json:",omitempty"`
}

// HTTPResponseFilters modify responses.
type HTTPResponseFilters struct {
	// Changes to the response's headers.
	Headers []HeaderModifier
}

// URLRewrite replaces the matched part of a path.
type URLRewrite struct {
	// Replaces the matched prefix: `/` for the prefix `/api` turns `/api/x` into `/x`.
	Path string
}

// RetryFilter configures the retries of requests.
type RetryFilter struct {
	// Maximum number of retries, 0 to 1000. Needs a retry condition.
	NumRetries int
	// Retry conditions, as in a `service-router`, such as `5xx` and `reset`.
	RetryOn []string
	// Retry after a response with one of these statuses.
	RetryOnStatusCodes []int
	// Apply `NumRetries` to failed connections.
	RetryOnConnectFailure bool
}

// TimeoutFilter has the timeouts of requests.
type TimeoutFilter struct {
	// Timeout for the whole request. Default: that of the `service-resolver`, else none.
	RequestTimeout time.Duration
	// Timeout for a request or response without data. Default: 5 minutes, or `RequestTimeout` if that is longer.
	IdleTimeout time.Duration
}

// HTTPMatch matches requests that satisfy all conditions.
type HTTPMatch struct {
	// Conditions on headers. All conditions of a match must hold.
	Headers []HTTPValueMatch
	// An HTTP method, such as `GET`. Default: all.
	Method string
	// A condition on the path, after the normalization that the `mesh` entry configures.
	Path HTTPPathMatch
	// Conditions on query parameters.
	Query []HTTPValueMatch
}

// HTTPPathMatch is a condition on the path.
type HTTPPathMatch struct {
	// `prefix` (default), `exact` or `regex`.
	Match string
	// The path, or an RE2 regular expression. Default: all paths.
	Value string
}

// HTTPValueMatch is a condition on a header or a query parameter.
type HTTPValueMatch struct {
	// `exact`, `regex` or `present`; for headers also `prefix` or `suffix`. Required.
	Match string
	// The name of the header or parameter. Required.
	Name string
	// The value to compare with.
	Value string
	// Inverts the condition. Only for headers.
	Invert bool `json:",omitempty"`
}

// HTTPService is a destination of a rule, with a weight.
type HTTPService struct {
	// The name of the service; not a wildcard. Required.
	Name string
	// The relative weight, 1 (default) to 1000000. 0 counts as 1: remove a service that should get nothing.
	Weight int
	// Changes to the requests for this service.
	Filters HTTPFilters
	// Changes to the responses of this service.
	ResponseFilters HTTPResponseFilters
	// Not supported.
	TLS *GatewayServiceTLS `json:",omitempty"`
	// Circuit breaker limits. If several routes set limits for a service, the lowest apply.
	Limits *UpstreamLimits `json:",omitempty"`
	// The service's partition. Default: that of the route.
	Partition string `json:",omitempty"`
	// The service's namespace. Default: that of the route.
	Namespace string `json:",omitempty"`
}

// maxWeight keeps the sum of the weights of a rule within Envoy's limit.
const maxWeight = 1_000_000

func (r *HTTPRoute) normalize(*Entry) {
	r.Status = Status{}
	for i := range r.Rules {
		for j := range r.Rules[i].Matches {
			m := &r.Rules[i].Matches[j]
			m.Method = strings.ToUpper(m.Method)
		}
		for j := range r.Rules[i].Services {
			if s := &r.Rules[i].Services[j]; s.Weight <= 0 {
				s.Weight = 1
			}
		}
	}
}

func (r *HTTPRoute) check(e *Entry, wrong *problems) {
	checkServiceName(e, wrong)
	checkParents(r.Parents, wrong)
	hosts := map[string]bool{}
	for _, host := range r.Hostnames {
		checkHost("Hostnames", host, wrong)
		checkOnce(hosts, strings.ToLower(host), wrong, "Hostnames: %q is listed twice", host)
	}
	for i := range r.Rules {
		rule, at := &r.Rules[i], fmt.Sprintf("Rules[%d]", i)
		for j := range rule.Matches {
			rule.Matches[j].check(fmt.Sprintf("%s.Matches[%d]", at, j), wrong)
		}
		for j := range rule.Services {
			rule.Services[j].check(fmt.Sprintf("%s.Services[%d]", at, j), len(rule.Services) > 1, wrong)
		}
		rule.Filters.JWT.check(at+".Filters.JWT", wrong)
		for _, way := range rule.ServiceRoutes() {
			way.Match.HTTP.check(at, wrong)
			way.Destination.check(at, way.Match, wrong)
		}
	}
}

// checkParents reports invalid parents of a route.
func checkParents(parents []Reference, wrong *problems) {
	seen := map[Reference]bool{}
	for i, p := range parents {
		if p.Kind != "" && Kind(p.Kind) != KindAPIGateway || p.Name == "" {
			wrong.add("Parents[%d]: Name is required, and Kind must be %s", i, KindAPIGateway)
		}
		p.Kind = string(KindAPIGateway)
		checkOnce(seen, p, wrong, "Parents[%d]: route parents must be unique", i)
	}
}

func (m *HTTPMatch) check(at string, wrong *problems) {
	wrong.oneOf(at+".Path.Match", m.Path.Match, "", "exact", "prefix", "regex")
	for i, h := range m.Headers {
		wrong.oneOf(fmt.Sprintf("%s.Headers[%d].Match", at, i), h.Match, "exact", "prefix", "suffix", "regex", "present")
	}
	for i, q := range m.Query {
		wrong.oneOf(fmt.Sprintf("%s.Query[%d].Match", at, i), q.Match, "exact", "regex", "present")
		if q.Invert {
			wrong.add("%s.Query[%d]: Invert is only supported for header matches", at, i)
		}
	}
	wrong.oneOf(at+".Method", m.Method, "", "CONNECT", "DELETE", "GET", "HEAD", "OPTIONS", "PATCH", "POST", "PUT", "TRACE")
}

func (s *HTTPService) check(at string, shares bool, wrong *problems) {
	if s.Name == "" || s.Name == "*" {
		wrong.add("%s: Name is required and cannot be a wildcard", at)
	}
	wrong.partition(at, s.Partition)
	wrong.inRange(at+".Weight", s.Weight, 0, maxWeight)
	s.Limits.check(at+".Limits.", wrong)
	s.TLS.checkUnsupported(at, wrong)
	f := &s.Filters
	if f.JWT != nil {
		wrong.add("%s.Filters.JWT cannot be set per service: move it to the Filters of the rule", at)
	}
	if shares && (f.URLRewrite != nil || f.RetryFilter != nil || f.TimeoutFilter != nil) {
		wrong.add("%s.Filters: URLRewrite, RetryFilter and TimeoutFilter cannot be set per service: move them to the Filters of the rule", at)
	}
	modifier(f.Headers).check(at+".Filters.Headers", wrong)
	modifier(s.ResponseFilters.Headers).check(at+".ResponseFilters.Headers", wrong)
}

// checkUnsupported complains about a certificate of a service behind a route.
func (t *GatewayServiceTLS) checkUnsupported(at string, wrong *problems) {
	if t != nil && t.SDS != nil {
		wrong.add("%s.TLS.SDS: a route cannot set a certificate per service: add a listener with the certificate for its hosts", at)
	}
}

// ServiceRoutes returns r as routes of a service-router, one for each match. Header changes of r's services are part of the
// splits.
func (r *HTTPRule) ServiceRoutes() []ServiceRoute {
	to := &RouteDestination{RequestHeaders: modifier(r.Filters.Headers), ResponseHeaders: modifier(r.ResponseFilters.Headers)}
	filters := []*HTTPFilters{&r.Filters}
	if len(r.Services) == 1 {
		filters = append(filters, &r.Services[0].Filters)
	}
	for _, f := range filters {
		if f.URLRewrite != nil {
			to.PrefixRewrite = "/" + strings.TrimPrefix(f.URLRewrite.Path, "/")
		}
		if t := f.TimeoutFilter; t != nil {
			to.RequestTimeout, to.IdleTimeout = jsontype.Duration(t.RequestTimeout), jsontype.Duration(t.IdleTimeout)
		}
		if t := f.RetryFilter; t != nil {
			to.NumRetries, to.RetryOn, to.RetryOnStatusCodes, to.RetryOnConnectFailure = t.NumRetries, t.RetryOn, t.RetryOnStatusCodes, t.RetryOnConnectFailure
		}
	}
	matches := r.Matches
	if len(matches) == 0 {
		matches = []HTTPMatch{{}}
	}
	out := make([]ServiceRoute, len(matches))
	for i := range matches {
		out[i] = ServiceRoute{Match: &RouteMatch{HTTP: matches[i].http()}, Destination: to}
	}
	return out
}

// http returns m as a match of a service-router.
func (m *HTTPMatch) http() *RouteHTTPMatch {
	out := &RouteHTTPMatch{}
	switch m.Path.Match {
	case "exact":
		out.PathExact = m.Path.Value
	case "regex":
		out.PathRegex = m.Path.Value
	default:
		out.PathPrefix = m.Path.Value
	}
	if m.Path.Value == "" {
		out.PathPrefix = "/"
	}
	if m.Method != "" {
		out.Methods = []string{m.Method}
	}
	for _, h := range m.Headers {
		one := RouteHeader{Name: h.Name, Invert: h.Invert, Present: h.Match == "present"}
		switch h.Match {
		case "exact":
			one.Exact = h.Value
		case "prefix":
			one.Prefix = h.Value
		case "suffix":
			one.Suffix = h.Value
		case "regex":
			one.Regex = h.Value
		}
		out.Header = append(out.Header, one)
	}
	for _, q := range m.Query {
		one := RouteQueryParam{Name: q.Name, Present: q.Match == "present"}
		switch q.Match {
		case "exact":
			one.Exact = q.Value
		case "regex":
			one.Regex = q.Value
		}
		out.QueryParam = append(out.QueryParam, one)
	}
	return out
}

// RequestHeaders returns the changes of request headers for s, and ResponseHeaders of response headers.
func (s *HTTPService) RequestHeaders() *HeaderModifier { return modifier(s.Filters.Headers) }

// ResponseHeaders is described at RequestHeaders.
func (s *HTTPService) ResponseHeaders() *HeaderModifier { return modifier(s.ResponseFilters.Headers) }

// modifier merges a list of header modifiers; nil if the list is empty.
func modifier(all []HeaderModifier) *HeaderModifier {
	var out *HeaderModifier
	for i := range all {
		out = out.And(&all[i])
	}
	return out
}
