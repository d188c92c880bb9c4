package apiclient

import (
	"net/http"
	"slices"
	"strings"
)

// repeatedPaths are the routes at which the servers honor Repeated.
var repeatedPaths = []string{"/v1/catalog/register", "/v1/catalog/deregister", "/v1/txn", "/v1/acl/logout"}

// MarkRepeated sends Repeated with the writes that it applies to. It is for the own requests of a client that compares the catalog with
// its state at intervals, never for requests that the client forwards.
type MarkRepeated struct{ http.RoundTripper }

// RoundTrip implements http.RoundTripper.
func (t MarkRepeated) RoundTrip(req *http.Request) (*http.Response, error) {
	hasPath := func(path string) bool { return strings.HasSuffix(req.URL.Path, path) } // the address may have a prefix
	if slices.ContainsFunc(repeatedPaths, hasPath) {
		req = req.Clone(req.Context())
		req.Header.Set(UnsavedHeader, Repeated)
	}
	return t.RoundTripper.RoundTrip(req)
}
