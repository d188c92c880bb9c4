package task

import (
	"context"
	"errors"
	"net/http"
	"testing"
	"time"

	"github.com/hashicorp/consul/api"

	"github.com/lictor/lictor/internal/task/taskenv"
	"github.com/lictor/lictor/internal/task/tasktest"
)

// deadlines is a RoundTripper that records the timeouts of requests and fails.
type deadlines map[string]time.Duration

func (d deadlines) RoundTrip(r *http.Request) (*http.Response, error) {
	if end, ok := r.Context().Deadline(); ok {
		d[r.URL.Path] = time.Until(end)
	} else {
		d[r.URL.Path] = 0
	}
	return nil, errors.New("no answer")
}

// A host can fail without closing its connections.
func TestClient_TimeoutWithoutResponse(t *testing.T) {
	w := tasktest.New(t)
	seen := deadlines{}
	config := api.DefaultConfig()
	config.HttpClient = &http.Client{Transport: seen}
	servers, err := taskenv.NewClient(config)
	if err != nil {
		t.Fatal(err)
	}
	s := newCatalogSync(inTask{taskenv.Env{Config: w.Config(w.DataplaneConfig(`,"service":{"name":"shop","port":80}`)), Log: w.Logger(), Getenv: w.Env("", nil).Getenv}})
	if err := s.connect(t.Context()); err != nil {
		t.Fatal(err)
	}
	s.servers = servers
	if err := s.restore(t.Context()); err == nil {
		t.Error("the task is in a catalog that does not answer")
	}
	ctx, stop := context.WithCancel(t.Context())
	config.HttpClient.Transport = stopping{seen, stop}
	watchOutages(ctx, servers, w.Logger(), func() {})
	for path, most := range map[string]time.Duration{"/v1/txn": updateTimeout, "/v1/connect/ca/roots": taskenv.RequestTimeout} {
		if got := seen[path]; got <= 0 || got > most {
			t.Errorf("%s may take %v, want %v", path, got, most)
		}
	}
}

// stopping is a RoundTripper that calls stop for each request.
type stopping struct {
	http.RoundTripper
	stop func()
}

func (s stopping) RoundTrip(r *http.Request) (*http.Response, error) {
	defer s.stop()
	return s.RoundTripper.RoundTrip(r)
}
