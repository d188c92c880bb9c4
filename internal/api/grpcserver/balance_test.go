package grpcserver

import (
	"context"
	"errors"
	"path"
	"testing"
	"testing/synctest"
	"time"

	core "github.com/envoyproxy/go-control-plane/envoy/config/core/v3"
	discovery "github.com/envoyproxy/go-control-plane/envoy/service/discovery/v3"
	"google.golang.org/grpc/codes"
	"google.golang.org/protobuf/types/known/structpb"

	"github.com/lictor/lictor/internal/mesh/proxycfg"
	"github.com/lictor/lictor/internal/mesh/xds"
	"github.com/lictor/lictor/internal/model/catalog"
	"github.com/lictor/lictor/internal/model/tenancy"
	"github.com/lictor/lictor/test/support/testkit"
)

// endings opens a stream of a proxy, and returns how often it was ended to use another server.
func endings(t *testing.T, api *API, node, id string) (ended *int, closed func()) {
	t.Helper()
	ended = new(int)
	closed, err := api.openProxyStream(proxycfg.Proxy{Scope: tenancy.Default, Node: node, ID: id}, func(err error) {
		if errors.Is(err, errRebalanced) {
			*ended++
		}
	})
	if err != nil {
		t.Fatal(err)
	}
	return ended, closed
}

func TestEndProxyStream_Oldest(t *testing.T) {
	api := &API{Server: true, Node: "server"}
	first, _ := endings(t, api, "tasks", "web-1")
	second, closed := endings(t, api, "tasks", "web-2")
	api.EndProxyStream()
	if *first != 1 || *second != 0 {
		t.Errorf("ended the first %d times, the second %d times", *first, *second)
	}
	closed()
	if api.EndProxyStream(); *first != 1 || *second != 0 || api.ProxyStreams() != 1 {
		t.Errorf("after the end of the second stream: %d, %d, %d streams", *first, *second, api.ProxyStreams())
	}
}

// Proxies that only this agent can serve keep their streams.
func TestEndProxyStream_NoOtherServer(t *testing.T) {
	for name, tc := range map[string]struct {
		api  *API
		node string
	}{
		"a client agent":                   {&API{Node: "agent"}, "tasks"},
		"registered with this server":      {&API{Server: true, Node: "server"}, "Server"},
		"registration without a node name": {&API{Server: true, Node: "server"}, ""},
	} {
		ended, _ := endings(t, tc.api, tc.node, "web-1")
		if tc.api.EndProxyStream(); *ended != 0 || tc.api.ProxyStreams() != 1 {
			t.Errorf("%s: ended %d times, %d streams", name, *ended, tc.api.ProxyStreams())
		}
	}
}

// A proxy that comes back again and again, as it has only the address of this server or others have no capacity, keeps its
// stream.
func TestEndProxyStream_ProxyReturns(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		api := &API{Server: true, Node: "server"}
		for _, want := range []int{1, 1, 1, 0} {
			ended, closed := endings(t, api, "tasks", "web-1")
			if api.EndProxyStream(); *ended != want {
				t.Errorf("ended %d times, want %d", *ended, want)
			}
			closed()
			time.Sleep(returnTime / 2)
		}
		time.Sleep(returnTime)
		ended, _ := endings(t, api, "tasks", "web-1")
		if api.EndProxyStream(); *ended != 1 {
			t.Error("a proxy that came much later keeps its stream")
		}
		time.Sleep(returnTime)
		if synctest.Wait(); len(api.proxies.ended) != 0 {
			t.Errorf("%d old endings are in memory", len(api.proxies.ended))
		}
	})
}

// The published client opens the next stream here before it has connected to another server.
func TestEndProxyStream_ReopenedAtOnce(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		api := &API{Server: true, Node: "server"}
		_, closed := endings(t, api, "tasks", "web-1")
		api.EndProxyStream()
		closed()
		time.Sleep(switchTime - 1)
		if _, err := api.openProxyStream(proxycfg.Proxy{Scope: tenancy.Default, Node: "tasks", ID: "web-1"}, nil); !errors.Is(err, errReopened) {
			t.Errorf("opened again: %v", err)
		}
		time.Sleep(time.Nanosecond)
		endings(t, api, "tasks", "web-1")
	})
}

// openSource is a Source for proxies that stay registered.
type openSource struct{ registered bool }

func (s openSource) Follow(ctx context.Context, _ proxycfg.Proxy, authorize func(catalog.Service) error, _ func(*proxycfg.Snapshot)) error {
	if s.registered {
		if err := authorize(catalog.Service{Service: "web"}); err != nil {
			return err
		}
	}
	<-ctx.Done()
	return nil
}

// streamRequests has the first message for each method that configures proxies.
var streamRequests = map[string]any{
	xdsService + "DeltaAggregatedResources": &discovery.DeltaDiscoveryRequest{TypeUrl: string(xds.Cluster), Node: &core.Node{
		Id: "p", Metadata: &structpb.Struct{Fields: map[string]*structpb.Value{"node_name": structpb.NewStringValue("tasks")}},
	}},
	"/lictor.mesh.ProxyService/Follow": &ProxyRequest{ID: "p", Node: "tasks", CSR: "c"},
}

// The first status makes clients leave the server, the second one does not make them leave the next server.
func TestEndProxyStream_Status(t *testing.T) {
	for method, request := range streamRequests {
		t.Run(path.Base(method), func(t *testing.T) {
			api := &API{Resolver: resolverFunc(everyToken), Rows: []Method{ProxyMethod()}, Source: openSource{registered: true}, Server: true, Node: "server"}
			conn := serveRows(t, api)
			ended := make(chan codes.Code)
			go func() { ended <- callOnce(t, conn, method, request, &discovery.DeltaDiscoveryResponse{}) }()
			testkit.Eventually(t, "an open stream", func() bool { return api.ProxyStreams() == 1 })
			api.EndProxyStream()
			if code := <-ended; code != codes.ResourceExhausted {
				t.Errorf("the stream ended with %v", code)
			}
			if code := callOnce(t, conn, method, request, &discovery.DeltaDiscoveryResponse{}); code != codes.Unavailable {
				t.Errorf("the next stream ended with %v", code)
			}
		})
	}
}

// Callers who wait for a registration, possibly without any permission, change no server's share.
func TestProxyStreams_NotRegistered(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		api := &API{Source: openSource{}, Server: true, Node: "server"}
		ctx, cancel := context.WithCancel(t.Context())
		defer cancel()
		go func() { _ = api.follow(ctx, proxycfg.Proxy{ID: "p", Node: "tasks"}, nil, nil) }()
		if synctest.Wait(); api.ProxyStreams() != 0 {
			t.Errorf("%d streams", api.ProxyStreams())
		}
	})
}
