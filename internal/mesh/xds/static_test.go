package xds

import (
	"encoding/json"
	"fmt"
	"io"
	"maps"
	"net/http"
	"slices"
	"strings"
	"testing"
	"time"

	cluster "github.com/envoyproxy/go-control-plane/envoy/config/cluster/v3"
	core "github.com/envoyproxy/go-control-plane/envoy/config/core/v3"
	endpoint "github.com/envoyproxy/go-control-plane/envoy/config/endpoint/v3"
	listener "github.com/envoyproxy/go-control-plane/envoy/config/listener/v3"
	route "github.com/envoyproxy/go-control-plane/envoy/config/route/v3"
	manager "github.com/envoyproxy/go-control-plane/envoy/extensions/filters/network/http_connection_manager/v3"
	"google.golang.org/protobuf/encoding/protojson"
	"google.golang.org/protobuf/proto"

	"github.com/lictor/lictor/internal/dev/freeport"
	"github.com/lictor/lictor/test/support/realenvoy"
)

// envoyAPI is the address of Envoy's admin API.
type envoyAPI string

// startStatic runs an Envoy with the resources of a proxy and additional bootstrap settings. All resources are static,
// so that clusters and routes are ready at once. TLS is removed: the instances of upstreams are servers of the test.
func startStatic(t *testing.T, all Resources, more map[string]any) envoyAPI {
	t.Helper()
	ports := takePorts(t, 1)
	bootstrap := map[string]any{
		"bootstrap_extensions": []any{map[string]any{
			"name": "envoy.bootstrap.internal_listener", "typed_config": map[string]any{"@type": urlPrefix + "envoy.extensions.bootstrap.internal_listener.v3.InternalListener"},
		}},
		"admin":            map[string]any{"address": map[string]any{"socket_address": map[string]any{"address": "127.0.0.1", "port_value": ports[0]}}},
		"node":             map[string]any{"id": "shop", "cluster": "shop"},
		"static_resources": map[string]any{"clusters": staticClusters(t, all), "listeners": staticListeners(t, all)},
	}
	maps.Copy(bootstrap, more)
	text, err := json.Marshal(bootstrap)
	if err != nil {
		t.Fatal(err)
	}
	p := realenvoy.Start(t, text, "--allow-unknown-static-fields", "--base-id", fmt.Sprint(ports[0]))
	api := envoyAPI(fmt.Sprintf("http://127.0.0.1:%d", ports[0]))
	tick := time.NewTicker(10 * time.Millisecond)
	defer tick.Stop()
	for deadline := time.Now().Add(callTimeout); ; <-tick.C {
		r, err := http.Get(string(api) + "/ready")
		if err == nil {
			_ = r.Body.Close()
			if r.StatusCode == http.StatusOK {
				return api
			}
		}
		if time.Now().After(deadline) {
			t.Fatalf("Envoy does not start: %v\n%s", err, p.Log())
		}
	}
}

// stats returns the statistics with names matching a pattern.
func (a envoyAPI) stats(t *testing.T, pattern string) string {
	t.Helper()
	r, err := http.Get(string(a) + "/stats?filter=" + pattern)
	if err != nil {
		t.Fatal(err)
	}
	defer r.Body.Close()
	text, err := io.ReadAll(r.Body)
	if err != nil {
		t.Fatal(err)
	}
	return string(text)
}

// number returns the value of the statistic matching a pattern.
func (a envoyAPI) number(t *testing.T, pattern string) (n int) {
	t.Helper()
	text := a.stats(t, pattern)
	if _, err := fmt.Sscan(text[strings.LastIndexByte(text, ':')+1:], &n); err != nil {
		t.Fatalf("%q: %v", text, err)
	}
	return n
}

func takePorts(t *testing.T, n int) []int {
	t.Helper()
	ports, err := freeport.Take(n)
	if err != nil {
		t.Fatal(err)
	}
	return ports
}

func staticClusters(t *testing.T, all Resources) (out []json.RawMessage) {
	for _, name := range slices.Sorted(maps.Keys(all[Cluster])) {
		c := &cluster.Cluster{}
		unpack(t, all[Cluster][name], c)
		c.TransportSocket = nil
		if c.GetType() == cluster.Cluster_EDS {
			c.LoadAssignment = &endpoint.ClusterLoadAssignment{}
			unpack(t, all[Endpoint][name], c.LoadAssignment)
			c.ClusterDiscoveryType, c.EdsClusterConfig = &cluster.Cluster_Type{Type: cluster.Cluster_STATIC}, nil
		}
		out = append(out, asJSON(t, c))
	}
	return out
}

func staticListeners(t *testing.T, all Resources) (out []json.RawMessage) {
	for _, name := range slices.Sorted(maps.Keys(all[Listener])) {
		l := &listener.Listener{}
		unpack(t, all[Listener][name], l)
		for _, chain := range l.FilterChains {
			chain.TransportSocket = nil
			for _, f := range chain.Filters {
				if f.GetConfigDiscovery() != nil {
					config := &core.TypedExtensionConfig{}
					unpack(t, all[Filter][f.Name], config)
					f.ConfigType = &listener.Filter_TypedConfig{TypedConfig: config.TypedConfig}
				}
				m := &manager.HttpConnectionManager{}
				if f.Name != filterHTTP {
					continue
				}
				if err := f.GetTypedConfig().UnmarshalTo(m); err != nil {
					t.Fatal(err)
				}
				if dynamic := m.GetRds(); dynamic != nil {
					routes := &route.RouteConfiguration{}
					unpack(t, all[Route][dynamic.RouteConfigName], routes)
					m.RouteSpecifier = &manager.HttpConnectionManager_RouteConfig{RouteConfig: routes}
				}
				for _, h := range m.HttpFilters {
					if h.GetConfigDiscovery() != nil {
						config := &core.TypedExtensionConfig{}
						unpack(t, all[Filter][h.Name], config)
						h.ConfigType = &manager.HttpFilter_TypedConfig{TypedConfig: config.TypedConfig}
					}
				}
				if err := f.GetTypedConfig().MarshalFrom(m); err != nil {
					t.Fatal(err)
				}
			}
		}
		out = append(out, asJSON(t, l))
	}
	return out
}

func unpack(t *testing.T, r Resource, into proto.Message) {
	t.Helper()
	if err := r.Body.UnmarshalTo(into); err != nil {
		t.Fatalf("%s: %v", r.Name, err)
	}
}

func asJSON(t *testing.T, m proto.Message) json.RawMessage {
	t.Helper()
	text, err := protojson.Marshal(m)
	if err != nil {
		t.Fatal(err)
	}
	return text
}
