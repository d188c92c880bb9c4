package envoyconfig

import "net/netip"

// Clusters for the static listeners.
const (
	adminCluster   = "self_admin"
	backendCluster = "prometheus_backend"
)

// staticResources returns the clusters, starting with xdsCluster, and the listeners of the bootstrap.
func (b Bootstrap) staticResources(c config) (clusters, listeners []any) {
	clusters = []any{b.xdsCluster()}
	admin := false
	if c.prometheus.IsValid() {
		backend := adminCluster
		if b.Prometheus.BackendPort != 0 {
			backend = backendCluster
			at := netip.AddrPortFrom(netip.MustParseAddr("127.0.0.1"), uint16(b.Prometheus.BackendPort))
			clusters = append(clusters, localCluster(backendCluster, at))
		} else {
			admin = true
		}
		r := pathListener{name: "envoy_prometheus_metrics", path: orDefault(b.Prometheus.Path, "/metrics"), exact: true, to: backend, rewrite: "/stats/prometheus"}
		l := r.listener(c.prometheus)
		if b.Prometheus.CertFile != "" {
			l["filter_chains"].([]any)[0].(object)["transport_socket"] = b.Prometheus.tls()
		}
		listeners = append(listeners, l)
	}
	if c.stats.IsValid() {
		admin = true
		listeners = append(listeners, pathListener{name: "envoy_metrics", path: "/stats", to: adminCluster, rewrite: "/stats"}.listener(c.stats))
	}
	if b.Ready.IsValid() {
		admin = true
		listeners = append(listeners, pathListener{name: "envoy_ready", path: "/ready", exact: true, to: adminCluster, rewrite: "/ready"}.listener(b.Ready))
	}
	if admin {
		clusters = append(clusters, localCluster(adminCluster, b.Admin))
	}
	return append(clusters, c.clusters...), append(listeners, c.listeners...)
}

func localCluster(name string, at netip.AddrPort) object {
	return object{
		"name": name, "ignore_health_on_host_removal": false, "connect_timeout": "5s", "type": "STATIC",
		"loadAssignment": assignment(name, address(at)),
	}
}

// pathListener is a listener that forwards requests for a single path to a cluster.
type pathListener struct {
	name, path string
	exact      bool // otherwise path is a prefix
	to         string
	rewrite    string
}

func (r pathListener) listener(at netip.AddrPort) object {
	match := object{"prefix": r.path}
	if r.exact {
		match = object{"path": r.path}
	}
	manager := object{
		"@type":       typeURL + "envoy.extensions.filters.network.http_connection_manager.v3.HttpConnectionManager",
		"stat_prefix": r.name, "codec_type": "HTTP1",
		"route_config": object{"name": "self_admin_route", "virtual_hosts": []any{object{
			"name": "self_admin", "domains": []any{"*"},
			"routes": []any{
				object{"match": match, "route": object{"cluster": r.to, "prefix_rewrite": r.rewrite}},
				object{"match": object{"prefix": "/"}, "direct_response": object{"status": 404}},
			},
		}}},
		"http_filters": []any{object{
			"name":         "envoy.filters.http.router",
			"typed_config": object{"@type": typeURL + "envoy.extensions.filters.http.router.v3.Router"},
		}},
	}
	return object{
		"name": r.name + "_listener", "address": address(at),
		"filter_chains": []any{object{"filters": []any{
			object{"name": "envoy.filters.network.http_connection_manager", "typed_config": manager},
		}}},
	}
}

// tls returns the TLS settings with required client certificates. Envoy reads the files.
func (p Prometheus) tls() object {
	return transportSocket("DownstreamTlsContext", object{
		"require_client_certificate": true,
		"common_tls_context": object{
			"tls_certificates": []any{object{
				"certificate_chain": object{"filename": p.CertFile}, "private_key": object{"filename": p.KeyFile},
			}},
			"validation_context": object{"trusted_ca": object{"inline_string": p.CAPEM}},
		},
	})
}
