package limit

import (
	"net/http"
	"time"
)

// ResponseTime is the default time for a client to receive a finished response, or a part of a long one.
const ResponseTime = 30 * time.Second

// timedResponse is a ResponseWriter with another time than ResponseTime.
type timedResponse struct {
	http.ResponseWriter
	time time.Duration
}

// Unwrap returns the original writer, for http.ResponseController.
func (w *timedResponse) Unwrap() http.ResponseWriter { return w.ResponseWriter }

// WithResponseTime returns h with a time for StartResponse: 0 is ResponseTime, negative is unlimited.
func WithResponseTime(h http.Handler, d time.Duration) http.Handler {
	if d == 0 || d == ResponseTime {
		return h
	}
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) { h.ServeHTTP(&timedResponse{w, d}, r) })
}

// StartResponse sets the deadline for writing a finished response, or the next part of a long one. Connections without
// deadlines, as in tests, stay without.
func StartResponse(w http.ResponseWriter) {
	var deadline time.Time
	if d := responseTime(w); d > 0 {
		deadline = time.Now().Add(d)
	}
	_ = http.NewResponseController(w).SetWriteDeadline(deadline)
}

func responseTime(w http.ResponseWriter) time.Duration {
	for {
		switch outer := w.(type) {
		case *timedResponse:
			return outer.time
		case interface{ Unwrap() http.ResponseWriter }:
			w = outer.Unwrap()
		default:
			return ResponseTime
		}
	}
}
