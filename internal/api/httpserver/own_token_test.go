//go:build ci || release

package httpserver_test

import (
	"net/http/httptest"
	"testing"
	"testing/synctest"
	"time"

	"github.com/lictor/lictor/internal/agent/localapi"
	"github.com/lictor/lictor/internal/agent/routes/routestest"
	"github.com/lictor/lictor/internal/lib/logging"
	"github.com/lictor/lictor/internal/lib/telemetry"
	"github.com/lictor/lictor/test/support/tier"
)

// After a change of the agent's default token, a waiting blocking query returns with the permissions of the new token,
// and a stream ends.
func TestDefaultToken_ReplacedWhileRequestsWait(t *testing.T) {
	tier.In(t, "ci:long")
	synctest.Test(t, func(t *testing.T) {
		w := routestest.NewWorld(t, func(a *routestest.Served) { a.Node.Agent.Metrics = telemetry.New(telemetry.Config{}) })
		w.Must("PUT", "/v1/kv/secret", "x", nil)
		set := func(rules string) {
			if err := w.API.Node.Agent.Tokens.Set(localapi.TokenDefault, logging.Secret(w.Token(rules[:3], rules))); err != nil {
				t.Fatal(err)
			}
		}
		set(`key_prefix "" { policy = "read" } agent_prefix "" { policy = "read" }`)
		first := w.Call("GET", "/v1/kv/secret", "")
		if first.Code != 200 {
			t.Fatal(first.Code, first.Body)
		}
		query, stream := make(chan *httptest.ResponseRecorder, 1), make(chan *httptest.ResponseRecorder, 1)
		go func() {
			query <- w.Call("GET", "/v1/kv/secret?wait=10m&index="+first.Header().Get("X-Consul-Index"), "")
		}()
		go func() { stream <- w.Call("GET", "/v1/agent/metrics/stream", "") }()
		synctest.Wait()
		if len(query)+len(stream) > 0 {
			t.Fatal("a request does not wait")
		}
		began := time.Now()
		set(`node_prefix "" { policy = "read" }`)
		if rec := <-query; rec.Code != 403 {
			t.Errorf("the blocking query: %d %s", rec.Code, rec.Body)
		}
		<-stream
		if took := time.Since(began); took > time.Second {
			t.Errorf("it took %v", took)
		}
	})
}
