package clitest

import (
	"maps"
	"net/http"
	"net/http/httptest"
	"strings"
	"sync"
	"testing"

	"github.com/lictor/lictor/internal/lib/apiclient"
	"github.com/lictor/lictor/internal/model/reason"
)

// UnsavedText is the error of the writes at a FailingBucket.
const UnsavedText = apiclient.UnsavedText + ": S3 is down"

// FailingBucket responds to the writes at an API like servers whose uploads fail.
type FailingBucket struct {
	API http.Handler
	// Saved selects the writes that succeed nevertheless; may be nil.
	Saved func(*http.Request) bool
	// DropHeader removes apiclient.UnsavedHeader from requests, like a proxy on the way.
	DropHeader bool

	mu     sync.Mutex // guards writes
	writes []string
}

// ServeHTTP implements http.Handler.
func (b *FailingBucket) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	if r.Method == http.MethodGet || b.Saved != nil && b.Saved(r) {
		b.API.ServeHTTP(w, r)
		return
	}

	result := httptest.NewRecorder()
	b.API.ServeHTTP(result, r)
	maps.Copy(w.Header(), result.Header())
	body := result.Body.String()
	if result.Code == http.StatusOK && strings.TrimSpace(body) != "false" {
		b.mu.Lock()
		b.writes = append(b.writes, r.Method+" "+r.URL.Path)
		b.mu.Unlock()

		result.Code = http.StatusServiceUnavailable
		w.Header().Del("Content-Length")
		w.Header().Set(apiclient.ReasonHeader, string(reason.NotSaved))
		if r.Header.Get(apiclient.UnsavedHeader) == apiclient.WithResult && !b.DropHeader {
			result.Code = http.StatusAccepted
			w.Header().Set(apiclient.UnsavedHeader, UnsavedText)
		} else {
			w.Header().Del("Content-Encoding")
			body = UnsavedText
		}
	}
	w.WriteHeader(result.Code)
	_, _ = w.Write([]byte(body)) // the client reports an incomplete response
}

// Writes returns the method and path of each write that was not saved.
func (b *FailingBucket) Writes() []string {
	b.mu.Lock()
	defer b.mu.Unlock()
	return append([]string(nil), b.writes...)
}

// Serve starts a server, and returns an Environment with its address and token.
func (b *FailingBucket) Serve(t *testing.T, token string) Environment {
	server := httptest.NewServer(b)
	t.Cleanup(server.Close)
	return Environment{Env: map[string]string{"CONSUL_HTTP_ADDR": server.URL, "CONSUL_HTTP_TOKEN": token}}
}
