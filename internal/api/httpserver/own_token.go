package httpserver

import (
	"context"
	"net/http"
)

// usesOwnToken reports whether the response to a read can depend on the agent's default token.
func (a *API) usesOwnToken(req *http.Request, row *Route) bool {
	return !a.peer && a.OwnTokenContext != nil && req.Method == http.MethodGet && row.options&NoDefaultToken == 0 &&
		req.Header.Get("X-Consul-Token") == "" && requestToken(req, req.URL.Query()) == ""
}

// serveWithOwnToken responds to a request with usesOwnToken, and returns the outcome for the metrics. After a change of
// the default token, a blocking query returns at once with the permissions of the new token, and a stream ends.
func (a *API) serveWithOwnToken(w http.ResponseWriter, req *http.Request, row *Route) string {
	for {
		life := a.OwnTokenContext()
		outcome, done := a.serveWhile(life, w, req, row)
		if done {
			return outcome
		}
		req = withoutWait(req)
	}
}

// serveWhile responds to a request whose context ends with life. It returns false if life has ended before the response.
func (a *API) serveWhile(life context.Context, w http.ResponseWriter, req *http.Request, row *Route) (outcome string, done bool) {
	ctx, cancel := context.WithCancel(req.Context())
	defer cancel()
	defer context.AfterFunc(life, cancel)()
	r, response, forwarded, err := a.respond(w, req.WithContext(ctx), row)
	if err != nil && life.Err() != nil && req.Context().Err() == nil {
		return "", false
	}
	return a.finish(w, req, row, r, response, forwarded, err), true
}

// withoutWait returns a blocking query without its wait.
func withoutWait(req *http.Request) *http.Request {
	out, at := *req, *req.URL
	query := at.Query()
	query.Del("index")
	query.Del("hash")
	at.RawQuery = query.Encode()
	out.URL = &at
	return &out
}
