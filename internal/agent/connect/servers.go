// Package connect implements the parts specific to client agents: their certificate from auto_encrypt, authentication of
// requests through the servers, and a cache for the certificates of the mesh.
package connect

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net/http"
	"time"

	"github.com/lictor/lictor/internal/auth/denial"
	"github.com/lictor/lictor/internal/lib/errs"
	"github.com/lictor/lictor/internal/lib/logging"
)

// Client sends a request to the server port at addr, in the form "ip:port". It is implemented by peer.Client.
type Client interface {
	Do(ctx context.Context, addr string, req *http.Request) (*http.Response, error)
}

const (
	requestTimeout  = 2 * time.Second        // for a single server
	nextServerDelay = 100 * time.Millisecond // delay before the request is also sent to the next server
	maxResponse     = 4 << 20                // bytes
	maxError        = 4 << 10
)

// Servers sends requests to the servers of the cluster.
type Servers struct {
	Client Client
	Addrs  func() []string // server ports, in order of preference
}

var errNoServers = errs.New(errs.Unavailable, "No known Consul servers")

// isFinal reports whether every server would return the same error.
func isFinal(no *denial.Error) bool {
	return no.Code >= 400 && no.Code < 500 && no.Code != http.StatusTooManyRequests
}

// request sends a request to servers until one responds, and decodes the response into out. After an error or a delay
// the request is also sent to the next server, since slow responses would delay revocations. So requests must not
// change anything. If all servers fail, the error is errs.Unavailable; final errors of a server are returned unchanged.
func (s Servers) request(ctx context.Context, method, path string, body, out any) error {
	return s.requestAs(ctx, "", method, path, body, out)
}

// requestAs is request with a caller's token.
func (s Servers) requestAs(ctx context.Context, token logging.Secret, method, path string, body, out any) error {
	header := http.Header{}
	if token != "" {
		header.Set("X-Consul-Token", token.Reveal())
	}
	addrs := s.Addrs()
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	type outcome struct {
		data json.RawMessage
		err  error
	}
	outcomes := make(chan outcome, len(addrs))
	next := func(addr string) {
		try, cancel := context.WithTimeout(ctx, requestTimeout)
		defer cancel()
		var o outcome
		_, o.err = call(try, s.Client, addr, method, path, header, body, &o.data)
		outcomes <- o
	}
	slow := time.NewTicker(nextServerDelay)
	defer slow.Stop()
	err := errNoServers
	for active := 0; ; {
		if len(addrs) > 0 {
			go next(addrs[0])
			addrs = addrs[1:]
			active++
		}
		if active == 0 {
			return errs.Errorf(errs.Unavailable, "%s: %w", path, err)
		}
		select {
		case o := <-outcomes:
			active--
			var no *denial.Error
			switch err = o.err; {
			case err == nil:
				return json.Unmarshal(o.data, out)
			case errors.As(err, &no) && isFinal(no):
				return err
			}
		case <-slow.C:
		case <-ctx.Done():
			return ctx.Err()
		}
	}
}

// call sends a JSON request to a server, decodes the response into out and returns the response header.
func call(ctx context.Context, c Client, addr, method, path string, header http.Header, body, out any) (http.Header, error) {
	res, err := send(ctx, c, addr, method, path, header, body)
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

// send sends a request. Responses with another status than 200 are errors. The caller closes the body.
func send(ctx context.Context, c Client, addr, method, path string, header http.Header, body any) (*http.Response, error) {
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
		return nil, denial.Read(res)
	}
	return res, nil
}

// drain reads the rest of a short body before closing it, so that the connection can be reused.
func drain(body io.ReadCloser) {
	_, _ = io.CopyN(io.Discard, body, maxError)
	_ = body.Close()
}
