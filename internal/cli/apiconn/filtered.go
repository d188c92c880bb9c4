package apiconn

import (
	"cmp"
	"io"
	"net/http"
	"regexp"
	"strings"

	"github.com/hashicorp/consul/api"

	"github.com/lictor/lictor/internal/lib/apiclient"
	"github.com/lictor/lictor/internal/lib/command"
)

// emptyList is the maximum Content-Length of an empty JSON list: "null" and a line break.
const emptyList = 5

// filterNotes prints a note if the response lacks results that the token may not read. Without the note the cluster
// would seem to be empty.
type filterNotes struct {
	http.RoundTripper
	env   *command.Env
	token string
}

// RoundTrip implements http.RoundTripper.
func (f *filterNotes) RoundTrip(req *http.Request) (*http.Response, error) {
	res, err := f.RoundTripper.RoundTrip(req)
	if err == nil && res.StatusCode >= http.StatusBadRequest && strings.HasPrefix(res.Header.Get("Content-Type"), "text/html") {
		shortenPage(res)
	}
	warns := strings.HasPrefix(req.URL.Path, "/v1/acl/auth-method") || strings.HasPrefix(req.URL.Path, "/v1/connect/intentions") ||
		strings.HasPrefix(req.URL.Path, "/v1/acl/policy") ||
		req.URL.Path == "/v1/connect/ca/configuration"
	if err == nil && warns { // the published client returns no headers
		PrintWarnings(f.env, res.Header)
	}
	login := strings.HasPrefix(req.URL.Path, "/v1/acl/login") // needs no token
	if err != nil || login || req.Method != http.MethodGet || res.ContentLength < 0 || res.ContentLength > emptyList {
		return res, err
	}
	switch {
	case f.token == "" && res.Header.Get("X-Consul-Default-Acl-Policy") == "deny": // anonymous requests are not told of filtered results
		f.env.Note("The request had no token, so ACLs may have hidden results: set " + api.HTTPTokenEnvName + ".")
	case res.Header.Get("X-Consul-Results-Filtered-By-Acls") == "true":
		f.env.Note("Some results are hidden because the token lacks permission to read them.")
	}
	return res, nil
}

var pageTitle = regexp.MustCompile(`(?i)<title>[^<\n]{1,200}</title>`)

// shortenPage replaces an error page by its title, or else its first line, since commands print the body of an error.
func shortenPage(res *http.Response) {
	page := apiclient.ReadError(res).Body
	_ = res.Body.Close() // it was only read
	first, _, _ := strings.Cut(page, "\n")
	res.Body = io.NopCloser(strings.NewReader(cmp.Or(pageTitle.FindString(page), first)))
}
