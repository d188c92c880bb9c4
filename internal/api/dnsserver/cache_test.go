package dnsserver

import (
	"cmp"
	"context"
	"fmt"
	"log/slog"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"
	"time"

	"github.com/hashicorp/consul/api"
	"github.com/hashicorp/go-memdb"
	"github.com/miekg/dns"

	"github.com/lictor/lictor/internal/lib/logging"
	"github.com/lictor/lictor/internal/model/catalog"
	"github.com/lictor/lictor/internal/model/tenancy"
)

// Each instance is first in some of the cached responses.
func TestCache_ShufflesInstances(t *testing.T) {
	for _, tc := range []struct {
		name      string
		instances int
		cfg       Config
		kind      uint16
		answers   int
	}{
		{"all addresses", 10, Config{}, dns.TypeA, 10},
		{"some addresses", 10, Config{UDPAnswerLimit: 3}, dns.TypeA, 3},
		{"an address", 10, Config{ARecordLimit: 1}, dns.TypeA, 1},
		{"fewer addresses than there are", 10, Config{ARecordLimit: 4}, dns.TypeA, 4},
		{"more addresses than fit", 60, Config{}, dns.TypeA, 29},
		{"ports", 10, Config{UDPAnswerLimit: 3}, dns.TypeSRV, 3},
	} {
		tc.cfg.Domain, tc.cfg.Datacenter, tc.cfg.AllowStale = "consul", "dc1", true
		s := New(&Server{Config: tc.cfg, Tables: still{manyOf(tc.instances)}, Log: slog.New(slog.DiscardHandler)})
		first := map[string]int{}
		for range 30 * tc.instances {
			m := s.queryResponse(t, "web.service.consul.", tc.kind)
			if len(m.Answer) != tc.answers {
				t.Fatalf("%s: %v", tc.name, m)
			}
			first[m.Answer[0].String()]++
		}
		if len(first) != tc.instances {
			t.Errorf("%s: of %d instances %d have been the first", tc.name, tc.instances, len(first))
		}
	}
}

// still are tables without changes.
type still struct{ many }

func (s still) Health(ctx context.Context, ws memdb.WatchSet, token logging.Secret, at tenancy.Scope, name string, group catalog.GroupQuery, connect bool) ([]catalog.ServiceHealth, bool, error) {
	ws.Add(make(chan struct{}))
	return s.many.Health(ctx, ws, token, at, name, group, connect)
}

// Cached responses of a client agent follow changes of the catalog.
func TestCache_FollowsCatalog(t *testing.T) {
	changes := make(chan string) // received by blocking queries
	h := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		index := cmp.Or(r.URL.Query().Get("index"), "0")
		select {
		case list := <-changes:
			w.Header().Set("X-Consul-Index", index+"1")
			fmt.Fprint(w, list)
		case <-r.Context().Done():
		}
	}))
	t.Cleanup(h.Close)
	client, err := api.NewClient(&api.Config{Address: h.URL})
	if err != nil {
		t.Fatal(err)
	}
	s := New(&Server{Config: Config{Domain: "consul", Datacenter: "dc1", AllowStale: true, MaxStale: time.Hour}, Client: client, Log: slog.New(slog.DiscardHandler)})
	t.Cleanup(func() { s.cancel(); s.watched.work.Wait() })
	for i := range 6 {
		address := fmt.Sprintf("10.0.0.%d", i)
		changes := func() { changes <- "[" + entry("n", address, "") + "]" }
		if i == 0 {
			go changes()
		} else {
			changes()
		}
		for range 3 { // the last ones from the cache
			for m := s.queryResponse(t, "web.service.consul.", dns.TypeA); ; m = s.queryResponse(t, "web.service.consul.", dns.TypeA) {
				if got := m.Answer[0].(*dns.A).A.String(); got == address {
					break
				} else if got != fmt.Sprintf("10.0.0.%d", i-1) {
					t.Fatalf("after %s: %s", address, got)
				}
			}
		}
	}
}

// With a long name, uncompressed records would need more memory than counted.
func TestCache_MemoryUse(t *testing.T) {
	s := New(&Server{Config: Config{Domain: "consul", Datacenter: "dc1", AllowStale: true}, Tables: still{manyOf(300)}, Log: slog.New(slog.DiscardHandler)})
	question, err := new(dns.Msg).SetQuestion("web.service."+strings.Repeat("default.ns.", 15)+"consul.", dns.TypeA).Pack()
	if err != nil {
		t.Fatal(err)
	}
	if _, err := s.Query(t.Context(), Client{Scope: tenancy.Default}, question, true); err != nil {
		t.Fatal(err)
	}
	for _, p := range s.cache.recent {
		if len(p.text) < 300*16 || cap(p.text) > 2*len(p.text) {
			t.Errorf("an answer of %d bytes takes %d", len(p.text), cap(p.text))
		}
	}
	if len(s.cache.recent) != 1 {
		t.Errorf("%d answers are remembered", len(s.cache.recent))
	}
}
