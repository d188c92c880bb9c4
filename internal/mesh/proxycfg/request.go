package proxycfg

import (
	"net/url"

	"github.com/lictor/lictor/internal/lib/logging"
	"github.com/lictor/lictor/internal/model/catalog"
	"github.com/lictor/lictor/internal/model/tenancy"
)

// Request is a proxy's request for configuration from the agent.
type Request struct {
	ID        string   // service ID of the proxy; "" for an unregistered proxy
	Service   string   // for an unregistered proxy: the service it represents
	Upstreams []string // and the upstreams of the service, in the same namespace
	CSR       string   // PEM, for the private key of the proxy
}

// ReadRequest decodes the result of Query.
func ReadRequest(q url.Values) Request {
	return Request{ID: q.Get("id"), Service: q.Get("service"), Upstreams: q["upstream"], CSR: q.Get("csr")}
}

// Query returns the request as URL parameters.
func (r *Request) Query() url.Values {
	q := url.Values{"csr": {r.CSR}}
	if r.ID != "" {
		q.Set("id", r.ID)
	} else {
		q["service"], q["upstream"] = []string{r.Service}, r.Upstreams
	}
	return q
}

// Proxy returns the requesting proxy with its token.
func (r *Request) Proxy(in tenancy.Scope, token logging.Secret) Proxy {
	p := Proxy{ID: r.ID, Scope: in, Token: token, CSR: r.CSR}
	if r.ID != "" {
		return p
	}
	p.Service = &catalog.Service{Kind: catalog.KindConnectProxy, Scope: in, Proxy: catalog.Proxy{DestinationServiceName: r.Service}}
	for _, name := range r.Upstreams {
		p.Service.Proxy.Upstreams = append(p.Service.Proxy.Upstreams, catalog.Upstream{DestinationName: name})
	}
	return p
}
