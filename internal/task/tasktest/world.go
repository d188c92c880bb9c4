// Package tasktest fakes what the commands of consul-ecs talk to: task metadata, the client agent and the servers.
package tasktest

import (
	"bytes"
	"encoding/json"
	"errors"
	"flag"
	"fmt"
	"io"
	"log/slog"
	"net/http"
	"net/http/httptest"
	"net/url"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/hashicorp/consul/api"

	"github.com/lictor/lictor/internal/lib/backoff"
	"github.com/lictor/lictor/internal/lib/command"
	"github.com/lictor/lictor/internal/lib/taskmeta"
	"github.com/lictor/lictor/internal/task/ecsconfig"
	"github.com/lictor/lictor/internal/task/taskenv"
	"github.com/lictor/lictor/test/support/testkit"
)

const TaskARN = "arn:aws:ecs:us-west-2:123456789012:task/prod/0123abcd"

// World is an HTTP server for a task: the ECS metadata, the client agent and the Consul servers.
type World struct {
	T   *testing.T
	URL string
	Dir string
	IP  string // of the task; tests in which health-sync checks a port have to set a loopback address
	Log *testkit.Buffer

	Mu          sync.Mutex
	health      map[string]string // by started container
	Stopped     bool              // the application has stopped, then the dataplane
	Desired     string            // the task's DesiredStatus
	Known       string            // the task's KnownStatus
	Silent      int               // number of metadata requests without a response; -1 for all
	requests    []string          // to the agent and the servers, with bodies
	Answer      func(r *http.Request, body string) (int, any)
	seen        chan string   // receives each request
	ClockOffset time.Duration // offset of the servers' clock
	Wanted      string        // requirements for bearer tokens in the servers' response
}

// New starts a World, which stops with the test.
func New(t *testing.T) *World {
	w := &World{T: t, Dir: t.TempDir(), IP: "10.0.3.17", health: map[string]string{}, Log: &testkit.Buffer{}, seen: make(chan string, 1000)}
	ts := httptest.NewServer(w)
	t.Cleanup(ts.Close)
	w.URL = ts.URL
	t.Setenv("CONSUL_HTTP_ADDR", ts.URL)
	return w
}

func (w *World) ServeHTTP(res http.ResponseWriter, r *http.Request) {
	w.Mu.Lock()
	defer w.Mu.Unlock()
	if r.URL.Path == "/meta" {
		_, _ = io.WriteString(res, `{"Name":"own"}`)
		return
	}
	if r.URL.Path == "/meta/task" {
		if w.Silent != 0 {
			w.Silent--
			w.seen <- "no metadata"
			res.WriteHeader(http.StatusInternalServerError)
			return
		}
		_ = json.NewEncoder(res).Encode(w.task())
		return
	}
	if strings.HasPrefix(r.URL.Path, "/v1/acl/login-audience/") {
		if w.Wanted == "" { // as Consul's servers respond
			res.WriteHeader(http.StatusNotFound)
		}
		_, _ = io.WriteString(res, w.Wanted)
		return
	}
	body, _ := io.ReadAll(r.Body)
	request := r.Method + " " + r.URL.Path + " " + r.Header.Get("X-Consul-Token") + " " + string(bytes.TrimSpace(body))
	w.requests = append(w.requests, request)
	w.seen <- request
	code, v := http.StatusOK, any(nil)
	if w.Answer != nil {
		code, v = w.Answer(r, string(body))
	}
	if _, specific := v.(string); r.URL.Path == "/v1/txn" && code == http.StatusOK && !specific {
		v = echoTxn(body)
	}
	res.Header().Set("Date", time.Now().Add(-w.ClockOffset).UTC().Format(http.TimeFormat))
	res.WriteHeader(code)
	switch v := v.(type) {
	case nil:
	case string:
		_, _ = io.WriteString(res, v)
	default:
		_ = json.NewEncoder(res).Encode(v)
	}
}

// echoTxn returns the response to a successful transaction, with the services that it has set.
func echoTxn(body []byte) (response api.TxnResponse) {
	var ops []struct{ Service *api.ServiceTxnOp }
	_ = json.Unmarshal(body, &ops) // an invalid body has no results
	for _, op := range ops {
		if op.Service != nil && op.Service.Verb == api.ServiceSet {
			response.Results = append(response.Results, &api.TxnResult{Service: &op.Service.Service})
		}
	}
	return response
}

func (w *World) task() map[string]any {
	known := taskmeta.Running
	if w.Stopped {
		known = taskmeta.Stopped
	}
	list := []any{map[string]any{ // in the format of the ECS agent on EC2
		"Name": "~internal~ecs~pause", "Type": "CNI_PAUSE", "DesiredStatus": "RESOURCES_PROVISIONED", "KnownStatus": "RESOURCES_PROVISIONED",
		"Networks": []any{map[string]any{"IPv4Addresses": []string{w.IP}}},
	}}
	for name, health := range w.health {
		status := taskmeta.Running
		if name == "app" || name == "consul-dataplane" {
			status = known
		}
		list = append(list, map[string]any{
			"Name": name, "DesiredStatus": status, "KnownStatus": status, "Health": map[string]any{"status": health},
			"Networks": []any{map[string]any{"IPv4Addresses": []string{w.IP}}},
		})
	}
	return map[string]any{
		"Cluster": "prod", "TaskARN": TaskARN, "Family": "Shop", "DesiredStatus": w.Desired, "KnownStatus": w.Known, "Containers": list,
	}
}

// Set changes the health status of a container.
func (w *World) Set(container, health string) {
	w.Mu.Lock()
	defer w.Mu.Unlock()
	w.health[container] = health
}

// RequestList returns the requests so far. A canceled request may be missing.
func (w *World) RequestList() []string {
	w.Mu.Lock()
	defer w.Mu.Unlock()
	return slices.Clone(w.requests)
}

// Next waits for a request.
func (w *World) Next() string {
	w.T.Helper()
	select {
	case r := <-w.seen:
		return r
	case <-w.T.Context().Done():
		w.T.Fatal("no further request; log:\n", w.Log)
		return ""
	}
}

func (w *World) Config(text string) *ecsconfig.Config {
	w.T.Helper()
	c, err := ecsconfig.Parse([]byte(text))
	if err != nil {
		w.T.Fatal(err)
	}
	return c
}

func (w *World) Metadata() *taskmeta.Client { return &taskmeta.Client{URI: w.URL + "/meta"} }

func (w *World) Logger() *slog.Logger { return slog.New(slog.NewTextHandler(w.Log, nil)) }

func (w *World) Write(name, content string) {
	w.T.Helper()
	if err := os.WriteFile(filepath.Join(w.Dir, name), []byte(content), 0o600); err != nil {
		w.T.Fatal(err)
	}
}

func (w *World) Env(configuration string, signals <-chan os.Signal) *command.Env {
	vars := map[string]string{
		ecsconfig.EnvironmentVariable: configuration, taskmeta.EnvironmentVariable: w.URL + "/meta",
	}
	return &command.Env{Out: w.Log, Err: w.Log, Getenv: func(name string) string { return vars[name] }, Signals: signals}
}

// DataplaneConfig returns the configuration of a task without a client agent that uses w as server. more has additional
// JSON members.
func (w *World) DataplaneConfig(more string) string {
	at, err := url.Parse(w.URL)
	if err != nil {
		w.T.Fatal(err)
	}
	return fmt.Sprintf(`{"bootstrapDir":%q,"consulServers":{"hosts":%q,"defaults":{"tls":false},"http":{"https":false,"port":%s}},"transparentProxy":{"enabled":false}%s}`,
		w.Dir, at.Hostname(), at.Port(), more)
}

var update = flag.Bool("update", false, "rewrite testdata")

// Golden compares got with a file of testdata.
func Golden(t *testing.T, name string, got []byte) {
	t.Helper()
	file := filepath.Join("testdata", name)
	if *update {
		if err := errors.Join(os.MkdirAll("testdata", 0o755), os.WriteFile(file, got, 0o644)); err != nil {
			t.Fatal(err)
		}
	}
	want, err := os.ReadFile(file)
	if err != nil {
		t.Fatal(err)
	}
	if string(got) != string(want) {
		t.Errorf("differs from %s; run with -update and read the difference:\n%s", file, got)
	}
}

// AwaitLog waits until the log contains text.
func (w *World) AwaitLog(text string) {
	w.T.Helper()
	for !strings.Contains(w.Log.String(), text) {
		if !backoff.For(w.T.Context(), 1e6) {
			w.T.Fatalf("%q never comes:\n%s", text, w.Log)
		}
	}
}

// TaskEnv returns the environment of a command with a configuration, after it has read the metadata.
func (w *World) TaskEnv(config string) *taskenv.Env {
	w.T.Helper()
	env := &taskenv.Env{Config: w.Config(config), Log: w.Logger(), Getenv: w.Env("", nil).Getenv}
	if err := env.ReadTask(w.T.Context()); err != nil {
		w.T.Fatal(err)
	}
	return env
}

// OnWrite is a writer that calls the function for each log line.
type OnWrite func(line string)

func (f OnWrite) Write(line []byte) (int, error) {
	f(string(line))
	return len(line), nil
}
