package collect

import (
	"bytes"
	"context"
	"encoding/json"
	"fmt"
	"io"
	"net"
	"net/http"
	"net/netip"
	"net/url"
	"strings"
	"time"

	"github.com/hashicorp/consul/api"

	"github.com/lictor/lictor/internal/cli/lictor/doctor/facts"
	"github.com/lictor/lictor/internal/lib/apiclient"
	"github.com/lictor/lictor/internal/lib/logging"
	"github.com/lictor/lictor/internal/task/aclsetup"
)

// Endpoint is the HTTP API of the servers or of an agent.
type Endpoint struct {
	Client *api.Client
	HTTP   *http.Client
	URL    *url.URL
	TLS    api.TLSConfig
	Token  logging.Secret
	Clock  *Clock
}

// newEndpoint returns the endpoint of a complete configuration.
func newEndpoint(config *api.Config, now func() time.Time) (*Endpoint, error) {
	e := &Endpoint{TLS: config.TLSConfig, Token: logging.Secret(config.Token), Clock: &Clock{now: now}}
	var err error
	if e.URL, err = apiURL(config); err != nil {
		return nil, err
	}
	if e.HTTP, err = api.NewHttpClient(config.Transport, config.TLSConfig); err != nil {
		return nil, err
	}
	measured := e.Clock.measure(e.HTTP.Transport, func(*http.Request) bool { return true })
	e.HTTP = &http.Client{Transport: apiclient.Transport{RoundTripper: measured}}
	config.HttpClient = e.HTTP
	e.Client, err = api.NewClient(config)
	return e, err
}

func apiURL(config *api.Config) (*url.URL, error) {
	addr := config.Address
	if !strings.Contains(addr, "://") {
		addr = config.Scheme + "://" + addr
	}
	u, err := url.Parse(addr)
	if err != nil || u.Scheme != "http" && u.Scheme != "https" || u.Host == "" {
		return nil, fmt.Errorf("%q is not a valid HTTP or HTTPS address", addr)
	}
	if config.Scheme == "https" {
		u.Scheme = "https"
	}
	return u, nil
}

const maxAnswer = 64 << 20

// Call sends a request for which the Consul API client has no function. Any response but 200 is returned as an
// api.StatusError.
func (e *Endpoint) Call(ctx context.Context, method, path string, query url.Values, in, out any) (http.Header, error) {
	var body io.Reader
	if in != nil {
		text, err := json.Marshal(in)
		if err != nil {
			return nil, err
		}
		body = bytes.NewReader(text)
	}
	u := e.URL.JoinPath(path)
	u.RawQuery = query.Encode()
	req, err := http.NewRequestWithContext(ctx, method, u.String(), body)
	if err != nil {
		return nil, err
	}
	if e.Token != "" {
		req.Header.Set("X-Consul-Token", e.Token.Reveal())
	}
	res, err := e.HTTP.Do(req)
	if err != nil {
		return nil, err
	}
	defer res.Body.Close()
	text, err := io.ReadAll(io.LimitReader(res.Body, maxAnswer))
	if err != nil {
		return nil, err
	}
	if res.StatusCode != http.StatusOK {
		return nil, apiclient.NewError(res, text)
	}
	return res.Header, json.Unmarshal(text, out)
}

// queryOptions returns the options of a request in a partition; "" leaves the choice to the servers.
func queryOptions(ctx context.Context, partition, namespace string) *api.QueryOptions {
	return (&api.QueryOptions{Partition: partition, Namespace: namespace}).WithContext(ctx)
}

// queryOf is queryOptions for Endpoint.Call.
func queryOf(partition, namespace string) url.Values {
	query := url.Values{}
	if partition != "" {
		query.Set("partition", partition)
	}
	if namespace != "" {
		query.Set("ns", namespace)
	}
	return query
}

// get reads a route for which the Consul API client has no function.
func get[T any](ctx context.Context, e *Endpoint, path string, query url.Values) (value T, err error) {
	_, err = e.Call(ctx, http.MethodGet, path, query, nil, &value)
	return value, err
}

// list is get for a list of the servers, which may return facts.ErrFiltered.
func list[L any](ctx context.Context, c *Collector, path string, query url.Values) (items L, err error) {
	header, err := c.Servers.Call(ctx, http.MethodGet, path, query, nil, &items)
	return items, c.incomplete(metaOf(header), err)
}

// incomplete returns err, or facts.ErrFiltered if ACLs may have hidden a part of a list. meta may be nil.
func (c *Collector) incomplete(meta *api.QueryMeta, err error) error {
	// The servers do not mark the filtered responses to requests without a token.
	if err == nil && (c.Facts.Servers.Anonymous() || meta != nil && meta.ResultsFilteredByACLs) {
		return facts.ErrFiltered
	}
	return err
}

// metaOf returns what incomplete needs of a response to Endpoint.Call.
func metaOf(header http.Header) *api.QueryMeta {
	return &api.QueryMeta{ResultsFilteredByACLs: header.Get("X-Consul-Results-Filtered-By-ACLs") == "true"}
}

// exists converts the result of reading an object, which the servers report as missing in two ways.
func exists[T any](object *T, _ *api.QueryMeta, err error) (bool, error) {
	if aclsetup.IsMissing(err) {
		return false, nil
	}
	return object != nil, err
}

// isPrivate reports whether an address is of a range that VPCs use, and so cannot be reached from the internet.
func isPrivate(addr net.Addr) bool {
	tcp, ok := addr.(*net.TCPAddr)
	if !ok || tcp == nil {
		return false
	}
	ip := tcp.AddrPort().Addr().Unmap()
	return ip.IsPrivate() || netip.MustParsePrefix("100.64.0.0/10").Contains(ip)
}

var sidecarFilter = "Kind == `" + string(api.ServiceKindConnectProxy) + "`"
