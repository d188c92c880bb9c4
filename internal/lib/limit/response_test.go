package limit

import (
	"net/http"
	"testing"
	"testing/synctest"
	"time"
)

// deadlines records the write deadline of a response.
type deadlines struct {
	http.ResponseWriter
	last time.Time
}

func (d *deadlines) SetWriteDeadline(t time.Time) error {
	d.last = t
	return nil
}

// outer is a ResponseWriter of a later handler.
type outer struct{ http.ResponseWriter }

func (o outer) Unwrap() http.ResponseWriter { return o.ResponseWriter }

func TestStartResponse(t *testing.T) {
	for _, tc := range []struct {
		name      string
		set, want time.Duration
	}{
		{"the default", 0, ResponseTime},
		{"another time", time.Minute, time.Minute},
		{"unlimited", -1, 0},
	} {
		t.Run(tc.name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				w := &deadlines{last: time.Unix(1, 0)}
				WithResponseTime(http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) { StartResponse(outer{w}) }), tc.set).ServeHTTP(w, nil)
				var want time.Time
				if tc.want > 0 {
					want = time.Now().Add(tc.want)
				}
				if !w.last.Equal(want) {
					t.Errorf("the deadline is %v, want %v", w.last, want)
				}
			})
		})
	}
}
