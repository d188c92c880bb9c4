package frame

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"net/http"
	"net/url"
	"regexp"
	"strconv"
	"strings"

	"github.com/hashicorp/consul/api"

	"github.com/lictor/lictor/internal/lib/apiclient"
	"github.com/lictor/lictor/internal/lib/logging"
	"github.com/lictor/lictor/internal/model/reason"
)

// unsetValue is the value for settings that the API client would otherwise read from the environment of the agent.
const unsetValue = "?"

// client returns an API client that sends requests with secret, on behalf of the browser that sent r.
func (u *UI) client(r *Request, secret logging.Secret) (*api.Client, error) {
	orUnsaid := func(name string) string {
		if v := r.URL.Query().Get(name); v != "" {
			return v
		}
		return unsetValue
	}
	transport := apiclient.AcceptUnsaved{RoundTripper: &apiTransport{u, r.Request, secret}, Report: r.acceptUnsaved}
	return api.NewClient(&api.Config{
		Address: "agent", Scheme: "http", Token: unsetValue, Partition: orUnsaid("partition"), Namespace: orUnsaid("ns"),
		HttpClient: &http.Client{
			Transport:     apiclient.Transport{RoundTripper: transport},
			CheckRedirect: func(*http.Request, []*http.Request) error { return http.ErrUseLastResponse },
		},
	})
}

// apiTransport sends API requests with the address, the headers and the TLS state of the browser's request.
type apiTransport struct {
	ui      *UI
	browser *http.Request
	secret  logging.Secret
}

// RoundTrip implements http.RoundTripper.
func (c *apiTransport) RoundTrip(req *http.Request) (*http.Response, error) {
	ctx := req.Context()
	more, _ := ctx.Value(extraQueryKey{}).(url.Values)
	follower, _ := ctx.Value(followedKey{}).(*Request)
	header, _ := ctx.Value(responseHeaderKey{}).(*http.Header)
	needsLeader := ctx.Value(needsLeaderKey{}) != nil
	if follower == nil {
		ctx = c.browser.Context() // many methods of the API client take no context
	}
	req = req.Clone(ctx)
	req.RemoteAddr, req.Host, req.TLS = c.browser.RemoteAddr, c.browser.Host, c.browser.TLS
	req.Proto, req.ProtoMajor, req.ProtoMinor = "HTTP/2.0", 2, 0 // the response is not written to the browser's connection
	req.Header.Del("Authorization")
	req.Header.Del("X-Consul-Token")
	if req.Header.Set("User-Agent", c.browser.UserAgent()); c.secret != "" {
		req.Header.Set("X-Consul-Token", c.secret.Reveal())
	}
	for _, name := range []string{"Forwarded", "Via", "X-Forwarded-For", "X-Forwarded-Host", "X-Forwarded-Proto"} { // recorded in the audit log
		if values := c.browser.Header.Values(name); len(values) > 0 {
			req.Header[name] = values
		}
	}
	path, err := url.PathUnescape(req.URL.Path) // Segment escapes names, and the API client escapes the path again
	if err != nil {
		return nil, err
	}
	req.URL.Path, req.URL.RawPath = path, req.URL.Path
	query := req.URL.Query()
	for _, name := range []string{"partition", "ns"} {
		if query.Get(name) == unsetValue {
			query.Del(name)
		}
	}
	maps.Copy(query, more)
	req.URL.RawQuery = query.Encode()
	var res *http.Response
	if req.Method == http.MethodGet && c.ui.HasLeader != nil {
		res, err = c.ui.read(req, follower, needsLeader)
	} else {
		res, err = c.ui.api.RoundTrip(req)
	}
	if err == nil && header != nil {
		*header = res.Header
	}
	if err == nil && follower != nil {
		index, _ := strconv.ParseUint(res.Header.Get("X-Consul-Index"), 10, 64)
		follower.updateIndex(index)
		if next, some := res.Header["X-Lictor-Next-Page"]; some {
			follower.Next = next[0]
		}
	}
	return res, err
}

// Segment escapes the name of a key, service or node for methods of the API client that put the name into a path.
// Unescaped, a slash would separate path segments, and dots could leave the path.
func Segment(name string) string { return strings.ReplaceAll(url.PathEscape(name), ".", "%2E") }

// responseHeaderKey is the key of a *http.Header that receives the headers of a response.
type responseHeaderKey struct{}

type extraQueryKey struct{}

// WithQuery returns q with additional query parameters, for reads with Client.Raw.
func WithQuery(q *api.QueryOptions, more url.Values) *api.QueryOptions {
	return q.WithContext(context.WithValue(q.Context(), extraQueryKey{}, more))
}

// IfIndex returns the options for a write that applies only if the object still has the given ModifyIndex.
func IfIndex(index uint64) *api.WriteOptions {
	return WriteWithQuery(url.Values{"cas": {strconv.FormatUint(index, 10)}})
}

// WriteWithQuery returns the options for a write with additional query parameters.
func WriteWithQuery(more url.Values) *api.WriteOptions {
	return (&api.WriteOptions{}).WithContext(context.WithValue(context.Background(), extraQueryKey{}, more))
}

// IsConflict reports whether the API refused a write because the object has changed.
func IsConflict(err error) bool { return StatusOf(err) == http.StatusConflict }

// StatusOf returns the HTTP status of an API error, 200 for nil.
func StatusOf(err error) int {
	if err == nil {
		return http.StatusOK
	}
	code, _ := parseError(err)
	return code
}

// unexpectedResponse matches errors of the API client that have the status code only in their text.
var unexpectedResponse = regexp.MustCompile(`(?s)^Unexpected response (\d{3}): (.*)$`)

// parseError returns the HTTP status and the message of an API error.
func parseError(err error) (code int, text string) {
	var status api.StatusError
	if !errors.As(err, &status) {
		if said := unexpectedResponse.FindStringSubmatch(err.Error()); said != nil {
			code, _ = strconv.Atoi(said[1])
			return code, strings.TrimSpace(said[2])
		}
		return http.StatusInternalServerError, err.Error()
	}
	if text = strings.TrimSpace(status.Body); reason.Is(err, reason.ACLObjectNotFound) {
		return http.StatusNotFound, text
	}
	return status.Code, text
}

// IsNotFound reports whether err is a 404 response.
func IsNotFound(err error) bool { return StatusOf(err) == http.StatusNotFound }

// NotFound returns the error for an object that does not exist.
func NotFound(what, name string) error {
	return api.StatusError{Code: http.StatusNotFound, Body: fmt.Sprintf("There is no %s %q.", what, name)}
}

// Invalid returns the error for a form with invalid input.
func Invalid(text string) error { return api.StatusError{Code: http.StatusBadRequest, Body: text} }

// Denied returns the error for missing permission where the API omits data and returns no error.
func Denied(text string) error { return api.StatusError{Code: http.StatusForbidden, Body: text} }

// Conflict returns the error for a form about an object that has changed since the form was shown.
func Conflict(text string) error { return api.StatusError{Code: http.StatusConflict, Body: text} }

// ErrorText returns the message of an API error.
func ErrorText(err error) string {
	_, text := parseError(err)
	return text
}
