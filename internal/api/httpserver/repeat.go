package httpserver

import (
	"context"
	"net/http"
	"time"

	"github.com/lictor/lictor/internal/api/operation"
	"github.com/lictor/lictor/internal/lib/httpconn"
	"github.com/lictor/lictor/internal/lib/telemetry"
	"github.com/lictor/lictor/internal/model/acl"
)

// Repeat allows the server to send the response to a read again when the same request arrives again. For each one the
// token is resolved, and same has to read again for its caller: it returns true if the result is the one of this response.
// Only routing, parsing and encoding are omitted.
func (r *Request) Repeat(same func(ctx context.Context, caller acl.Caller) bool) {
	if r.Read.MinIndex == 0 && !r.Read.Stale && !r.Read.Consistent {
		r.same = same
	}
}

// repeat applies r.Repeat to the response. Requests without a token of their own depend on the settings of this agent,
// and audited ones have their own events.
func (a *API) repeat(w http.ResponseWriter, r *Request) {
	if a.Audit != nil || a.peer || r.Body != http.NoBody || !r.authenticated() || r.Token != r.OwnToken() {
		return
	}
	row, secret, token, same := r.row, r.Token, r.Caller.Token, r.same
	httpconn.Repeat(w, func(ctx context.Context) bool {
		begun := time.Now()
		if a.forwards(row) || a.limitsReads() {
			return false
		}
		short := operation.WithShortWait(ctx) // the handler, which is called after a failure, has the usual time
		caller, err := a.Resolver.Resolve(short, secret)
		resolved := telemetry.Timing{Series: resolveToken, Took: time.Since(begun)}
		if err != nil || caller.Token != token || !same(short, caller) {
			return false
		}
		a.Metrics.Record([]telemetry.Timing{resolved})
		a.measure(row, begun, "ok", nil)
		releaseConn(ctx)
		return true
	})
}
