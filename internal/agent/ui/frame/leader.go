package frame

import (
	"context"
	"net/http"
	"slices"
	"sync/atomic"
	"time"

	"github.com/hashicorp/consul/api"
)

// leaderInterval is the time between two checks for a leader while pages are read.
const leaderInterval = 500 * time.Millisecond

// leaderlessHeader is sent by a browser whose page says that there is no leader.
const leaderlessHeader = "Lictor-Leaderless"

// leaderState caches Config.HasLeader.
type leaderState struct {
	checked atomic.Int64 // Unix time in nanoseconds
	lost    atomic.Bool
}

// leaderless reports whether the servers have no leader.
func (u *UI) leaderless() bool {
	last, now := u.leader.checked.Load(), time.Now().UnixNano()
	if u.HasLeader != nil && time.Duration(now-last).Abs() >= leaderInterval && u.leader.checked.CompareAndSwap(last, now) {
		u.leader.lost.Store(!u.HasLeader())
	}
	return u.leader.lost.Load()
}

// Leaderless reports whether the servers have no leader. All reads are stale then.
func (r *Request) Leaderless() bool { return r.ui.leaderless() }

type needsLeaderKey struct{}

// NeedsLeader returns q for a read that only the leader serves. Without a leader the read fails at once.
func NeedsLeader(q *api.QueryOptions) *api.QueryOptions {
	return q.WithContext(context.WithValue(q.Context(), needsLeaderKey{}, true))
}

var errNoLeader = api.StatusError{Code: http.StatusServiceUnavailable, Body: "No cluster leader"}

// read sends a GET request to the API, as a stale read while there is no leader. If the leader is lost or returns meanwhile,
// the request is sent again without blocking, so that open pages show it. follower is the page that the read updates, or nil.
func (u *UI) read(req *http.Request, follower *Request, needsLeader bool) (*http.Response, error) {
	query := req.URL.Query()
	for {
		stale := u.leaderless()
		if stale && needsLeader {
			return nil, errNoLeader
		}
		if follower != nil && follower.wasLeaderless != stale {
			query.Del("index")
		}
		if query.Del("stale"); stale {
			query.Set("stale", "")
		}
		ctx, finish := u.untilLeaderChange(req.Context(), stale)
		attempt := req.Clone(ctx)
		attempt.URL.RawQuery = query.Encode()
		res, err := u.api.RoundTrip(attempt)
		if finish() {
			return res, err
		}
		if err == nil {
			_ = res.Body.Close()
		}
		query.Del("index")
	}
}

// untilLeaderChange returns a context that is canceled when leaderless changes, unless finish is called first. finish reports
// whether it was.
func (u *UI) untilLeaderChange(parent context.Context, leaderless bool) (ctx context.Context, finish func() bool) {
	ctx, cancel := context.WithCancel(parent) // the body is read after finish; parent ends with the page
	var decided atomic.Bool
	var check func()
	check = func() {
		switch {
		case decided.Load():
		case u.leaderless() == leaderless:
			time.AfterFunc(leaderInterval, check)
		case decided.CompareAndSwap(false, true):
			cancel()
		}
	}
	first := time.AfterFunc(leaderInterval, check)
	return ctx, func() bool {
		first.Stop()
		return decided.CompareAndSwap(false, true)
	}
}

// withBanner puts a notice before the content of a page after an unsaved write, and while there is no leader. If the latter has changed
// during the request, parts of the content are from before, and a marker makes the browser load it again.
func (u *UI) withBanner(r *Request, content []byte) []byte {
	if r.followsUnsaved() {
		content = append(u.execute("unsaved", r), content...)
	}
	leaderless := u.leaderless()
	if leaderless != r.wasLeaderless {
		content = slices.Concat(content, []byte(`<span id="outdated" hidden></span>`))
	}
	if !leaderless {
		return content
	}
	return append(u.execute("leaderless", r), content...)
}
