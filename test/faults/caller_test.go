//go:build ci || release

package faults

import (
	"bytes"
	"context"
	"encoding/json"
	"fmt"
	"io"
	"net"
	"net/http"
	"testing"
	"time"

	"github.com/lictor/lictor/test/support/cluster"
)

// Consistency modes of a read, as query parameters.
const (
	byDefault    = ""
	byConsistent = "consistent"
	byStale      = "stale"
)

// register is an ACL policy whose description is the value of a register.
type register struct{ id, name string }

// caller sends requests to one agent.
type caller struct {
	addr   string // host:port
	token  string
	client *http.Client
}

// newCaller returns a caller with a timeout. Unlike with net/http, requests are never repeated: each request is one
// operation. Connections start from the agent's own address, so no ports of 127.0.0.1 are used.
func newCaller(addr string, patience time.Duration) *caller {
	dialer := &net.Dialer{Timeout: patience}
	if host, _, err := net.SplitHostPort(addr); err == nil {
		dialer.LocalAddr = &net.TCPAddr{IP: net.ParseIP(host)}
	}
	return &caller{addr: addr, token: cluster.Management, client: &http.Client{
		Timeout:   patience,
		Transport: &http.Transport{MaxIdleConnsPerHost: 64, DialContext: dialer.DialContext},
	}}
}

// as returns a caller with another token and the same connections.
func (c *caller) as(token string) *caller {
	return &caller{addr: c.addr, token: token, client: c.client}
}

func (c *caller) close() { c.client.CloseIdleConnections() }

// statusError is a response with a status other than 200.
type statusError struct {
	status int
	text   string
}

func (r *statusError) Error() string { return fmt.Sprintf("%d: %s", r.status, r.text) }

// do sends a request once and decodes the response into out. It returns a *statusError or a connection error.
func (c *caller) do(ctx context.Context, method, path string, in, out any) error {
	_, err := c.send(ctx, method, path, in, out)
	return err
}

// block sends a blocking query and returns the index for the next one.
func (c *caller) block(ctx context.Context, path string, out any) (index string, err error) {
	header, err := c.send(ctx, http.MethodGet, path, nil, out)
	return header.Get("X-Consul-Index"), err
}

func (c *caller) send(ctx context.Context, method, path string, in, out any) (http.Header, error) {
	var body io.Reader
	if in != nil {
		content, err := json.Marshal(in)
		if err != nil {
			return nil, err
		}
		body = io.MultiReader(bytes.NewReader(content)) // net/http cannot repeat a request with this type of body
	}
	req, err := http.NewRequestWithContext(ctx, method, "http://"+c.addr+path, body)
	if err != nil {
		return nil, err
	}
	req.Header.Set("X-Consul-Token", c.token)
	resp, err := c.client.Do(req)
	if err != nil {
		return nil, err
	}
	defer resp.Body.Close()
	answer, err := io.ReadAll(resp.Body)
	if err != nil {
		return nil, err
	}
	if resp.StatusCode != http.StatusOK {
		return nil, &statusError{resp.StatusCode, string(bytes.TrimSpace(answer))}
	}
	if out == nil {
		return resp.Header, nil
	}
	return resp.Header, json.Unmarshal(answer, out)
}

type policy struct{ ID, Name, Description string }

// create creates a register with a value.
func (c *caller) create(ctx context.Context, name, value string) (register, error) {
	var p policy
	err := c.do(ctx, http.MethodPut, "/v1/acl/policy", map[string]string{"Name": name, "Description": value}, &p)
	return register{p.ID, name}, err
}

// mustCreate creates a register, with a new name after each request without a response, since the first request may
// have succeeded.
func (c *caller) mustCreate(t *testing.T, name, value string) (made register) {
	t.Helper()
	attempt := 0
	again(t, func() (err error) {
		attempt++
		made, err = c.create(t.Context(), fmt.Sprintf("%s-%d", name, attempt), value)
		return err
	})
	return made
}

func (c *caller) write(ctx context.Context, r register, value string) error {
	return c.do(ctx, http.MethodPut, "/v1/acl/policy/"+r.id, policy{r.id, r.name, value}, nil)
}

func (c *caller) read(ctx context.Context, r register, mode string) (string, error) {
	var p policy
	err := c.do(ctx, http.MethodGet, "/v1/acl/policy/"+r.id+"?"+mode, nil, &p)
	return p.Description, err
}

// names returns the names of all registers.
func (c *caller) names(ctx context.Context, mode string) (map[string]bool, error) {
	var all []policy
	err := c.do(ctx, http.MethodGet, "/v1/acl/policies?"+mode, nil, &all)
	names := map[string]bool{}
	for _, p := range all {
		names[p.Name] = true
	}
	return names, err
}
