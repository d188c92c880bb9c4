package attentionapi

import "github.com/lictor/lictor/internal/api/httpserver"

// CertificateFault is the reason why a server's certificate for the server port is rejected.
type CertificateFault struct {
	Address string // of the server port
	Fault   string // such as `lacks the extended key usage clientAuth`
}

// certificateFaults handles GET /v1/operator/certificate-faults. It needs no token, because servers that have never had a leader know
// none. A server port presents its certificate to unauthenticated clients too.
func (a *API) certificateFaults(r *httpserver.Request) (any, error) {
	return append([]CertificateFault{}, a.CertificateFaults(r.Context())...), nil
}
