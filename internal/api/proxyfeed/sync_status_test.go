package proxyfeed_test

import (
	"context"
	"fmt"
	"strings"
	"sync"
	"testing"

	"github.com/lictor/lictor/internal/api/apitest"
	"github.com/lictor/lictor/internal/mesh/proxycfg"
	"github.com/lictor/lictor/internal/model/catalog"
	"github.com/lictor/lictor/internal/model/configentry"
	"github.com/lictor/lictor/internal/model/tenancy"
)

func TestUnsynced_States(t *testing.T) {
	w := newProxied(t)
	want := func(when, rules, text string) {
		t.Helper()
		list, err := w.proxies.Unsynced(t.Context(), w.Caller(tenancy.Default, rules))
		var got []string
		for _, s := range list {
			got = append(got, fmt.Sprintf("%s@%s %s", s.ID, s.Node, s.State))
		}
		if err != nil || strings.Join(got, ", ") != text {
			t.Fatalf("%s: Unsynced() = %q, %v; want %q", when, got, err, text)
		}
	}
	w.instance("n1", "127.0.0.1", "web", catalog.Passing)
	w.instance("n2", "127.0.0.2", "web", catalog.Critical)
	want("without streams", webRules, "web-proxy@n1 disconnected")
	want("without node:read", `service "web" { policy = "read" }`, "web-proxy@ disconnected")
	want("without service:read", `service "db" { policy = "read" }`, "@ disconnected")
	w.proxies.OtherStreams = func(context.Context) []proxycfg.SyncStatus {
		return []proxycfg.SyncStatus{
			{Service: "web", Scope: tenancy.Default, ID: "web-proxy", Node: "n1", State: proxycfg.Unknown},
			{Service: "web", Scope: tenancy.Default, ID: "web-proxy", Node: "n2", State: proxycfg.Synced},
		}
	}
	want("at another server", webRules, "web-proxy@n1 unknown")
	w.proxies.OtherStreams = nil

	// The stream blocks until the test takes a snapshot, so the status must not depend on what was sent.
	var following sync.WaitGroup
	ctx, stop := context.WithCancel(t.Context())
	defer following.Wait()
	defer stop()
	indexes := make(chan uint64)
	p := proxycfg.Proxy{
		ID: "web-proxy", Node: "n1", Scope: tenancy.Default, Token: w.Caller(tenancy.Default, webRules).Token.SecretID, Acks: &proxycfg.Acks{},
	}
	following.Go(func() {
		_ = w.proxies.Follow(ctx, p, func(catalog.Service) error { return nil }, func(s *proxycfg.Snapshot) {
			select {
			case indexes <- s.ConfigIndex:
			case <-ctx.Done():
			}
		})
	})
	first := <-indexes
	want("before the first acknowledgement", webRules, "web-proxy@n1 stale")
	p.Acks.SetRevocations(true)
	for index, unconfirmed := range map[uint64]int{first | proxycfg.OldLeaf: 0, (first + 1) | proxycfg.OldLeaf: 1} {
		p.Acks.Set(index)
		want("with a leaf of an old root", webRules, "web-proxy@n1 stale")
		if got, err := w.proxies.NotEnforcing(t.Context()); err != nil || len(got) != unconfirmed {
			t.Errorf("NotEnforcing() after the index %#x = %v, %v, want %d proxies", index, got, err, unconfirmed)
		}
	}
	p.Acks.Set(first)
	want("after it", webRules, "")
	allow := configentry.Source{Name: "shop", Action: configentry.Allow}
	w.Put(configentry.Service{Name: "db", Scope: tenancy.Default}, allow)
	want("after a change of another service", webRules, "")
	w.Put(configentry.Service{Name: "web", Scope: tenancy.Default}, allow)
	want("after a change of its intentions", webRules, "web-proxy@n1 stale")
	p.Acks.Set(<-indexes)
	want("after its acknowledgement", webRules, "")
	stop()
	following.Wait()
	want("after the end of the stream", webRules, "web-proxy@n1 disconnected")
}

// noServices is an agent without registrations.
type noServices struct{ proxycfg.Services }

func (noServices) Changed() <-chan struct{} { return make(chan struct{}) }

func TestFollow_ProxyOfPerson(t *testing.T) {
	w := newProxied(t)
	w.proxies.Local = noServices{}
	w.instance("n1", "127.0.0.1", "web", catalog.Passing)
	token := w.Caller(tenancy.Default, `caller "web" { policy = "write" } service_prefix "" { policy = "read" }`).Token.SecretID
	follow := func(p proxycfg.Proxy) (streams []proxycfg.SyncStatus, err error) {
		ctx, stop := context.WithCancel(t.Context())
		defer stop()
		err = w.proxies.Follow(ctx, p, func(catalog.Service) error { return nil }, func(*proxycfg.Snapshot) {
			streams = apitest.Must(w.proxies.Streams(ctx))(t)
			stop()
		})
		return streams, err
	}

	if streams, err := follow((&proxycfg.Request{Service: "web"}).Proxy(tenancy.Default, token)); err != nil || len(streams) > 0 {
		t.Errorf("Follow() = %v with the streams %+v, want a snapshot and no stream to wait for", err, streams)
	}
	for _, p := range []proxycfg.Proxy{
		{ID: "web-proxy", Node: "n1", Scope: tenancy.Default, Token: token},
		(&proxycfg.Request{Service: "db"}).Proxy(tenancy.Default, token),
	} {
		if _, err := follow(p); !apitest.Denied(err) {
			t.Errorf("Follow(%+v) = %v, want a denial", p, err)
		}
	}
}
