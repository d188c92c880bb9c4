//go:build ci || release

package upgrade

import (
	"encoding/json"
	"fmt"
	"io"
	"net/http"
	"strings"
	"testing"
	"time"

	"github.com/lictor/lictor/internal/lib/apiclient"
)

// client sends plain HTTP requests to an agent. The types of the published client would hide fields that it lacks.
type client struct{ addr, token string }

var httpClient = &http.Client{Timeout: 20 * time.Second, Transport: &http.Transport{DisableKeepAlives: true}}

// statusError is a response with another status than 200.
type statusError struct {
	request, body string
	status        int
	response      error // with the headers
}

func (e *statusError) Unwrap() error { return e.response }

func (e *statusError) Error() string {
	return fmt.Sprintf("%s: %d %.200s", e.request, e.status, e.body)
}

// do sends a request for a path below /v1/ and returns the body of the response.
func (c client) do(method, path, body string) ([]byte, error) {
	req, err := http.NewRequest(method, "http://"+c.addr+"/v1/"+path, strings.NewReader(body))
	if err != nil {
		return nil, err
	}
	if c.token != "" {
		req.Header.Set("X-Consul-Token", c.token)
	}
	resp, err := httpClient.Do(req)
	if err != nil {
		return nil, err
	}
	defer resp.Body.Close()
	data, err := io.ReadAll(resp.Body)
	if err == nil && resp.StatusCode != http.StatusOK {
		err = &statusError{method + " " + path, string(data), resp.StatusCode, apiclient.NewError(resp, data)}
	}
	return data, err
}

// call is do with a JSON response.
func (c client) call(method, path, body string, result any) error {
	data, err := c.do(method, path, body)
	if err != nil {
		return err
	}
	return json.Unmarshal(data, result)
}

func (c client) get(path string, result any) error { return c.call(http.MethodGet, path, "", result) }

func (c client) put(path, body string) error {
	_, err := c.do(http.MethodPut, path, body)
	return err
}

// count returns an error unless the list at path has this length.
func (c client) count(path string, want int) error {
	var list []any
	if err := c.get(path, &list); err != nil || len(list) == want {
		return err
	}
	return fmt.Errorf("GET %s returned %d items, want %d", path, len(list), want)
}

// awaitWritable waits until a write succeeds. The archives have the same key and value, so it does not change their data.
func (c client) awaitWritable(t *testing.T) {
	t.Helper()
	await(t, "write through "+c.addr, func() error { return c.put("kv/_probe", "x") })
}
