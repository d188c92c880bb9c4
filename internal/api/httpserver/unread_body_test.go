package httpserver

import (
	"io"
	"net/http"
	"net/http/httptest"
	"sync/atomic"
	"testing"
	"testing/synctest"
)

// Senders that never end their bodies occupy a limited number of requests, and one address leaves capacity for others.
func TestAttack_ManyUnreadBodies(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		h := discardBodies(http.NotFoundHandler())
		body, end := io.Pipe()
		defer func() {
			_ = end.Close()
			synctest.Wait()
		}()
		var waiting atomic.Int64
		send := func(from string) {
			r := httptest.NewRequest(http.MethodPut, "/", body)
			r.RemoteAddr = from + ":1"
			waiting.Add(1)
			defer waiting.Add(-1)
			h.ServeHTTP(httptest.NewRecorder(), r)
		}
		for range bodies {
			go send("192.0.2.1")
		}
		synctest.Wait()
		if got := waiting.Load(); got != sharedConns {
			t.Errorf("%d requests of one address wait for their bodies, want %d", got, sharedConns)
		}
		go send("192.0.2.2")
		synctest.Wait()
		if got := waiting.Load(); got != sharedConns+1 {
			t.Errorf("%d requests wait after one of another address, want %d", got, sharedConns+1)
		}
	})
}
