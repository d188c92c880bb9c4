// Package kvapi holds the operations and routes of keys, sessions and transactions.
package kvapi

import (
	"net/http"
	"slices"

	"github.com/lictor/lictor/internal/api/httpserver"
)

// API serves the routes of keys, sessions and transactions.
type API struct {
	KVs      *KVs
	Sessions *Sessions
	Txns     *Txns
	Own      http.RoundTripper // sends requests to this agent; required with KVs.Bucket

	AllowUnprintable bool // keys in paths may have unprintable characters (disable_http_unprintable_char_filter)
}

// Subject returns the routes of keys, sessions and transactions.
func (a *API) Subject() httpserver.Subject {
	return httpserver.Subject{
		Routes: slices.Concat(a.kvRoutes(), a.sessionRoutes(), a.txnRoutes()),
		Missing: map[string]string{
			"session": "Missing session",
		},
		Metrics: map[string]string{
			"kv.write":        "kvs.apply",
			"kv.delete":       "kvs.apply",
			"session.create":  "session.apply",
			"session.destroy": "session.apply",
			"session.renew":   "session.renew",
		},
	}
}
