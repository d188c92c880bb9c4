package task

import (
	"bytes"
	"encoding/json"
	"io"
	"log/slog"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/lictor/lictor/internal/lib/command"
	"github.com/lictor/lictor/internal/lib/taskmeta"
	"github.com/lictor/lictor/internal/task/ecsconfig"
	"github.com/lictor/lictor/test/support/testkit"
)

const taskARN = "arn:aws:ecs:us-west-2:123456789012:task/prod/0123abcd"

// world is an HTTP server for a task: the ECS metadata, the client agent and the Consul servers.
type world struct {
	t   *testing.T
	url string
	dir string
	log *testkit.Buffer

	mu          sync.Mutex
	health      map[string]string // by started container
	stopped     bool              // the application has stopped, then the dataplane
	silent      int               // number of metadata requests without a response; -1 for all
	requests    []string          // to the agent and the servers, with bodies
	answer      func(r *http.Request, body string) (int, any)
	seen        chan string   // receives each request
	clockOffset time.Duration // offset of the servers' clock
	wanted      string        // requirements for bearer tokens in the servers' response
}

func newWorld(t *testing.T) *world {
	w := &world{t: t, dir: t.TempDir(), health: map[string]string{}, log: &testkit.Buffer{}, seen: make(chan string, 1000)}
	ts := httptest.NewServer(w)
	t.Cleanup(ts.Close)
	w.url = ts.URL
	t.Setenv("CONSUL_HTTP_ADDR", ts.URL)
	return w
}

func (w *world) ServeHTTP(res http.ResponseWriter, r *http.Request) {
	w.mu.Lock()
	defer w.mu.Unlock()
	if r.URL.Path == "/meta/task" {
		if w.silent != 0 {
			w.silent--
			w.seen <- "no metadata"
			res.WriteHeader(http.StatusInternalServerError)
			return
		}
		_ = json.NewEncoder(res).Encode(w.task())
		return
	}
	if strings.HasPrefix(r.URL.Path, "/v1/acl/login-audience/") {
		if w.wanted == "" { // response of older servers
			res.WriteHeader(http.StatusNotFound)
		}
		_, _ = io.WriteString(res, w.wanted)
		return
	}
	body, _ := io.ReadAll(r.Body)
	request := r.Method + " " + r.URL.Path + " " + r.Header.Get("X-Consul-Token") + " " + string(bytes.TrimSpace(body))
	w.requests = append(w.requests, request)
	w.seen <- request
	code, v := http.StatusOK, any(nil)
	if w.answer != nil {
		code, v = w.answer(r, string(body))
	}
	res.Header().Set("Date", time.Now().Add(-w.clockOffset).UTC().Format(http.TimeFormat))
	res.WriteHeader(code)
	switch v := v.(type) {
	case nil:
	case string:
		_, _ = io.WriteString(res, v)
	default:
		_ = json.NewEncoder(res).Encode(v)
	}
}

func (w *world) task() map[string]any {
	known := taskmeta.Running
	if w.stopped {
		known = taskmeta.Stopped
	}
	list := []any{map[string]any{ // in the format of the ECS agent on EC2
		"Name": "~internal~ecs~pause", "Type": "CNI_PAUSE", "DesiredStatus": "RESOURCES_PROVISIONED", "KnownStatus": "RESOURCES_PROVISIONED",
		"Networks": []any{map[string]any{"IPv4Addresses": []string{"10.0.3.17"}}},
	}}
	for name, health := range w.health {
		status := taskmeta.Running
		if name == "app" || name == dataplaneContainer {
			status = known
		}
		list = append(list, map[string]any{
			"Name": name, "DesiredStatus": status, "KnownStatus": status, "Health": map[string]any{"status": health},
			"Networks": []any{map[string]any{"IPv4Addresses": []string{"10.0.3.17"}}},
		})
	}
	return map[string]any{"Cluster": "prod", "TaskARN": taskARN, "Family": "Shop", "Containers": list}
}

// set changes the health status of a container.
func (w *world) set(container, health string) {
	w.mu.Lock()
	defer w.mu.Unlock()
	w.health[container] = health
}

// requestList returns the requests so far. A canceled request may be missing.
func (w *world) requestList() []string {
	w.mu.Lock()
	defer w.mu.Unlock()
	return slices.Clone(w.requests)
}

// next waits for a request.
func (w *world) next() string {
	w.t.Helper()
	select {
	case r := <-w.seen:
		return r
	case <-w.t.Context().Done():
		w.t.Fatal("no further request; log:\n", w.log)
		return ""
	}
}

func (w *world) config(text string) *ecsconfig.Config {
	w.t.Helper()
	c, err := ecsconfig.Parse([]byte(text))
	if err != nil {
		w.t.Fatal(err)
	}
	return c
}

func (w *world) metadata() *taskmeta.Client { return &taskmeta.Client{URI: w.url + "/meta"} }

func (w *world) logger() *slog.Logger { return slog.New(slog.NewTextHandler(w.log, nil)) }

func (w *world) write(name, content string) {
	w.t.Helper()
	if err := os.WriteFile(filepath.Join(w.dir, name), []byte(content), 0o600); err != nil {
		w.t.Fatal(err)
	}
}

func (w *world) env(configuration string, signals <-chan os.Signal) *command.Env {
	vars := map[string]string{
		ecsconfig.EnvironmentVariable: configuration, taskmeta.EnvironmentVariable: w.url + "/meta",
	}
	return &command.Env{Out: w.log, Err: w.log, Getenv: func(name string) string { return vars[name] }, Signals: signals}
}
