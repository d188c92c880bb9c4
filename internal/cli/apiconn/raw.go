package apiconn

import (
	"bytes"
	"context"
	"encoding/json"
	"io"
	"maps"
	"net/http"
	"net/url"
	"strconv"
	"strings"

	"github.com/hashicorp/consul/api"

	"github.com/lictor/lictor/internal/lib/apiclient"
	"github.com/lictor/lictor/internal/lib/command"
)

// MaxResponse is the maximum size of a response in bytes.
const MaxResponse = 64 << 20

// Call is a request to an endpoint that the published client has no method for.
type Call struct {
	Method, Path string
	Query        url.Values  // added to the parameters of the connection flags
	Body         any         // encoded as JSON, unless it is an io.Reader; nil for no body
	Header       http.Header // may be nil
}

// Raw sends a request and decodes the JSON response into out. For any status except 200 the error is the same as from
// the published client.
func (c *Conn) Raw(ctx context.Context, env *command.Env, in Call, out any) (http.Header, error) {
	res, err := c.do(ctx, env, in)
	if err != nil {
		return nil, err
	}
	defer res.Body.Close()
	data, err := readBody(res)
	if err != nil {
		return res.Header, err
	}
	return res.Header, json.Unmarshal(data, out)
}

// PrintWarnings prints the warnings in the header of a response.
func PrintWarnings(env *command.Env, header http.Header) {
	for _, w := range header.Values("Warning") {
		if text, err := strconv.Unquote(strings.TrimPrefix(w, "299 - ")); err == nil {
			command.Fprintf(env.Err, "Warning: %s\n", text)
		}
	}
}

// Stream sends a request and returns the response body for reading while it arrives. The caller closes the body.
func (c *Conn) Stream(ctx context.Context, env *command.Env, in Call) (io.ReadCloser, error) {
	res, err := c.do(ctx, env, in)
	if err != nil {
		return nil, err
	}
	if res.StatusCode != http.StatusOK {
		defer res.Body.Close()
		_, err := readBody(res)
		return nil, err
	}
	return res.Body, nil
}

// readBody reads the complete body, up to MaxResponse.
func readBody(res *http.Response) ([]byte, error) {
	data, err := io.ReadAll(io.LimitReader(res.Body, MaxResponse))
	if err == nil && res.StatusCode != http.StatusOK {
		err = apiclient.NewError(res, data)
	}
	return data, err
}

func (c *Conn) do(ctx context.Context, env *command.Env, in Call) (*http.Response, error) {
	config, err := c.ConfigWithin(ctx, env)
	if err == nil {
		_, err = apiclient.Open(config) // sets the HTTP client and the address of a Unix socket in config
	}
	if err != nil {
		return nil, command.Errorf("Error connecting to Consul agent: %w", err)
	}
	req, err := in.Request(ctx, config, c.Stale)
	if err != nil {
		return nil, err
	}
	c.wrapTransport(env, config)
	req.Close = true // the HTTP client is not reused
	return config.HttpClient.Do(req)
}

// Request returns the HTTP request for a configuration that apiclient.Open has completed.
func (in Call) Request(ctx context.Context, config *api.Config, stale bool) (*http.Request, error) {
	body, isStream := in.Body.(io.Reader)
	if in.Body != nil && !isStream {
		var encoded bytes.Buffer
		if err := json.NewEncoder(&encoded).Encode(in.Body); err != nil {
			return nil, err
		}
		body = &encoded
	}
	query := url.Values{}
	maps.Copy(query, in.Query)
	for key, value := range map[string]string{"dc": config.Datacenter, "ns": config.Namespace, "partition": config.Partition} {
		if value != "" {
			query.Set(key, value)
		}
	}
	if stale {
		query.Set("stale", "")
	}
	u := url.URL{Scheme: config.Scheme, Host: config.Address, Path: config.PathPrefix + in.Path, RawQuery: query.Encode()}
	if strings.HasPrefix(u.Host, "/") {
		u.Host = "localhost" // Unix socket: the HTTP client has the path
	}
	req, err := http.NewRequestWithContext(ctx, in.Method, u.String(), body)
	if err != nil {
		return nil, err
	}
	maps.Copy(req.Header, in.Header)
	if config.Token != "" {
		req.Header.Set("X-Consul-Token", config.Token)
	}
	if config.HttpAuth != nil {
		req.SetBasicAuth(config.HttpAuth.Username, config.HttpAuth.Password)
	}
	return req, nil
}
