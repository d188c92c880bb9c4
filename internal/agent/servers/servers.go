// Package servers sends the requests of a client agent to the server port, to the next server if one fails or is slow.
package servers

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net/http"
	"time"

	"github.com/lictor/lictor/internal/lib/apiclient"
	"github.com/lictor/lictor/internal/lib/errs"
	"github.com/lictor/lictor/internal/lib/logging"
	"github.com/lictor/lictor/internal/lib/serverchoice"
	"github.com/lictor/lictor/internal/mesh/callstats"
	"github.com/lictor/lictor/internal/model/acl"
	"github.com/lictor/lictor/internal/model/reason"
)

// Client sends a request to the server port at addr, in the form "ip:port". It is implemented by serverport.Client.
type Client interface {
	Do(ctx context.Context, addr string, req *http.Request) (*http.Response, error)
}

const (
	RequestTimeout  = 2 * time.Second        // for a single server
	nextServerDelay = 100 * time.Millisecond // delay before the request is also sent to the next server
	maxResponse     = 4 << 20                // bytes
	maxError        = 4 << 10
)

// Pool sends requests to the servers of the cluster.
type Pool struct {
	Client Client
	Addrs  func() []string // server ports, in order of preference
}

// NewPool returns a pool of the known servers in the order of choice, which records the requests without a response.
func NewPool(client Client, known func() []string, choice *serverchoice.Choice) Pool {
	return Pool{Client: recordingClient{client, choice}, Addrs: func() []string { return choice.Order(known()) }}
}

type recordingClient struct {
	Client
	choice *serverchoice.Choice
}

func (c recordingClient) Do(ctx context.Context, addr string, req *http.Request) (*http.Response, error) {
	res, err := c.Client.Do(ctx, addr, req)
	if err != nil && !errors.Is(ctx.Err(), context.Canceled) {
		c.choice.Failed(addr)
	}
	return res, err
}

var ErrNoServers = errs.New(errs.Unavailable, "No known Consul servers")

// isFinal reports whether every server would return the same error.
func isFinal(no *apiclient.ResponseError) bool {
	return no.Code >= 400 && no.Code < 500 && no.Code != http.StatusTooManyRequests
}

// Request sends a request to servers until one responds, and decodes the response into out. After an error or a delay
// the request is also sent to the next server, since slow responses would delay revocations. So requests must not
// change anything. If all servers fail, the error is errs.Unavailable; final errors of a server are returned unchanged.
func (s Pool) Request(ctx context.Context, method, path string, body, out any) error {
	return s.RequestAs(ctx, "", method, path, body, out)
}

// RequestAs is request with a caller's token.
func (s Pool) RequestAs(ctx context.Context, token logging.Secret, method, path string, body, out any) error {
	header := http.Header{}
	if token != "" {
		header.Set("X-Consul-Token", token.Reveal())
	}
	addrs := s.Addrs()
	if len(addrs) == 0 {
		return errs.Errorf(errs.Unavailable, "%s: %w", path, ErrNoServers)
	}
	type response struct {
		data json.RawMessage
		err  error // final
	}
	first, failed := serverchoice.First(ctx, addrs, nextServerDelay, func(ctx context.Context, addr string) (response, error) {
		ctx, cancel := context.WithTimeout(ctx, RequestTimeout)
		defer cancel()
		var r response
		_, r.err = Call(ctx, s.Client, addr, method, path, header, body, &r.data)
		if no := (*apiclient.ResponseError)(nil); errors.As(r.err, &no) && isFinal(no) {
			return r, nil
		}
		return r, r.err
	})
	switch {
	case len(failed) > 0 && ctx.Err() != nil:
		return ctx.Err()
	case len(failed) > 0:
		return errs.Errorf(errs.Unavailable, "%s: %w", path, failed[len(failed)-1])
	case first.err != nil:
		return first.err
	}
	return json.Unmarshal(first.data, out)
}

// Call sends a JSON request to a server, decodes the response into out and returns the response header.
func Call(ctx context.Context, c Client, addr, method, path string, header http.Header, body, out any) (http.Header, error) {
	res, err := Send(ctx, c, addr, method, path, header, body)
	if err != nil {
		return nil, err
	}
	defer drain(res.Body)
	data, err := io.ReadAll(io.LimitReader(res.Body, maxResponse+1))
	if err != nil {
		return nil, err
	}
	if len(data) > maxResponse {
		return nil, fmt.Errorf("the response exceeds %d bytes", maxResponse)
	}
	return res.Header, json.Unmarshal(data, out)
}

// Send sends a request. Responses with another status than 200 are errors. The caller closes the body.
func Send(ctx context.Context, c Client, addr, method, path string, header http.Header, body any) (*http.Response, error) {
	var content io.Reader
	if body != nil {
		data, err := json.Marshal(body)
		if err != nil {
			return nil, err
		}
		content = bytes.NewReader(data)
	}
	req, err := http.NewRequestWithContext(ctx, method, "http://"+addr+path, content)
	if err != nil {
		return nil, err
	}
	for name, values := range header {
		req.Header[name] = values
	}
	res, err := c.Do(ctx, addr, req)
	if err != nil {
		return nil, err
	}
	if res.StatusCode != http.StatusOK {
		defer drain(res.Body)
		return nil, apiclient.ReadError(res)
	}
	return res, nil
}

// drain reads the rest of a short body before closing it, so that the connection can be reused.
func drain(body io.ReadCloser) {
	_, _ = io.CopyN(io.Discard, body, maxError)
	_ = body.Close()
}

// ErrStreamEnded is returned when a server closes a stream without an error.
var ErrStreamEnded = errors.New("the server closed the stream")

// TokenNotFound returns an error with the server's text if the server does not know the token, otherwise nil.
func TokenNotFound(err error) error {
	var no *apiclient.ResponseError
	if !errors.As(err, &no) || !reason.TokenUnknown(err) {
		return nil
	}
	return unknownTokenError(no.Body)
}

// unknownTokenError is acl.ErrNotFound with the text of a server.
type unknownTokenError string

func (e unknownTokenError) Error() string { return string(e) }
func (unknownTokenError) Unwrap() error   { return acl.ErrNotFound }

// WithKind converts the error response of a server to an error with a kind and the same reason, and for an unknown token to
// acl.ErrNotFound.
func WithKind(err error) error {
	if no := TokenNotFound(err); no != nil {
		return no
	}
	var no *apiclient.ResponseError
	if !errors.As(err, &no) {
		return err
	}
	switch no.Code {
	case http.StatusBadRequest:
		return reason.Relay(errs.New(errs.Invalid, no.Body), no)
	case http.StatusForbidden:
		return reason.Relay(errs.New(errs.Denied, no.Body), no)
	case http.StatusTooManyRequests:
		return reason.Relay(errs.New(errs.Throttled, no.Body), no)
	}
	return err
}

// ReportCalls sends the call counts of this agent to a server that requested them, or the final ones. Errors are ignored,
// since the server does not wait for missing reports.
func (s Pool) ReportCalls(ctx context.Context, addr string, counts callstats.AgentCounts) {
	ctx, cancel := context.WithTimeout(ctx, RequestTimeout)
	defer cancel()
	_, _ = Call(ctx, s.Client, addr, http.MethodPost, "/internal/connect/calls", http.Header{}, counts.Limited(), new(any))
}
