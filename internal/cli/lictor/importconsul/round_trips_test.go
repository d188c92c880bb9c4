package importconsul

import (
	"context"
	"fmt"
	"io"
	"net/http"
	"net/http/httptest"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"
)

// gate holds the requests that match until want of them are in progress.
type gate struct {
	next    http.Handler
	matches func(*http.Request) bool
	want    int

	mu           sync.Mutex
	active, peak int
	open         chan struct{}
}

// addGate puts a gate in front of a cluster.
func addGate(t *testing.T, c *cluster, g *gate) {
	g.open = make(chan struct{})
	server := httptest.NewServer(g)
	t.Cleanup(server.Close)
	c.base = server.URL
}

func (g *gate) count(n int) {
	g.mu.Lock()
	defer g.mu.Unlock()
	g.active += n
	if g.active == g.want && g.peak < g.want {
		close(g.open)
	}
	g.peak = max(g.peak, g.active)
}

func (g *gate) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	if g.matches(r) {
		_, _ = io.Copy(io.Discard, r.Body) // the server notices a closed connection only afterwards
		g.count(1)
		defer g.count(-1)
		select {
		case <-g.open:
		case <-r.Context().Done():
		}
	}
	g.next.ServeHTTP(w, r)
}

// gateContext ends a test whose requests never fill a gate.
func gateContext(t *testing.T) context.Context {
	ctx, cancel := context.WithTimeout(t.Context(), 30*time.Second)
	t.Cleanup(cancel)
	return ctx
}

// repeated returns the elements of a JSON list. format has the number of each as its argument.
func repeated(count int, format string) string {
	list := make([]string, count)
	for n := range list {
		list[n] = fmt.Sprintf(format, n)
	}
	return strings.Join(list, ",")
}

// With 300 ms for a write, 5,000 objects take 24 s.
func TestApply_WritesShareRoundTrips(t *testing.T) {
	t.Parallel()
	i, from, to := newFakeImport(t)
	from.set("GET acl/roles", "["+repeated(200, `{"ID":"r%[1]d","Name":"r%[1]d"}`)+"]")
	p := mustPlan(t, i)
	g := &gate{next: to, want: 64, matches: func(r *http.Request) bool { return r.URL.Path == "/v1/acl/role" }}
	addGate(t, i.to.cluster, g)
	if _, err := i.apply(gateContext(t), p, func(int) {}); err != nil || g.peak != g.want {
		t.Errorf("apply() = %v with %d concurrent writes, want %d", err, g.peak, g.want)
	}
}

func TestFreeNames_WritesShareRoundTrips(t *testing.T) {
	t.Parallel()
	i, from, to := newFakeImport(t)
	from.set("GET acl/roles", "["+repeated(10, `{"ID":"a%[1]d","Name":"y%[1]d"},{"ID":"b%[1]d","Name":"x%[1]d"}`)+"]")
	to.set("GET acl/roles", "["+repeated(10, `{"ID":"a%[1]d","Name":"x%[1]d"},{"ID":"b%[1]d","Name":"y%[1]d"}`)+"]")
	p := mustPlan(t, i)
	g := &gate{next: to, want: 20, matches: func(*http.Request) bool { return true }}
	addGate(t, i.to.cluster, g)
	if err := i.to.freeNames(gateContext(t), p.changes, p.existing); err != nil || g.peak != g.want {
		t.Errorf("freeNames() = %v with %d concurrent writes, want %d", err, g.peak, g.want)
	}
}

func TestRead_NamespacesWithinConnectionLimit(t *testing.T) {
	t.Parallel()
	i, from, _ := newFakeImport(t)
	from.set("GET namespaces", `[{"Name":"default"},`+repeated(40, `{"Name":"n%d"}`)+"]")
	for n := range 40 {
		from.set(fmt.Sprint("GET acl/policies?ns=n", n), `[{"ID":"a"},{"ID":"b"},{"ID":"c"}]`)
	}
	g := &gate{next: from, want: parallel, matches: func(r *http.Request) bool { return strings.HasPrefix(r.URL.Path, "/v1/acl/policy/") }}
	addGate(t, i.from.cluster, g)
	i.from.acls = true
	if err := i.from.read(gateContext(t), func(*object) {}); err != nil || g.peak != g.want {
		t.Errorf("read() = %v with %d concurrent requests, want %d", err, g.peak, g.want)
	}
}

func TestWrite_RejectedIntentionAmongMany(t *testing.T) {
	i, from, _ := newFakeImport(t)
	from.set("GET config/service-intentions",
		`[{"Kind":"service-intentions","Name":"db","Sources":[`+repeated(256, `{"Name":"s%d","Action":"allow"}`)+"]}]")
	p := mustPlan(t, i)
	var writes atomic.Int64
	server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		body, _ := io.ReadAll(r.Body)
		switch {
		case r.Method == http.MethodGet:
			w.WriteHeader(http.StatusNotFound)
		case strings.Contains(string(body), `"s100"`):
			w.WriteHeader(http.StatusBadRequest)
		default:
			writes.Add(1)
			_, _ = io.WriteString(w, "true")
		}
	}))
	t.Cleanup(server.Close)
	i.to.base = server.URL
	made := 0
	failed, err := i.to.write(t.Context(), p.changes, func(n int) { made += n })
	if err != nil || len(failed) != 1 || failed[0].name != "s100 => db" || made != 255 || writes.Load() > 8 {
		t.Errorf("write() = %v, %v after %d changes in %d writes, want s100 rejected and 255 in 8", failed, err, made, writes.Load())
	}
}

func TestRetryDeadline_RateLimit(t *testing.T) {
	start := time.Unix(1000, 0)
	c := &cluster{}
	throttled, failed := &statusError{code: http.StatusTooManyRequests}, &statusError{code: http.StatusInternalServerError}
	if got := c.retryDeadline(start, throttled).Sub(start); got != retryFor {
		t.Errorf("without other writes, retries end after %v, want %v", got, retryFor)
	}
	c.lastWrite.Store(start.Add(time.Hour).UnixNano())
	if got := c.retryDeadline(start, throttled).Sub(start); got != time.Hour+retryFor {
		t.Errorf("while other writes succeed, retries end after %v, want %v", got, time.Hour+retryFor)
	}
	if got := c.retryDeadline(start, failed).Sub(start); got != retryFor {
		t.Errorf("retries of another error end after %v, want %v", got, retryFor)
	}
}

func TestEdited_OnePassForManySources(t *testing.T) {
	i, from, _ := newFakeImport(t)
	const count = 200
	from.set("GET config/service-intentions",
		`[{"Kind":"service-intentions","Name":"db","Sources":[`+repeated(count, `{"Name":"s%d","Action":"allow"}`)+"]}]")
	changes := mustPlan(t, i).changes
	stored := fields{"Kind": intentionsKind, "Name": "db", "Sources": []any{map[string]any{"Name": "own", "Action": "deny"}}}
	var got fields
	allocations := testing.AllocsPerRun(1, func() { got = edited(stored, changes) })
	want := "[" + repeated(count, `{"Action":"allow","Name":"s%d"}`) + `,{"Action":"deny","Name":"own"}]`
	if sources := string(encode(got["Sources"])); sources != want || allocations > 100*count {
		t.Errorf("edited() = %s with %v allocations, want the old order, and few allocations for each source", sources, allocations)
	}
}
