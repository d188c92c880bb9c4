package proxyapi

import (
	"cmp"
	"maps"
	"net/http"
	"slices"
	"strings"

	"github.com/lictor/lictor/internal/mesh/proxycfg"
	"github.com/lictor/lictor/internal/model/configentry"
	"github.com/lictor/lictor/internal/model/envoyconfig"
)

// request is an HTTP request between two proxies. Its maps are shared, so a change copies them.
type request struct {
	configentry.Request
	opaque        []string                         // headers whose values only a proxy knows
	normalization configentry.RequestNormalization // of the last proxy that has received it
}

// proxyHeaders are set or removed by proxies, whatever the client sends.
var proxyHeaders = []string{"x-forwarded-client-cert", ":scheme", "connection", "keep-alive", "proxy-connection", "upgrade", "te"}

// defaultHeaders are set by the client or the first proxy unless the request has them.
var defaultHeaders = []string{"host", "x-request-id", "x-forwarded-proto"}

func newRequest(r configentry.Request, protocol string) request {
	if protocol == proxycfg.GRPC {
		r.Method = cmp.Or(r.Method, http.MethodPost)
	}
	r.Method = cmp.Or(r.Method, http.MethodGet)
	out := request{Request: r, opaque: slices.Clone(proxyHeaders)}
	for _, name := range defaultHeaders {
		if _, given := r.Header[name]; !given {
			out.opaque = append(out.opaque, name)
		}
	}
	return out
}

func (r request) isOpaque(name string) bool {
	name = strings.ToLower(name)
	if name == ":authority" {
		name = "host"
	}
	return slices.Contains(r.opaque, name) || strings.HasPrefix(name, "x-envoy-")
}

// withOpaque returns r without what is known about some headers.
func (r request) withOpaque(names ...string) request {
	r.Header, r.opaque = maps.Clone(r.Header), slices.Clone(r.opaque)
	for _, name := range names {
		delete(r.Header, strings.ToLower(name))
		r.opaque = append(r.opaque, strings.ToLower(name))
	}
	return r
}

// withPath returns r after a rewrite, which can add to the query.
func (r request) withPath(path string) request {
	r.Path = path
	r.Path, r.Query, _ = strings.Cut(r.Target(), "?")
	return r
}

// modified returns r after the modifiers of one level of Envoy's routes, which remove, set and add headers in this order.
func (r request) modified(level ...*configentry.HeaderModifier) request {
	level = slices.DeleteFunc(slices.Clone(level), func(m *configentry.HeaderModifier) bool { return m == nil })
	r.Header, r.opaque = maps.Collect(maps.All(r.Header)), slices.Clone(r.opaque)
	for _, m := range level {
		for _, name := range m.Remove {
			r.removeHeader(name)
		}
	}
	for _, m := range level {
		for _, name := range slices.Sorted(maps.Keys(m.Set)) {
			r.removeHeader(name)
			r.addHeader(name, m.Set[name])
		}
	}
	for _, m := range level {
		for _, name := range slices.Sorted(maps.Keys(m.Add)) {
			r.addHeader(name, m.Add[name])
		}
	}
	return r
}

func (r *request) removeHeader(name string) {
	name = strings.ToLower(name)
	delete(r.Header, name)
	if !slices.Contains(proxyHeaders, name) && !slices.Contains(defaultHeaders, name) { // the next proxy would set it again
		r.opaque = slices.DeleteFunc(r.opaque, func(other string) bool { return other == name })
	} else {
		r.opaque = append(r.opaque, name)
	}
}

func (r *request) addHeader(name, template string) {
	value, literal := envoyconfig.LiteralHeaderValue(template)
	r.AddHeader(name, value)
	if !literal {
		r.opaque = append(r.opaque, strings.ToLower(name))
	}
}

// undecidedRoute returns an opaque header on which it depends whether a route matches, or "".
func (r request) undecidedRoute(m *configentry.RouteMatch) (header string) {
	if m == nil || m.HTTP == nil {
		return ""
	}
	known := *m.HTTP
	known.Header = nil
	for _, h := range m.HTTP.Header {
		if r.isOpaque(h.Name) {
			header = h.Name
		} else {
			known.Header = append(known.Header, h)
		}
	}
	if (&configentry.RouteMatch{HTTP: &known}).Mismatch(&r.Request) != "" {
		return ""
	}
	return header
}

// undecidedPermission is undecidedRoute for the permission of an intention.
func (r request) undecidedPermission(p *configentry.HTTPPermission) (header string) {
	if p == nil {
		return ""
	}
	known := *p
	known.Header = nil
	for _, h := range p.Header {
		if r.isOpaque(h.Name) {
			header = h.Name
		} else {
			known.Header = append(known.Header, h)
		}
	}
	if known.Mismatch(&r.Request) != "" {
		return ""
	}
	return header
}
