package httpserver

import (
	"net/http"

	"github.com/lictor/lictor/internal/cluster/serverport"
)

// tokenHandler applies OnToken and TokenAlias at the first server of a request, before it is audited, forwarded or rejected.
func (a *API) tokenHandler(mux *http.ServeMux, next http.Handler) http.Handler {
	if a.OnToken == nil || a.internalCaller {
		return next
	}
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		token := requestToken(r, r.URL.Query())
		if token != "" && (!a.peer || serverport.IdentityOf(r).Kind != serverport.Server) {
			var operation string
			if row := rowOf(mux, r); row != nil {
				operation = row.Operation
			}
			a.OnToken(token, r.RemoteAddr, operation)
			if stored := a.TokenAlias(token); stored != "" {
				r.Header.Set("X-Consul-Token", stored.Reveal())
			}
		}
		next.ServeHTTP(w, r)
	})
}
