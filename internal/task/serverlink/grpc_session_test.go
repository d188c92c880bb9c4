package serverlink

import (
	"context"
	"errors"
	"net/http"
	"testing"

	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"github.com/lictor/lictor/internal/model/reason"
)

func TestSession_StreamsWithoutLeader(t *testing.T) {
	s := &GRPC{}
	cause := reason.With(reason.NoLeader, errors.New("no leader"))
	noLeader := CallError(reason.GRPCError(status.New(codes.Unavailable, cause.Error()), http.StatusServiceUnavailable, cause))
	check := func(what string, err error, configured bool, want int) {
		t.Helper()
		ctx, end := context.WithCancelCause(t.Context())
		current := &Session{ctx: ctx, end: end, leaderless: &s.leaderless}
		if configured {
			current.StreamEnded(true, err)
		}
		streams := 0
		for ; ctx.Err() == nil; streams++ {
			current.StreamEnded(false, err)
		}
		if streams != want {
			t.Errorf("%s: the session ends after %d empty streams, want %d", what, streams, want)
		}
	}
	check("a busy server", CallError(status.Error(codes.Unavailable, "too many proxies are connecting")), false, maxEmptyStreams)
	check("a server without a leader", noLeader, false, 1)
	check("a second one", noLeader, false, 1)
	check("a cluster without a leader", noLeader, false, maxEmptyStreams)
	check("after a configuration", noLeader, true, 1)
}

func TestWereRebuilt(t *testing.T) {
	for _, tc := range []struct {
		name          string
		before, after acceptance
		want          bool
	}{
		{name: "the first session", after: acceptance{token: "new", origin: "a"}},
		{name: "another login", before: acceptance{token: "old", origin: "a"}, after: acceptance{token: "new", origin: "a"}},
		{name: "other data", before: acceptance{origin: "a"}, after: acceptance{origin: "b"}, want: true},
		{name: "an upgrade", before: acceptance{token: "old"}, after: acceptance{token: "old", origin: "a"}},
		{name: "a server without an origin", before: acceptance{token: "old", origin: "a"}, after: acceptance{token: "new"}, want: true},
	} {
		if got := wereRebuilt(tc.before, tc.after); got != tc.want {
			t.Errorf("%s: wereRebuilt() = %t, want %t", tc.name, got, tc.want)
		}
	}
}
