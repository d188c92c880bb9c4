// Package clitest runs commands in tests, against a mock API.
package clitest

import (
	"bytes"
	"context"
	"encoding/json"
	"flag"
	"fmt"
	"io"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"reflect"
	"strings"
	"sync"
	"testing"

	"github.com/lictor/lictor/internal/lib/command"
)

var update = flag.Bool("update", false, "rewrite the golden files in testdata")

// tree returns the default command line of an Environment.
var tree func() *command.Command

// Main runs the tests of a package with the given commands. It clears the CONSUL_ variables, because the API client
// reads the environment of the process.
func Main(m *testing.M, commands func() []*command.Command) {
	tree = func() *command.Command { return &command.Command{Name: "consul", Sub: commands()} }
	for _, pair := range os.Environ() {
		if name, _, _ := strings.Cut(pair, "="); strings.HasPrefix(name, "CONSUL_") {
			os.Unsetenv(name)
		}
	}
	os.Exit(m.Run())
}

// Answers maps "METHOD /path?query" to a response body. A text that begins with three digits and a space is an error
// with that status.
type Answers map[string]string

// API is a mock API that records its requests.
type API struct {
	*httptest.Server
	mu       sync.Mutex
	Requests []request
}

// request is a recorded request. The body has no trailing newline.
type request struct{ Line, Token, Body string }

func NewAPI(t *testing.T, play Answers) *API {
	t.Helper()
	f := &API{}
	f.Server = httptest.NewServer(f.Handler(play))
	t.Cleanup(f.Close)
	return f
}

func (f *API) Handler(play Answers) http.HandlerFunc {
	return func(w http.ResponseWriter, r *http.Request) {
		body, _ := io.ReadAll(r.Body)
		line := r.Method + " " + r.URL.RequestURI()
		f.mu.Lock()
		f.Requests = append(f.Requests, request{line, r.Header.Get("X-Consul-Token"), strings.TrimSpace(string(body))})
		f.mu.Unlock()
		answer, known := play[line]
		if !known {
			answer = "404 nothing is played for " + line
		}
		var status int
		if n, _ := fmt.Sscanf(answer, "%3d ", &status); n == 1 {
			http.Error(w, answer[4:], status)
			return
		}
		fmt.Fprint(w, answer)
	}
}

// Lines returns the request lines.
func (f *API) Lines() []string {
	f.mu.Lock()
	defer f.mu.Unlock()
	var lines []string
	for _, a := range f.Requests {
		lines = append(lines, a.Line)
	}
	return lines
}

// Last returns the last request.
func (f *API) Last(t *testing.T) request {
	t.Helper()
	f.mu.Lock()
	defer f.mu.Unlock()
	if len(f.Requests) == 0 {
		t.Fatal("the API was not asked")
	}
	return f.Requests[len(f.Requests)-1]
}

// Result is the output and the exit code of a command.
type Result struct {
	Code     int
	Out, Err string
}

// Environment is the environment of a command in a test.
type Environment struct {
	Root  *command.Command // the command line of Main if nil
	Stdin string
	Env   map[string]string
}

func (w Environment) Run(t *testing.T, args ...string) Result {
	t.Helper()
	root := w.Root
	if root == nil {
		root = tree()
	}
	var out, errs bytes.Buffer
	env := &command.Env{
		In: strings.NewReader(w.Stdin), Out: &out, Err: &errs,
		Getenv: func(name string) string { return w.Env[name] },
	}
	code := command.Run(context.Background(), env, root, args)
	return Result{code, out.String(), errs.String()}
}

// At returns an Environment with the address of f.
func (f *API) At() Environment {
	return Environment{Env: map[string]string{"CONSUL_HTTP_ADDR": f.URL}}
}

func (f *API) Run(t *testing.T, args ...string) Result {
	t.Helper()
	return f.At().Run(t, args...)
}

// Golden compares got with the file testdata/name. The default extension is .golden.
func Golden(t *testing.T, name, got string) {
	t.Helper()
	if filepath.Ext(name) == "" {
		name += ".golden"
	}
	path := filepath.Join("testdata", name)
	if *update {
		if err := os.MkdirAll(filepath.Dir(path), 0o755); err != nil {
			t.Fatal(err)
		}
		if err := os.WriteFile(path, []byte(got), 0o644); err != nil {
			t.Fatal(err)
		}
	}
	want, err := os.ReadFile(path)
	if err != nil {
		t.Fatal(err)
	}
	if got != string(want) {
		t.Errorf("output differs from %s:\n%s\nwant:\n%s", path, got, want)
	}
}

// File writes content to a temporary file and returns its path.
func File(t *testing.T, name, content string) string {
	t.Helper()
	path := filepath.Join(t.TempDir(), name)
	if err := os.WriteFile(path, []byte(content), 0o600); err != nil {
		t.Fatal(err)
	}
	return path
}

// Body checks the last request: its request line, and that its JSON body contains the fields of want. A null in want
// matches an absent or empty field.
func (f *API) Body(t *testing.T, line, want string) {
	t.Helper()
	last := f.Last(t)
	if last.Line != line {
		t.Fatalf("asked %s, want %s", last.Line, line)
	}
	var got, fields map[string]any
	if err := json.Unmarshal([]byte(last.Body), &got); err != nil {
		t.Fatalf("body %q: %v", last.Body, err)
	}
	if err := json.Unmarshal([]byte(want), &fields); err != nil {
		t.Fatal(err)
	}
	for name, value := range fields {
		if !reflect.DeepEqual(got[name], value) && !(value == nil && (got[name] == "" || got[name] == nil)) {
			t.Errorf("%s is %v, want %v", name, got[name], value)
		}
	}
}

func Contains(t *testing.T, stream, got, want string) {
	t.Helper()
	if want == "" && got != "" || !strings.Contains(got, want) {
		t.Errorf("%s is\n%s\nwant %q in it", stream, got, want)
	}
}

// Split splits a command at spaces. files are pairs of a file name in the command and its path, which may contain
// spaces.
func Split(command string, files ...string) []string {
	words, paths := strings.Fields(command), strings.NewReplacer(files...)
	for i, word := range words {
		words[i] = paths.Replace(word)
	}
	return words
}
