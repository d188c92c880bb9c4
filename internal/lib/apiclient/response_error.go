package apiclient

import (
	"context"
	"io"
	"net/http"
	"strconv"
	"strings"

	"github.com/hashicorp/consul/api"
)

// Headers of error responses. Package reason writes and interprets them.
const (
	ReasonHeader   = "X-Lictor-Reason"
	MetadataHeader = "X-Lictor-Reason-Metadata"
)

const maxErrorText = 64 << 10 // bytes

// ResponseError is the published client's error for a response, with the headers that the client drops.
type ResponseError struct {
	api.StatusError
	Header http.Header
}

// Unwrap returns the error type of the published client.
func (e *ResponseError) Unwrap() error { return e.StatusError }

// NewError returns the error of a response whose body has been read.
func NewError(res *http.Response, body []byte) *ResponseError {
	return &ResponseError{api.StatusError{Code: res.StatusCode, Body: strings.TrimSpace(string(body))}, res.Header}
}

// ReadError returns the error of a response, without closing the body.
func ReadError(res *http.Response) *ResponseError {
	body, _ := io.ReadAll(io.LimitReader(res.Body, maxErrorText)) // an incomplete text is used too
	return NewError(res, body)
}

// Transport makes the published client return a ResponseError for a response with a reason code.
type Transport struct{ http.RoundTripper }

type casKey struct{}

// WithCAS makes Transport add the parameter cas to requests, for writes that the published client has no check-and-set for.
func WithCAS(ctx context.Context, index uint64) context.Context {
	return context.WithValue(ctx, casKey{}, index)
}

// RoundTrip implements http.RoundTripper.
func (t Transport) RoundTrip(req *http.Request) (*http.Response, error) {
	if index, ok := req.Context().Value(casKey{}).(uint64); ok {
		req = req.Clone(req.Context())
		query := req.URL.Query()
		query.Set("cas", strconv.FormatUint(index, 10))
		req.URL.RawQuery = query.Encode()
	}
	res, err := t.RoundTripper.RoundTrip(req)
	if err != nil || res.Header.Get(ReasonHeader) == "" {
		return res, err
	}
	switch res.StatusCode {
	case http.StatusNotFound, http.StatusConflict, http.StatusTooManyRequests:
		return res, nil // some methods of the client return these as results: a missing key, a failed transaction
	}
	defer res.Body.Close()
	return nil, ReadError(res)
}
