// Package serverstest fakes the server ports of a cluster, for tests of client agents.
package serverstest

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"io"
	"log/slog"
	"net/http"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/lictor/lictor/internal/agent/servers"
	"github.com/lictor/lictor/internal/api/operation"
	"github.com/lictor/lictor/internal/lib/logging"
	"github.com/lictor/lictor/internal/model/acl"
	"github.com/lictor/lictor/internal/model/tenancy"
	"github.com/lictor/lictor/test/support/testkit"
)

// Cluster simulates servers. It is a Client.
type Cluster struct {
	T testing.TB

	Mu      sync.Mutex // guards the fields below
	Tokens  map[logging.Secret]*operation.ResolveResponse
	Created time.Time // creation time of the data
	Index   uint64
	Down    map[string]bool // unavailable addresses; "" means all
	Failure string          // text of a status 500 for all responses
	Mute    bool            // streams send no data
	Gate    chan struct{}   // delays responses until closed; may be nil
	asked   []string        // "<address> <method> <path>" of all requests
	Streams []*stream
	Handle  func(addr string, r *http.Request) *http.Response // handles other paths
}

// stream is an active GET /internal/acl/changes.
type stream struct {
	addr  string
	Lines chan operation.Change
	done  <-chan struct{}
}

func New(t testing.TB) *Cluster {
	return &Cluster{T: t, Tokens: map[logging.Secret]*operation.ResolveResponse{}, Created: time.Now(), Index: 10, Down: map[string]bool{}}
}

// Pool returns Servers for the cluster at addresses.
func (c *Cluster) Pool(addrs ...string) servers.Pool {
	if len(addrs) == 0 {
		addrs = []string{"s1:8300"}
	}
	return servers.Pool{Client: c, Addrs: func() []string { return addrs }}
}

var ErrRefused = errors.New("connection refused")

func (c *Cluster) Do(ctx context.Context, addr string, r *http.Request) (*http.Response, error) {
	var body []byte
	if r.Body != nil {
		var err error
		if body, err = io.ReadAll(r.Body); err != nil {
			return nil, err
		}
	}
	r.Body = io.NopCloser(bytes.NewReader(body))
	c.Mu.Lock()
	c.asked = append(c.asked, addr+" "+r.Method+" "+r.URL.Path)
	down := c.Down[""] || c.Down[addr]
	c.Mu.Unlock()
	if down {
		return nil, ErrRefused
	}
	switch r.URL.Path {
	case "/internal/acl/resolve":
		return c.resolve(ctx, body)
	case "/internal/acl/changes":
		return c.changes(ctx, addr), nil
	}
	if c.Handle != nil {
		return c.Handle(addr, r), nil
	}
	return Respond(http.StatusNotFound, "no such path"), nil
}

func Respond(status int, body string) *http.Response {
	return &http.Response{StatusCode: status, Header: http.Header{}, Body: io.NopCloser(strings.NewReader(body))}
}

func RespondJSON(v any) *http.Response {
	text, err := json.Marshal(v)
	if err != nil {
		panic(err)
	}
	return Respond(http.StatusOK, string(text))
}

// resolve reads the state before it waits for the gate.
func (c *Cluster) resolve(ctx context.Context, body []byte) (*http.Response, error) {
	var req operation.ResolveRequest
	if err := json.Unmarshal(body, &req); err != nil {
		return nil, err
	}
	c.Mu.Lock()
	failure, gate := c.Failure, c.Gate
	var answer operation.ResolveResponse
	a, found := c.Tokens[req.Secret]
	if req.Secret == "" {
		created := c.Created
		a, found = &operation.ResolveResponse{AccessorID: acl.AnonymousAccessor, CreateTime: &created}, true
	}
	if found {
		answer = *a
		answer.Index = c.Index
	}
	c.Mu.Unlock()
	if gate != nil {
		select {
		case <-gate:
		case <-ctx.Done():
			return nil, ctx.Err()
		}
	}
	switch {
	case failure != "":
		return Respond(http.StatusInternalServerError, failure), nil
	case !found:
		return Respond(http.StatusForbidden, "ACL not found"), nil
	}
	return RespondJSON(answer), nil
}

// changes starts a stream, with keepalives until ctx is done.
func (c *Cluster) changes(ctx context.Context, addr string) *http.Response {
	r, w := io.Pipe()
	s := &stream{addr: addr, Lines: make(chan operation.Change, 100), done: ctx.Done()}
	c.Mu.Lock()
	c.Streams = append(c.Streams, s)
	s.Lines <- operation.Change{Kind: operation.ChangeAll, Index: c.Index}
	c.Mu.Unlock()
	go func() {
		out := json.NewEncoder(w)
		for {
			select {
			case line, ok := <-s.Lines:
				if !ok {
					_ = w.Close()
					return
				}
				_ = out.Encode(line)
			case <-time.After(operation.ChangeHeartbeat):
				if !c.isMute(addr) {
					_ = out.Encode(operation.Change{Kind: operation.ChangeAlive})
				}
			case <-ctx.Done():
				_ = w.CloseWithError(ctx.Err())
				return
			}
		}
	}()
	return &http.Response{StatusCode: http.StatusOK, Header: http.Header{}, Body: r}
}

func (c *Cluster) isMute(addr string) bool {
	c.Mu.Lock()
	defer c.Mu.Unlock()
	return c.Mute || c.Down[addr] || c.Down[""]
}

// Set creates or changes a token, and sends a notification.
func (c *Cluster) Set(secret, rules string) *operation.ResolveResponse {
	c.Mu.Lock()
	defer c.Mu.Unlock()
	c.Index++
	_, existed := c.Tokens[logging.Secret(secret)]
	now := time.Now()
	a := &operation.ResolveResponse{
		AccessorID: "accessor-" + secret, Scope: tenancy.Default, CreateTime: &now,
		Grants: []operation.ResolvedGrant{{PolicyID: "p", Rules: rules, Scope: tenancy.Default}},
	}
	c.Tokens[logging.Secret(secret)] = a
	if existed {
		c.Notify(operation.Change{Kind: operation.ChangeToken, Accessor: a.AccessorID, Index: c.Index})
	}
	return a
}

// Revoke deletes a token, and sends a notification.
func (c *Cluster) Revoke(secret string) {
	c.Mu.Lock()
	defer c.Mu.Unlock()
	c.Index++
	delete(c.Tokens, logging.Secret(secret))
	c.Notify(operation.Change{Kind: operation.ChangeToken, Accessor: "accessor-" + secret, Gone: true, Index: c.Index})
}

// Notify sends a notification to all streams, unless the cluster is mute. c.mu must be held.
func (c *Cluster) Notify(change operation.Change) {
	if c.Mute {
		return
	}
	for _, s := range c.Streams {
		select {
		case <-s.done:
		default:
			s.Lines <- change
		}
	}
}

// With modifies the cluster.
func (c *Cluster) With(change func(*Cluster)) {
	c.Mu.Lock()
	defer c.Mu.Unlock()
	change(c)
}

// Count returns the number of requests for a path.
func (c *Cluster) Count(path string) int {
	c.Mu.Lock()
	defer c.Mu.Unlock()
	n := 0
	for _, a := range c.asked {
		if strings.HasSuffix(a, path) {
			n++
		}
	}
	return n
}

// LoggerTo returns a logger for all levels.
func LoggerTo(l *testkit.Buffer) *slog.Logger {
	return slog.New(slog.NewTextHandler(l, &slog.HandlerOptions{Level: slog.LevelDebug}))
}

// Run runs task until the end of the test and waits for it.
func Run(t testing.TB, task func(context.Context) error) (stop func()) {
	ctx, cancel := context.WithCancel(t.Context())
	done := make(chan struct{})
	go func() {
		defer close(done)
		if err := task(ctx); err != nil {
			t.Error(err)
		}
	}()
	return func() {
		cancel()
		<-done
	}
}
