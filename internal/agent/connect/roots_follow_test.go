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

// The roots in a slow response of auto_encrypt are older than those of the watch.
func TestRoots_RotatedDuringRenewal(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := newSigner(t)
		c := newClient(s)
		defer serverstest.Run(t, c.Roots.Run)()
		c.Use = func(Certificates) error {
			s.rotate()
			synctest.Wait()
			return nil
		}
		err := c.RequestCertificate(t.Context())
		if list, _, _ := c.Roots.current(); err != nil || list.ActiveRootID != s.root.ID {
			t.Errorf("the active root is %s, %v; want %s", list.ActiveRootID, err, s.root.ID)
		}
	})
}

// The response of auto_encrypt has neither the generations nor an index.
func TestRoots_RenewalKeepsGenerations(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := newSigner(t)
		c, watched := newClient(s), s.list()
		watched.Generations = map[uint64]uint64{1: 2}
		c.Roots.set(watched, 7)
		err := c.RequestCertificate(t.Context())
		if list, index, _ := c.Roots.current(); err != nil || list.Generations[1] != 2 || index != 7 {
			t.Errorf("the generations are %v at %d, %v; want them unchanged", list.Generations, index, err)
		}
	})
}
