package connect

import (
	"context"
	"errors"
	"log/slog"
	"net/http"
	"testing"
	"testing/synctest"
	"time"

	"github.com/lictor/lictor/internal/agent/servers"
	"github.com/lictor/lictor/internal/agent/servers/serverstest"
	"github.com/lictor/lictor/internal/api/v1/caapi"
)

// clientFunc is a function as Client.
type clientFunc func(ctx context.Context, r *http.Request) (*http.Response, error)

func (f clientFunc) Do(ctx context.Context, _ string, r *http.Request) (*http.Response, error) {
	return f(ctx, r)
}

// Rebuilt servers would wait for an index that they have not reached yet.
func TestRoots_RebuiltServers(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		root, index, down := "before", "100", make(chan struct{})
		ask := clientFunc(func(ctx context.Context, r *http.Request) (*http.Response, error) {
			if r.URL.Query().Get("index") == "100" { // no newer roots
				select {
				case <-down:
					return nil, errors.New("connection reset")
				case <-ctx.Done():
					return nil, ctx.Err()
				}
			}
			if r.URL.Query().Get("index") == index {
				<-ctx.Done()
				return nil, ctx.Err()
			}
			res := serverstest.RespondJSON(caapi.CARootList{ActiveRootID: root, Roots: []caapi.CARoot{{ID: root}}})
			res.Header.Set("X-Consul-Index", index)
			return res, nil
		})
		r := &Roots{Servers: servers.Pool{Client: ask, Addrs: func() []string { return []string{"s1"} }}, Log: slog.New(slog.DiscardHandler)}
		ctx, stop := context.WithCancel(t.Context())
		defer stop()
		go func() { _ = r.Run(ctx) }()
		synctest.Wait()
		root, index = "rebuilt", "7"
		close(down)
		time.Sleep(time.Second) // fake clock of the synctest bubble
		if list, at, _ := r.current(); list.ActiveRootID != "rebuilt" || at != 7 {
			t.Errorf("it knows %q at %d", list.ActiveRootID, at)
		}
	})
}
