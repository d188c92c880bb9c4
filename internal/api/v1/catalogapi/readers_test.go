package catalogapi_test

import (
	"context"
	"encoding/json"
	"math/rand/v2"
	"sync/atomic"
	"testing"
	"testing/synctest"

	"github.com/lictor/lictor/internal/api/apitest"
	"github.com/lictor/lictor/internal/api/operation"
	"github.com/lictor/lictor/internal/api/v1/catalogapi"
	"github.com/lictor/lictor/internal/api/v1/configapi"
	"github.com/lictor/lictor/internal/cluster/fsm"
	"github.com/lictor/lictor/internal/model/catalog"
	"github.com/lictor/lictor/internal/model/configentry"
	"github.com/lictor/lictor/internal/model/tenancy"
	"github.com/lictor/lictor/test/support/tier"
)

// Services and their config entries change while a reader waits for each service: a reader has to see every change of
// its result, and no index may decrease.
func TestHealth_ConcurrentReads(t *testing.T) {
	tier.In(t, "ci:long")
	for seed := range uint64(8) {
		synctest.Test(t, func(t *testing.T) { waitThroughChanges(t, rand.New(rand.NewPCG(seed, 0))) })
	}
}

func waitThroughChanges(t *testing.T, r *rand.Rand) {
	w := apitest.NewCatalogWorld(t)
	entries := apitest.WithEntries(w.World)
	pick := func(texts ...string) string { return texts[r.IntN(len(texts))] }
	reads := map[string]func(ctx context.Context, read operation.Read) (any, operation.Meta, error){
		"ingress": func(ctx context.Context, read operation.Read) (any, operation.Meta, error) {
			return answerOf(w.Catalog.IngressHealth(ctx, w.Root, catalogapi.Find{Scope: tenancy.Default, Name: "web", Read: read}))
		},
		"connect": func(ctx context.Context, read operation.Read) (any, operation.Meta, error) {
			found, meta, err := w.Catalog.ServiceHealth(ctx, w.Root, catalogapi.Find{Scope: tenancy.Default, Name: "web", Connect: true, Read: read})
			if err != nil {
				return nil, meta, err
			}
			return found.Rows, meta, nil
		},
		"virtual": func(ctx context.Context, read operation.Read) (any, operation.Meta, error) {
			return answerOf(w.Catalog.VirtualIP(ctx, w.Root, catalogapi.Find{Scope: tenancy.Default, Name: "web", Read: read}))
		},
		"out": func(ctx context.Context, read operation.Read) (any, operation.Meta, error) {
			return answerOf(w.Catalog.Gateway(ctx, w.Root, catalogapi.Find{Scope: tenancy.Default, Name: "out", Read: read}))
		},
		"in": func(ctx context.Context, read operation.Read) (any, operation.Meta, error) {
			return answerOf(w.Catalog.Gateway(ctx, w.Root, catalogapi.Find{Scope: tenancy.Default, Name: "in", Read: read}))
		},
	}
	texts := []string{
		`{"Kind":"ingress-gateway","Name":"in","Listeners":[{"Port":80,"Protocol":"tcp","Services":[{"Name":"web"}]}]}`,
		`{"Kind":"ingress-gateway","Name":"in","Listeners":[{"Port":80,"Protocol":"http","Services":[{"Name":"*"}]}]}`,
		`{"Kind":"ingress-gateway","Name":"in2","Listeners":[{"Port":80,"Protocol":"tcp","Services":[{"Name":"db"}]}]}`,
		`{"Kind":"api-gateway","Name":"in","Listeners":[{"Name":"l","Port":80,"Protocol":"tcp"}]}`,
		`{"Kind":"tcp-route","Name":"r","Parents":[{"Kind":"api-gateway","Name":"In"}],"Services":[{"Name":"web"}]}`,
		`{"Kind":"terminating-gateway","Name":"out","Services":[{"Name":"Web"}]}`,
		`{"Kind":"terminating-gateway","Name":"out","Services":[{"Name":"*"}]}`,
		`{"Kind":"terminating-gateway","Name":"out","Services":[{"Name":"db"}]}`,
		`{"Kind":"service-defaults","Name":"web","Protocol":"http"}`,
		`{"Kind":"service-defaults","Name":"web","Protocol":"http","Destination":{"Addresses":["web.example.com"],"Port":443}}`,
		`{"Kind":"service-defaults","Name":"db","Protocol":"http","Destination":{"Addresses":["db.example.com"],"Port":443}}`,
	}
	change := func() {
		switch r.IntN(5) {
		case 0:
			_, _ = entries.Entries.Set(t.Context(), w.Root, entries.Entry(tenancy.Default, pick(texts...)), nil) // some do not go together
		case 1:
			e := entries.Entry(tenancy.Default, pick(texts...))
			_, _ = entries.Entries.Delete(t.Context(), w.Root, configapi.ConfigEntryRead{Kind: e.Kind, Scope: tenancy.Default, Name: e.Name}, nil)
		case 2:
			s := []catalog.Service{
				{Service: "web", Port: 1 + r.IntN(2)}, {Service: "db"}, {Service: "in", Kind: catalog.KindIngressGateway, Port: 1 + r.IntN(2)},
				{Service: "out", Kind: catalog.KindTerminatingGateway, Port: 1 + r.IntN(2)},
				{Service: "web-proxy", Kind: catalog.KindConnectProxy, Port: 3, Proxy: catalog.Proxy{DestinationServiceName: "web"}},
			}[r.IntN(5)]
			w.Register(catalogapi.Registration{Node: catalog.Node{Node: pick("a", "b"), Address: "10.0.0.1"}, Service: &s})
		case 3:
			d := catalogapi.Deregistration{Scope: tenancy.Default, Node: pick("a", "b"), ServiceID: pick("web", "db", "in", "out", "web-proxy")}
			if err := w.Catalog.Deregister(t.Context(), w.Root, d); err != nil {
				t.Fatal(err)
			}
		case 4:
			web := []configentry.Service{{Name: "web", Scope: tenancy.Default}}
			w.Propose([]fsm.VirtualIPsKeep{{Keep: web}, {Drop: web}}[r.IntN(2)])
		}
	}
	for step := range 150 {
		type waiting struct {
			before string
			index  uint64
			heard  atomic.Bool
		}
		all := map[string]*waiting{}
		ctx, end := context.WithCancel(t.Context())
		for name, read := range reads {
			found, meta, err := read(ctx, operation.Read{})
			if err != nil {
				t.Fatal(err)
			}
			one := &waiting{before: textOf(t, found), index: meta.Index}
			all[name] = one
			go func() {
				_, _, err := read(ctx, operation.Read{MinIndex: one.index})
				one.heard.Store(err == nil)
			}()
		}
		synctest.Wait()
		change()
		synctest.Wait()
		for name, one := range all {
			found, meta, err := reads[name](ctx, operation.Read{})
			if err != nil {
				t.Fatal(err)
			}
			if now := textOf(t, found); now != one.before && !one.heard.Load() || meta.Index < one.index {
				t.Errorf("step %d: %s: %s at %d became %s at %d, heard: %v", step, name, one.before, one.index, now, meta.Index, one.heard.Load())
			}
		}
		end()
		synctest.Wait()
		if t.Failed() {
			return
		}
	}
}

func textOf(t *testing.T, found any) string {
	t.Helper()
	text, err := json.Marshal(found)
	if err != nil {
		t.Fatal(err)
	}
	return string(text)
}
