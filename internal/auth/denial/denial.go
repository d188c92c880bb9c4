// Package denial distinguishes a denied request from a missing object or token. Consul's API returns status 403 for
// each of them, so an additional header identifies a missing one. Servers of earlier versions do not send the header.
// For these the error text is used.
package denial

import (
	"errors"
	"io"
	"net/http"
	"strings"

	"github.com/hashicorp/consul/api"

	"github.com/lictor/lictor/internal/model/acl"
)

// header contains token or object if that does not exist.
const header = "X-Lictor-Not-Found"

const (
	token  = "token"  // the token of the request
	object = "object" // the requested object
)

const maxText = 4 << 10 // limit for the error text in bytes

// SetHeader sets the header for err in a response.
func SetHeader(h http.Header, err error) {
	switch {
	case errors.Is(err, acl.ErrNotFound):
		h.Set(header, token)
	case errors.Is(err, acl.ErrNoSuch):
		h.Set(header, object)
	}
}

// Error is an error response of a server.
type Error struct {
	api.StatusError
	notFound string // value of the header; may be ""
}

// Unwrap returns the error type of the published client.
func (e *Error) Unwrap() error { return e.StatusError }

// Read returns the error of a response, without closing the body.
func Read(res *http.Response) *Error {
	text, _ := io.ReadAll(io.LimitReader(res.Body, maxText)) // an incomplete text is used too
	return &Error{api.StatusError{Code: res.StatusCode, Body: strings.TrimSpace(string(text))}, res.Header.Get(header)}
}

// TokenUnknown reports whether the server does not know the token of the request.
func TokenUnknown(err error) bool { return isMissing(err, token) }

// ObjectMissing reports whether the requested object does not exist, for responses whose status does not show that.
func ObjectMissing(err error) bool { return isMissing(err, object) }

func isMissing(err error, what string) bool {
	var answer *Error
	if errors.As(err, &answer) && answer.notFound != "" {
		return answer.notFound == what
	}
	var status api.StatusError
	if !errors.As(err, &status) || status.Code != http.StatusForbidden {
		return false
	}
	text, known := strings.TrimSpace(status.Body), acl.ErrNotFound.Error() // names in denials are quoted, so they cannot match
	return strings.HasPrefix(text, known) || strings.HasSuffix(text, known)
}

// Transport makes the published client return an Error with the header, which the client itself drops.
type Transport struct{ http.RoundTripper }

// RoundTrip implements http.RoundTripper.
func (t Transport) RoundTrip(req *http.Request) (*http.Response, error) {
	res, err := t.RoundTripper.RoundTrip(req)
	if err != nil || res.StatusCode != http.StatusForbidden || res.Header.Get(header) == "" {
		return res, err
	}
	defer res.Body.Close()
	return nil, Read(res)
}
