package httpserver

import (
	"net/http"
	"strconv"
	"strings"
	"time"

	"github.com/lictor/lictor/internal/api/operation"
	"github.com/lictor/lictor/internal/cluster/serverport"
	"github.com/lictor/lictor/internal/lib/errs"
)

// MaxCacheAge is the maximum age of a response to a read with ?cached.
const MaxCacheAge = 72 * time.Hour

// ReadCache responds to reads with ?cached on a client agent.
type ReadCache interface {
	// Serve responds to r, whose caller and options are known. An error must be returned to the client.
	Serve(w http.ResponseWriter, r *Request) error
}

// isCached reports whether ?cached applies to a request of row. On the server port it depends on the client agent alone.
func (a *API) isCached(req *http.Request, row *Route) bool {
	return row.options&(SimpleCache|RefreshedCache) != 0 && (a.peer || !a.Config.NoCache) && strings.Contains(req.URL.RawQuery, "cached") && req.URL.Query().Has("cached")
}

// serveCached responds to a read from the cache of this client agent.
func (a *API) serveCached(w http.ResponseWriter, req *http.Request, row *Route) error {
	r, err := a.newRequest(req, row)
	if err != nil {
		return err
	}
	return a.Cache.Serve(w, r)
}

// IsRefreshed reports whether the cached response to r is kept up to date. Otherwise CacheControl applies.
func (r *Request) IsRefreshed() bool { return r.row.options&RefreshedCache != 0 }

// IsPublic reports whether the response to r is the same for every caller.
func (r *Request) IsPublic() bool { return !r.row.needsToken() }

// CacheControl returns the maximum age of a cached response, and the one that applies while no server responds. An
// invalid age counts as 0, as RFC 9111 recommends.
func (r *Request) CacheControl() (maxAge, staleIfError time.Duration) {
	maxAge = MaxCacheAge
	revalidate := false
	directives := strings.FieldsFunc(strings.Join(r.Header.Values("Cache-Control"), ","), func(c rune) bool { return c == ',' || c == ' ' })
	for _, d := range directives {
		name, value, _ := strings.Cut(d, "=")
		limit := &maxAge
		switch strings.ToLower(name) {
		case "must-revalidate":
			revalidate = true
			continue
		case "max-age":
		case "stale-if-error":
			limit = &staleIfError
		default:
			continue
		}
		seconds, err := strconv.ParseUint(value, 10, 32)
		if err != nil {
			seconds = 0
		}
		*limit = min(time.Duration(seconds)*time.Second, MaxCacheAge)
	}
	if revalidate {
		maxAge = 0
	}
	return maxAge, staleIfError
}

// handleCached calls the handler for a read with ?cached. A server uses its own tables, also without a leader. Client agents
// get a current response for their own cache.
func (a *API) handleCached(r *Request) (any, error) {
	if a.peer {
		return r.row.handle(r)
	}
	if r.IsRefreshed() {
		r.Read.Stale = true
		return r.row.handle(r)
	}
	maxAge, staleIfError := r.CacheControl()
	limit := max(maxAge, staleIfError)
	if limit > 0 {
		r.Request = r.WithContext(operation.WithShortWait(r.Context()))
	}
	r.Read.Stale, r.Read.MaxStale = maxAge > 0, maxAge
	response, err := r.row.handle(r)
	if limit == 0 || errs.KindOf(err) != errs.Unavailable {
		return response, err
	}
	r.Read.Stale, r.Read.MaxStale = true, 0
	response, failed := r.row.handle(r)
	if failed != nil || r.Meta != nil && r.Meta.LastContact > limit {
		r.Meta = nil
		return nil, err
	}
	return response, nil
}

// cacheHeaders sets the headers of a response to a read with ?cached.
func (a *API) cacheHeaders(r *Request) {
	if a.peer {
		r.Reply.Set("X-Cache", "MISS")
		if r.Meta != nil {
			r.Reply.Set(serverport.AuthorizerHeader, r.Meta.AuthorizerKey)
		}
		return
	}
	age := time.Duration(0)
	if r.Meta != nil {
		age = r.Meta.LastContact
	}
	SetCacheHit(r.Reply, age)
}

// SetCacheHit sets the headers of a response from a cache, which was known to be current an age ago.
func SetCacheHit(h http.Header, age time.Duration) {
	h.Set("X-Cache", "HIT")
	h.Set("Age", strconv.Itoa(int(age.Seconds())))
}
