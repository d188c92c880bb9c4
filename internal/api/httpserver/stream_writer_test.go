//go:build ci || release

package httpserver_test

import (
	"bytes"
	"compress/gzip"
	"encoding/json"
	"fmt"
	"io"
	"net/http"
	"net/http/httptest"
	"runtime"
	"strings"
	"testing"

	"github.com/lictor/lictor/internal/agent/routes/routestest"
	"github.com/lictor/lictor/test/support/tier"
)

// raceDetector is set in a build in which pools, such as that of encoding/json, drop buffers at random.
var raceDetector bool

// allocated returns how many bytes f takes, whether they are garbage by then or not.
func allocated(f func()) uint64 {
	var before, after runtime.MemStats
	runtime.ReadMemStats(&before)
	f()
	runtime.ReadMemStats(&after)
	return after.TotalAlloc - before.TotalAlloc
}

func TestStreamWriter_Memory(t *testing.T) {
	tier.In(t, "ci:long")
	const keys, size = 64, 256 << 10
	w := routestest.NewWorld(t)
	for i := range keys {
		w.Must("PUT", fmt.Sprintf("/v1/kv/large/%d", i), strings.Repeat("x", size), nil)
	}
	tree := `[{"KV":{"Verb":"get-tree","Key":"large/"}}]`
	for _, c := range []struct{ name, method, target, body, encoding string }{
		{"plain", "GET", "/v1/kv/large/?recurse", "", ""},
		{"compressed", "GET", "/v1/kv/large/?recurse", "", "gzip"},
		{"for people", "GET", "/v1/kv/large/?recurse&pretty", "", ""},
		{"of a transaction", "PUT", "/v1/txn", tree, "gzip"},
	} {
		t.Run(c.name, func(t *testing.T) {
			ask := func(out http.ResponseWriter) {
				req := routestest.ManagementRequest(c.method, c.target, c.body)
				req.Header.Set("Accept-Encoding", c.encoding)
				w.Handler.ServeHTTP(out, req)
			}
			rec := httptest.NewRecorder()
			ask(rec) // also fills the pools
			if n := allocated(func() { ask(&routestest.Sink{Set: http.Header{}}) }); n > keys*size/4 && !raceDetector {
				t.Errorf("%d bytes for %d", n, keys*size)
			}
			var in io.Reader = rec.Body
			if c.encoding != "" {
				z, err := gzip.NewReader(in)
				routestest.Check(t, err)
				in = z
			}
			text, err := io.ReadAll(in)
			routestest.Check(t, err)
			if n := bytes.Count(text, []byte(`"Key":`)); rec.Code != http.StatusOK || n != keys || !json.Valid(text) {
				t.Errorf("%d: %d keys, valid %t", rec.Code, n, json.Valid(text))
			}
		})
	}
}
