package xds

import (
	"encoding/json"
	"maps"
	"net/netip"
	"slices"
	"testing"

	listener "github.com/envoyproxy/go-control-plane/envoy/config/listener/v3"
	route "github.com/envoyproxy/go-control-plane/envoy/config/route/v3"
	router "github.com/envoyproxy/go-control-plane/envoy/extensions/filters/http/router/v3"
	manager "github.com/envoyproxy/go-control-plane/envoy/extensions/filters/network/http_connection_manager/v3"
	"google.golang.org/protobuf/encoding/protojson"

	"github.com/lictor/lictor/internal/model/envoyconfig"
	"github.com/lictor/lictor/test/support/realenvoy"
	"github.com/lictor/lictor/test/support/tier"
)

// A real Envoy accepts all golden resources and reports no deprecated fields. Secrets and dynamic resources are covered
// by test/integration.
func TestEnvoy_AcceptsGoldenResources(t *testing.T) {
	tier.In(t, "ci:envoy")
	realenvoy.Path(t)
	for _, c := range golden {
		t.Run(c.name, func(t *testing.T) {
			all, err := build(c.snapshot, Version{})
			if err != nil {
				t.Fatal(err)
			}
			if complaint := validationError(t, all); complaint != "" {
				t.Error(complaint)
			}
		})
	}
}

// validationError returns Envoy's error about resources, "" if accepted.
func validationError(t *testing.T, all Resources) string {
	t.Helper()
	if err := inListener(all); err != nil {
		t.Fatal(err)
	}
	extra := map[string]any{}
	for key, kind := range map[string]Type{"envoy_extra_static_clusters_json": Cluster, "envoy_extra_static_listeners_json": Listener} {
		list := []json.RawMessage{}
		for _, name := range slices.Sorted(maps.Keys(all[kind])) {
			m, err := all[kind][name].Body.UnmarshalNew()
			if err != nil {
				t.Fatal(err)
			}
			text, err := protojson.Marshal(m)
			if err != nil {
				t.Fatal(err)
			}
			list = append(list, text)
		}
		text, err := json.Marshal(list)
		if err != nil {
			t.Fatal(err)
		}
		extra[key] = string(text[1 : len(text)-1])
	}
	bootstrap, err := envoyconfig.Bootstrap{
		ID: "shop", Cluster: "shop", Admin: netip.MustParseAddrPort("127.0.0.1:1"), Agent: envoyconfig.Agent{Socket: "/nowhere"}, Config: extra, Internal: true,
	}.JSON()
	if err != nil {
		t.Fatal(err)
	}
	// As over xDS, where older proxies ignore unknown fields.
	return realenvoy.Validate(t, bootstrap, "--allow-unknown-static-fields")
}

// inListener adds a listener with the routes to upstreams, since Envoy does not validate dynamic routes.
func inListener(all Resources) error {
	b := &Part{Snapshot: shop(), out: all}
	for name, r := range all[Route] {
		if name == publicListener {
			continue
		}
		routes := &route.RouteConfiguration{}
		if err := r.Body.UnmarshalTo(routes); err != nil {
			return err
		}
		filters := &HTTPFilters{}
		filters.Add("envoy.filters.http.router", &router.Router{})
		m := ConnectionManager("routes", "routes", "routes", nil, filters.Filters)
		m.RouteSpecifier = &manager.HttpConnectionManager_RouteConfig{RouteConfig: routes}
		last, err := b.ManagerFilter(m)
		if err != nil {
			return err
		}
		l := &listener.Listener{
			Name: "routes", Address: SocketAddress("127.0.0.1", 9), FilterChains: []*listener.FilterChain{{Filters: []*listener.Filter{last}}},
		}
		if err := b.Add(Listener, l.Name, l); err != nil {
			return err
		}
	}
	return nil
}
