package httpserver

import (
	"net/http"
)

// OwnHandler returns the handler for requests of the agent itself, with its own token or the token of a proxy. Settings
// for external callers do not apply. These requests are not audited; the gRPC call behind them is.
func (a *API) OwnHandler() http.Handler {
	own := *a
	own.Config = Config{LeaderHold: a.Config.LeaderHold}
	own.UI, own.Dev, own.Audit, own.internalCaller = UI{}, false, nil, true
	return own.Handler()
}
