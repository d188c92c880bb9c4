package connect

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

	"github.com/lictor/lictor/internal/api/operation"
	"github.com/lictor/lictor/internal/lib/logging"
	"github.com/lictor/lictor/internal/model/acl"
	"github.com/lictor/lictor/internal/model/tenancy"
	"github.com/lictor/lictor/test/support/testkit"
)

// cluster simulates servers. It is a Client.
type cluster struct {
	t testing.TB

	mu      sync.Mutex // guards the fields below
	tokens  map[logging.Secret]*operation.ResolveResponse
	created time.Time // creation time of the data
	index   uint64
	down    map[string]bool // unavailable addresses; "" means all
	failure string          // text of a status 500 for all responses
	mute    bool            // streams send no data
	gate    chan struct{}   // delays responses until closed; may be nil
	asked   []string        // "<address> <method> <path>" of all requests
	streams []*stream
	handle  func(addr string, r *http.Request) *http.Response // handles other paths
}

// stream is an active GET /internal/acl/changes.
type stream struct {
	addr  string
	lines chan operation.Change
	done  <-chan struct{}
}

func newCluster(t testing.TB) *cluster {
	return &cluster{t: t, tokens: map[logging.Secret]*operation.ResolveResponse{}, created: time.Now(), index: 10, down: map[string]bool{}}
}

// servers returns Servers for the cluster at addresses.
func (c *cluster) servers(addrs ...string) Servers {
	if len(addrs) == 0 {
		addrs = []string{"s1:8300"}
	}
	return Servers{Client: c, Addrs: func() []string { return addrs }}
}

var errRefused = errors.New("connection refused")

func (c *cluster) Do(ctx context.Context, addr string, r *http.Request) (*http.Response, error) {
	var body []byte
	if r.Body != nil {
		var err error
		if body, err = io.ReadAll(r.Body); err != nil {
			return nil, err
		}
	}
	r.Body = io.NopCloser(bytes.NewReader(body))
	c.mu.Lock()
	c.asked = append(c.asked, addr+" "+r.Method+" "+r.URL.Path)
	down := c.down[""] || c.down[addr]
	c.mu.Unlock()
	if down {
		return nil, errRefused
	}
	switch r.URL.Path {
	case "/internal/acl/resolve":
		return c.resolve(ctx, body)
	case "/internal/acl/changes":
		return c.changes(ctx, addr), nil
	}
	if c.handle != nil {
		return c.handle(addr, r), nil
	}
	return respond(http.StatusNotFound, "no such path"), nil
}

func respond(status int, body string) *http.Response {
	return &http.Response{StatusCode: status, Header: http.Header{}, Body: io.NopCloser(strings.NewReader(body))}
}

func respondJSON(v any) *http.Response {
	text, err := json.Marshal(v)
	if err != nil {
		panic(err)
	}
	return respond(http.StatusOK, string(text))
}

// resolve reads the state before it waits for the gate.
func (c *cluster) resolve(ctx context.Context, body []byte) (*http.Response, error) {
	var req operation.ResolveRequest
	if err := json.Unmarshal(body, &req); err != nil {
		return nil, err
	}
	c.mu.Lock()
	failure, gate := c.failure, c.gate
	var answer operation.ResolveResponse
	a, found := c.tokens[req.Secret]
	if req.Secret == "" {
		created := c.created
		a, found = &operation.ResolveResponse{AccessorID: acl.AnonymousAccessor, CreateTime: &created}, true
	}
	if found {
		answer = *a
		answer.Index = c.index
	}
	c.mu.Unlock()
	if gate != nil {
		select {
		case <-gate:
		case <-ctx.Done():
			return nil, ctx.Err()
		}
	}
	switch {
	case failure != "":
		return respond(http.StatusInternalServerError, failure), nil
	case !found:
		return respond(http.StatusForbidden, "ACL not found"), nil
	}
	return respondJSON(answer), nil
}

// changes starts a stream, with keepalives until ctx is done.
func (c *cluster) changes(ctx context.Context, addr string) *http.Response {
	r, w := io.Pipe()
	s := &stream{addr: addr, lines: make(chan operation.Change, 100), done: ctx.Done()}
	c.mu.Lock()
	c.streams = append(c.streams, s)
	s.lines <- operation.Change{Kind: operation.ChangeAll, Index: c.index}
	c.mu.Unlock()
	go func() {
		out := json.NewEncoder(w)
		for {
			select {
			case line, ok := <-s.lines:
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

func (c *cluster) isMute(addr string) bool {
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.mute || c.down[addr] || c.down[""]
}

// set creates or changes a token, and sends a notification.
func (c *cluster) set(secret, rules string) *operation.ResolveResponse {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.index++
	_, existed := c.tokens[logging.Secret(secret)]
	now := time.Now()
	a := &operation.ResolveResponse{
		AccessorID: "accessor-" + secret, Scope: tenancy.Default, CreateTime: &now,
		Grants: []operation.ResolvedGrant{{PolicyID: "p", Rules: rules, Scope: tenancy.Default}},
	}
	c.tokens[logging.Secret(secret)] = a
	if existed {
		c.notify(operation.Change{Kind: operation.ChangeToken, Accessor: a.AccessorID, Index: c.index})
	}
	return a
}

// revoke deletes a token, and sends a notification.
func (c *cluster) revoke(secret string) {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.index++
	delete(c.tokens, logging.Secret(secret))
	c.notify(operation.Change{Kind: operation.ChangeToken, Accessor: "accessor-" + secret, Gone: true, Index: c.index})
}

// notify sends a notification to all streams, unless the cluster is mute. c.mu must be held.
func (c *cluster) notify(change operation.Change) {
	if c.mute {
		return
	}
	for _, s := range c.streams {
		select {
		case <-s.done:
		default:
			s.lines <- change
		}
	}
}

// with modifies the cluster.
func (c *cluster) with(change func(*cluster)) {
	c.mu.Lock()
	defer c.mu.Unlock()
	change(c)
}

// count returns the number of requests for a path.
func (c *cluster) count(path string) int {
	c.mu.Lock()
	defer c.mu.Unlock()
	n := 0
	for _, a := range c.asked {
		if strings.HasSuffix(a, path) {
			n++
		}
	}
	return n
}

// loggerTo returns a logger for all levels.
func loggerTo(l *testkit.Buffer) *slog.Logger {
	return slog.New(slog.NewTextHandler(l, &slog.HandlerOptions{Level: slog.LevelDebug}))
}

// run runs task until the end of the test and waits for it.
func run(t testing.TB, task func(context.Context) error) (stop func()) {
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
