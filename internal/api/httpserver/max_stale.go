package httpserver

import (
	"net/http"
	"strings"
)

// withMaxStale returns a read of the catalog that any server can answer if its state is at most Config.DiscoveryMaxStale
// old. Requests that select a consistency mode are unchanged.
func (a *API) withMaxStale(req *http.Request, row *Route) *http.Request {
	if a.peer || a.Config.DiscoveryMaxStale <= 0 || row.Method != http.MethodGet ||
		!strings.HasPrefix(row.Path, "/v1/catalog/") && !strings.HasPrefix(row.Path, "/v1/health/") {
		return req
	}
	out, at := *req, *req.URL
	query := at.Query()
	if query.Has("consistent") || query.Has("stale") {
		return req
	}
	query.Set("stale", "")
	query.Set("max_stale", a.Config.DiscoveryMaxStale.String())
	at.RawQuery = query.Encode()
	out.URL = &at
	return &out
}
