package callstats

import (
	"maps"
	"strings"
	"testing"
)

// The counters are those of Envoy 1.40 after five calls.
func TestEnvoy_LimitsAndTimeouts(t *testing.T) {
	type causes = map[Cause]uint64
	const reset = " .cx_destroy_local_with_active_rq=5 .cx_http1_total=5 .cx_total=5 .rq_total=5 "
	idle := causes{Errors: 5, "idle-timeout": 5}
	for _, c := range []struct {
		name, counters string
		want           causes
	}{
		{"TCP connections", ".cx_overflow=4 .cx_total=1 .rq_active=1 .rq_total=1", causes{Errors: 4, Overload: 4}},
		{"pending TCP connections", ".cx_connect_attempts_exceeded=5 .rq_pending_overflow=15", causes{Errors: 5, Overload: 5}},
		{"requests", ".rq_503=4 .rq_5xx=4 .rq_active_overflow=4 .rq_completed=5 .rq_total=1", causes{Errors: 4, Overload: 4}},
		{"a long queue", ".cx_destroy_local_with_active_rq=2 .cx_http1_total=3 .cx_overflow=6 .cx_total=3 .rq_cancelled=3 .rq_total=2",
			causes{Errors: 5, Abandoned: 5, Overload: 5}},
		{"a short queue", ".cx_overflow=4 .rq_total=5 .rq_completed=5", nil},
		{"idle", reset + ":rq_idle_timeout=5", idle},
		{"idle after a route", reset + "http.upstream.shop.default.default.dc1.downstream_rq_idle_timeout=5", idle},
		{"idle at a gateway", reset + "http.ingress.8080.downstream_rq_idle_timeout=5", idle},
		{"idle streams", reset + ".rq_completed=5 :rq_idle_timeout=5", nil},
		{"idle application", strings.ReplaceAll(reset, " .", " cluster.local_app.upstream_") +
			"http.public_listener.downstream_rq_idle_timeout=5", causes{"idle-timeout": 5}},
		{"response headers", reset + ".cx_protocol_error=5 .rq_502=5 .rq_5xx=5 .rq_completed=5", causes{Errors: 5, AppProtocol: 5}},
		{"request headers", "http.public_listener.downstream_cx_protocol_error=5", causes{NotHTTP: 5}},
	} {
		_, status := statusAfter(t, "", c.counters)
		got := causes{}
		for _, f := range status.Failures {
			got[f.Cause] = f.Failed
		}
		if !maps.Equal(got, c.want) {
			t.Errorf("%s: got %v, want %v", c.name, got, c.want)
		}
	}
}
