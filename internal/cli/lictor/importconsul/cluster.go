package importconsul

import (
	"bytes"
	"context"
	"crypto/tls"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net/http"
	"net/url"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"github.com/hashicorp/consul/api"

	"github.com/lictor/lictor/internal/api/httpserver"
	"github.com/lictor/lictor/internal/cli/apiconn"
	"github.com/lictor/lictor/internal/cli/lictor"
	"github.com/lictor/lictor/internal/cli/logins"
	"github.com/lictor/lictor/internal/lib/apiclient"
	"github.com/lictor/lictor/internal/lib/backoff"
	"github.com/lictor/lictor/internal/lib/command"
	"github.com/lictor/lictor/internal/lib/logging"
	"github.com/lictor/lictor/internal/lib/textfile"
	"github.com/lictor/lictor/internal/model/reason"
	"github.com/lictor/lictor/internal/model/tenancy"
	"github.com/lictor/lictor/internal/task/aclsetup"
)

const (
	parallel       = 32 // concurrent reads; Consul accepts 200 connections from one address
	parallelWrites = 64 // managed servers take up to 300 ms for a write, and concurrent ones share that time
	requestTimeout = 2 * time.Minute
	headerTimeout  = 20 * time.Second
	retryFor       = time.Minute // longer than an election
)

// cluster sends requests as plain JSON. The types of the published client would drop the fields that they lack.
type cluster struct {
	name   string // "old" or "new"
	base   string
	token  logging.Secret
	client *http.Client
	target *cluster // of the old cluster: the new one, whose responses are errors; may be nil

	reads     chan struct{} // a semaphore for do, whose callers nest; nil for a single caller
	lastWrite atomic.Int64  // is when a write last succeeded, in Unix nanoseconds

	nonMembers    sync.Map // the responder IDs of other clusters
	tenancyRoutes sync.Map // has "namespaces" and "partitions" if the cluster is known to have them
}

// openOld ignores the environment, whose token and certificates are those of the new cluster.
func openOld(address, tokenFile, caFile string) (*cluster, error) {
	config := &api.Config{Address: address, TokenFile: tokenFile, TLSConfig: api.TLSConfig{CAFile: caFile}, Transport: &http.Transport{}}
	if err := apiclient.Read(config); err != nil {
		return nil, fmt.Errorf("invalid connection settings for the old cluster: %w", err)
	}
	u, err := url.Parse(config.Address)
	if err != nil || u.Host == "" || u.User != nil || u.Scheme != "http" && u.Scheme != "https" {
		return nil, errors.New("-from must be a URL without a password, such as https://consul.example.com:8501")
	}
	return newCluster("old", config.Address, config), nil
}

func openNew(env *command.Env, conn *lictor.Conn) (*cluster, error) {
	config := aclsetup.Config()
	conn.Override(config)
	if err := logins.Apply(context.Background(), textfile.Getenv, config); err != nil {
		return nil, err
	}
	if _, err := apiclient.Open(config); err != nil { // splits the address, and reads the files
		return nil, fmt.Errorf("invalid connection settings for the new cluster: %w", err)
	}
	config.HttpClient.Transport = apiconn.AcceptUnsaved(env, config.HttpClient.Transport)
	return newCluster("new", config.Scheme+"://"+config.Address+config.PathPrefix, config), nil
}

func newCluster(name, base string, config *api.Config) *cluster {
	config.Transport.MaxIdleConnsPerHost, config.Transport.ResponseHeaderTimeout = parallelWrites, headerTimeout
	client := config.HttpClient
	if client == nil {
		client = &http.Client{Transport: config.Transport}
	}
	client.Timeout = requestTimeout
	client.CheckRedirect = func(*http.Request, []*http.Request) error { return http.ErrUseLastResponse } // the token would follow
	return &cluster{
		name: name, base: strings.TrimSuffix(base, "/"), token: logging.Secret(config.Token), client: client,
		reads: make(chan struct{}, parallel),
	}
}

// request is a call of the API. path is relative to /v1/ and escaped, and may have a query.
type request struct {
	method, path string
	scope        tenancy.Scope
	body         []byte
}

// statusError is a response other than the expected one.
type statusError struct {
	code  int
	text  string
	index uint64 // 0 without the header
}

func (e *statusError) Error() string { return fmt.Sprintf("%d %s", e.code, e.text) }

// unsupported reports whether the cluster lacks a route, a kind or a feature. A load balancer's 404 looks the same.
func unsupported(err error) bool { return notFound(err) || lacksFeature(err) }

// lacksFeature reports whether the cluster lacks a kind or a feature. Consul responds with 400 or 500.
func lacksFeature(err error) bool { return reason.Is(err, reason.Unsupported) }

func notFound(err error) bool {
	var status *statusError
	return errors.As(err, &status) && status.code == http.StatusNotFound
}

// rejected reports whether the same request would fail again.
func rejected(err error) bool {
	var status *statusError
	return unsupported(err) || errors.As(err, &status) && status.code < 500 && status.code != http.StatusTooManyRequests
}

// do sends a request, and passes the response to read, which may be nil. It retries during an election or a network outage.
func (c *cluster) do(ctx context.Context, r request, read func(*http.Response) error) error {
	if r.method == http.MethodGet && c.reads != nil {
		c.reads <- struct{}{} // the holders end with ctx
		defer func() { <-c.reads }()
	}

	start, wait := time.Now(), backoff.Backoff{First: 50 * time.Millisecond, Last: 2 * time.Second}
	for {
		err := c.once(ctx, r, read)
		if err == nil {
			if r.method != http.MethodGet {
				c.lastWrite.Store(time.Now().UnixNano())
			}
			return nil
		}
		final := rejected(err) || isCertificateError(err) || errors.Is(err, errNewCluster) || reason.Is(err, reason.NotSaved)
		if final || time.Now().After(c.retryDeadline(start, err)) || !wait.Wait(ctx) {
			path, _, _ := strings.Cut(r.path, "?")
			return fmt.Errorf("request to the %s cluster: %s /v1/%s: %w", c.name, r.method, path, err)
		}
	}
}

// retryDeadline returns when the retries of a request end. Under a rate limit one request can lose to the others for long, so it
// is retried while they succeed.
func (c *cluster) retryDeadline(start time.Time, err error) time.Time {
	status, _ := errors.AsType[*statusError](err)
	lastWrite := time.Unix(0, c.lastWrite.Load())
	if status != nil && status.code == http.StatusTooManyRequests && lastWrite.After(start) {
		return lastWrite.Add(retryFor)
	}
	return start.Add(retryFor)
}

func (c *cluster) once(ctx context.Context, r request, read func(*http.Response) error) error {
	req, err := http.NewRequestWithContext(ctx, r.method, c.base+"/v1/"+r.path, bytes.NewReader(r.body))
	if err != nil {
		return err
	}
	query := req.URL.Query()
	for _, s := range []struct{ parameter, header, value string }{
		{"partition", "X-Consul-Partition", r.scope.Partition}, {"ns", "X-Consul-Namespace", r.scope.Namespace},
	} {
		if s.value != "" && s.value != tenancy.DefaultName { // the community edition rejects both parameters
			query.Set(s.parameter, s.value)
			req.Header.Set(s.header, s.value) // a proxy may drop either
		}
	}
	req.URL.RawQuery = query.Encode()
	req.Header.Set("X-Consul-Token", c.token.Reveal())
	req.Header.Set(httpserver.ResponderHeader, "true")
	resp, err := c.client.Do(req)
	if err != nil {
		return err
	}
	defer func() {
		_, _ = io.CopyN(io.Discard, resp.Body, 1<<20) // so that the connection is reused
		_ = resp.Body.Close()
	}()
	if c.target != nil {
		if err := c.target.checkResponder(ctx, resp.Header.Get(httpserver.ResponderHeader)); err != nil {
			return err
		}
	}
	switch {
	case resp.Header.Get("X-Consul-Results-Filtered-By-ACLs") == "true":
		return &statusError{code: http.StatusForbidden, text: "the token cannot read everything: use a management token"}
	case resp.StatusCode != http.StatusOK:
		text, _ := io.ReadAll(io.LimitReader(resp.Body, 1024))
		response := apiclient.NewError(resp, text)
		return reason.Relay(&statusError{resp.StatusCode, response.Body, indexOf(resp.Header)}, response)
	case read == nil:
		return nil
	}
	return read(resp)
}

func decoder(r io.Reader) *json.Decoder {
	d := json.NewDecoder(r)
	d.UseNumber() // the flags of keys have 64 bits
	return d
}

func (c *cluster) get(ctx context.Context, path string, scope tenancy.Scope, into any) error {
	return c.do(ctx, request{method: http.MethodGet, path: path, scope: scope}, func(resp *http.Response) error {
		err := decoder(resp.Body).Decode(into)
		if errors.Is(err, io.EOF) || isMalformed(err) {
			return notList("is not the expected JSON")
		}
		return err
	})
}

func (c *cluster) put(ctx context.Context, path string, scope tenancy.Scope, body any) error {
	return c.do(ctx, request{http.MethodPut, path, scope, encode(body)}, nil)
}

// forEach calls do concurrently for each item, and stops at the first error.
func forEach[T any](ctx context.Context, items []T, do func(context.Context, T) error) error {
	return forEachLimit(ctx, parallel, items, do)
}

// forEachLimit is forEach with another number of concurrent calls.
func forEachLimit[T any](ctx context.Context, limit int, items []T, do func(context.Context, T) error) error {
	ctx, cancel := context.WithCancelCause(ctx)
	defer cancel(nil)
	var workers sync.WaitGroup
	queue := make(chan T)
	for range min(limit, len(items)) {
		workers.Go(func() {
			for item := range queue {
				if err := do(ctx, item); err != nil {
					cancel(err)
				}
			}
		})
	}
	for i := 0; i < len(items) && ctx.Err() == nil; i++ {
		queue <- items[i]
	}
	close(queue)
	workers.Wait()
	return context.Cause(ctx)
}

func isCertificateError(err error) bool {
	var invalid *tls.CertificateVerificationError
	return errors.As(err, &invalid) || errors.Is(err, http.ErrSchemeMismatch)
}
