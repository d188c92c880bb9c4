package proxymetrics

import (
	"cmp"
	"fmt"
	"io"
	"maps"
	"runtime"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/lictor/lictor/internal/mesh/callstats"
	"github.com/lictor/lictor/internal/mesh/discoverychain"
	"github.com/lictor/lictor/internal/mesh/proxycfg"
	"github.com/lictor/lictor/internal/model/ca"
	"github.com/lictor/lictor/internal/model/envoyconfig"
	"github.com/lictor/lictor/internal/model/tenancy"
)

// Destination is a called service, or a subset of it. The zero value is the local service.
type Destination struct {
	ID     ca.ServiceID
	subset string
	Peer   string // the peering with the service's cluster, "" for this cluster
}

// NewDestination returns the destination for a target of a discovery chain.
func NewDestination(t *discoverychain.Target) Destination {
	return Destination{ca.ServiceID{Datacenter: t.Datacenter, Service: t.Service, Scope: t.Scope()}, t.ServiceSubset, t.Peer}
}

// String returns the name that Envoy's metrics have for the destination.
func (d Destination) String() string {
	parts := []string{ca.SubsetName(d.subset, d.ID.Service), d.ID.Namespace}
	if d.Peer != "" {
		return strings.Join(append(parts, d.ID.Partition, d.Peer), ".")
	}
	if d.ID.Partition != tenancy.DefaultName {
		parts = append(parts, d.ID.Partition)
	}
	return strings.Join(append(parts, d.ID.Datacenter), ".")
}

var labelEscapes = strings.NewReplacer(`\`, `\\`, `"`, `\"`, "\n", `\n`)

// labels returns labels with their values, without the braces.
func labels(pairs ...string) string {
	var b strings.Builder
	for i := 0; i < len(pairs); i += 2 {
		b.WriteString(pairs[i] + `="` + labelEscapes.Replace(pairs[i+1]) + `",`)
	}
	return strings.TrimSuffix(b.String(), ",")
}

// envoyCluster returns the labels of Envoy's metrics for a called service.
func envoyCluster(source string, d Destination) string {
	if d == (Destination{}) {
		return source + "," + labels("envoy_cluster_name", "local_app")
	}
	d.ID.Service = envoyconfig.StatName(d.ID.Service)
	datacenter, partition := d.ID.Datacenter, d.ID.Partition
	if d.Peer != "" {
		datacenter = ""
	} else if partition == tenancy.DefaultName {
		partition = ""
	}
	return source + "," + labels("envoy_cluster_name", cmp.Or(d.subset, d.ID.Service),
		"consul_destination_service", d.ID.Service, "consul_destination_service_subset", d.subset,
		"consul_destination_namespace", d.ID.Namespace, "consul_destination_partition", partition, "consul_destination_datacenter", datacenter,
		"consul_destination_peer", d.Peer, "consul_destination_target", d.String())
}

// envoyListener returns the labels of Envoy's metrics for a listener, whose name is the value of the label prefix.
func envoyListener(source, prefix string, k *Key) string {
	if k.Direction == Inbound {
		return source + "," + labels(prefix, "public_listener")
	}
	to := k.Service
	about := labels("consul_upstream_service", envoyconfig.StatName(to.ID.Service), "consul_upstream_namespace", to.ID.Namespace)
	if to.Peer != "" {
		return source + "," + labels(prefix, "upstream_peered") + "," + about + "," + labels("consul_upstream_peer", to.Peer)
	}
	return source + "," + labels(prefix, "upstream") + "," + about + "," +
		labels("consul_upstream_partition", to.ID.Partition, "consul_upstream_datacenter", to.ID.Datacenter)
}

// writeEnvoyMetrics writes the metrics of a sidecar under Envoy's names, so that dashboards work with both. A mesh gateway
// has none.
func (p *State) writeEnvoyMetrics(e *exposition) {
	own := p.Service
	if own == (ca.ServiceID{}) {
		return
	}
	source := labels("local_cluster", own.Service, "consul_source_service", own.Service, "consul_source_namespace", own.Namespace,
		"consul_source_partition", own.Partition, "consul_source_datacenter", own.Datacenter)
	p.writeEnvoyServer(e, source)

	cluster := func(k *Key) string { return envoyCluster(source, k.Destination) }
	listener := func(k *Key) string { return envoyListener(source, "envoy_tcp_prefix", k) }
	for _, m := range []struct {
		name, kind string
		labels     func(*Key) string
		value      func(*Traffic) int64
	}{
		{"cluster_upstream_cx_total", "counter", cluster, func(t *Traffic) int64 { return t.Forwarded.Load() }},
		{"cluster_upstream_cx_active", "gauge", cluster, func(t *Traffic) int64 { return t.Open.Load() }},
		{"cluster_upstream_cx_connect_fail", "counter", cluster, func(t *Traffic) int64 { return t.Unreachable.Load() }},
		{"cluster_upstream_cx_none_healthy", "counter", cluster, func(t *Traffic) int64 { return t.NoInstance.Load() }},
		{"cluster_upstream_cx_rx_bytes_total", "counter", cluster, func(t *Traffic) int64 { return t.Sent.Load() }},
		{"cluster_upstream_cx_tx_bytes_total", "counter", cluster, func(t *Traffic) int64 { return t.Received.Load() }},
		{"tcp_downstream_cx_total", "counter", listener, func(t *Traffic) int64 { return t.Forwarded.Load() }},
		{"tcp_downstream_cx_rx_bytes_total", "counter", listener, func(t *Traffic) int64 { return t.Received.Load() }},
		{"tcp_downstream_cx_tx_bytes_total", "counter", listener, func(t *Traffic) int64 { return t.Sent.Load() }},
	} {
		e.describe("envoy_"+m.name, m.kind, envoyHelp[m.name])
		e.writeSums("envoy_"+m.name, m.labels, m.value)
	}
	p.writeEnvoyMembership(e, source)
	e.writeEnvoyRequests(source)
}

// envoyHelp has the help texts of the connection metrics.
var envoyHelp = map[string]string{
	"cluster_upstream_cx_total":          "Connections forwarded to the destination.",
	"cluster_upstream_cx_active":         "Open connections to the destination.",
	"cluster_upstream_cx_connect_fail":   "Connections that failed because the destination was unreachable.",
	"cluster_upstream_cx_none_healthy":   "Connections that failed because the destination had no healthy instance.",
	"cluster_upstream_cx_rx_bytes_total": "Bytes received from the destination.",
	"cluster_upstream_cx_tx_bytes_total": "Bytes sent to the destination.",
	"tcp_downstream_cx_total":            "Connections from callers that were forwarded.",
	"tcp_downstream_cx_rx_bytes_total":   "Bytes received from callers.",
	"tcp_downstream_cx_tx_bytes_total":   "Bytes sent to callers.",
}

// writeEnvoyMembership writes the numbers of instances of the called services.
func (p *State) writeEnvoyMembership(e *exposition, source string) {
	s := p.Snapshot
	total, healthy := map[string]int64{}, map[string]int64{}
	for key, list := range destinations(s, slices.Concat(s.Upstreams, s.Virtual)) {
		l := envoyCluster(source, key.Destination)
		// Upstreams for several ports of a service have the same labels.
		_, standby := proxycfg.SplitStandby(list)
		serving := slices.DeleteFunc(slices.Clone(list), func(e proxycfg.Endpoint) bool { return !e.AcceptsCalls() })
		total[l] = max(total[l], int64(len(list)))
		healthy[l] = max(healthy[l], int64(len(serving)+len(standby)))
	}
	e.describe("envoy_cluster_membership_total", "gauge", "Instances of the upstream service.")
	e.write("envoy_cluster_membership_total", total)
	e.describe("envoy_cluster_membership_healthy", "gauge", "Healthy instances of the upstream service.")
	e.write("envoy_cluster_membership_healthy", healthy)
}

// writeEnvoyRequests writes the metrics of HTTP requests. Services without any have none.
func (e *exposition) writeEnvoyRequests(source string) {
	http := &exposition{e.Writer, maps.Clone(e.counters)}
	maps.DeleteFunc(http.counters, func(_ Key, t *Traffic) bool { return t.Requests.total() == 0 })
	for prefix, labelsOf := range map[string]func(*Key) string{
		"envoy_cluster_upstream_rq": func(k *Key) string { return envoyCluster(source, k.Destination) },
		"envoy_http_downstream_rq":  func(k *Key) string { return envoyListener(source, "envoy_http_conn_manager_prefix", k) },
	} {
		with := func(pairs ...string) func(*Key) string {
			return func(k *Key) string {
				return strings.TrimSuffix(labelsOf(k)+","+labels(pairs...), ",")
			}
		}
		http.describe(prefix+"_total", "counter", "HTTP requests.")
		http.writeSums(prefix+"_total", with(), func(t *Traffic) int64 { return t.Requests.total() })
		http.describe(prefix+"_xx", "counter", "HTTP responses by class of status code.")
		for class := 1; class <= 5; class++ {
			http.writeSums(prefix+"_xx", with("envoy_response_code_class", strconv.Itoa(class)),
				func(t *Traffic) int64 { return t.Requests.byClass[class].Load() })
		}
		http.describe(prefix+"_time", "histogram", "Duration of HTTP requests in milliseconds.")
		for i := range len(callstats.LatencyBounds) + 1 {
			bound := "+Inf"
			if i < len(callstats.LatencyBounds) {
				bound = strconv.FormatFloat(callstats.LatencyBounds[i], 'g', -1, 64)
			}
			http.writeSums(prefix+"_time_bucket", with("le", bound), func(t *Traffic) int64 { return t.Requests.within(i) })
		}
		http.writeSums(prefix+"_time_sum", with(), func(t *Traffic) int64 { return t.Requests.duration.Load() / int64(time.Millisecond) })
		http.writeSums(prefix+"_time_count", with(), func(t *Traffic) int64 { return t.Requests.within(len(callstats.LatencyBounds)) })
	}
	const active = "envoy_http_downstream_cx_active"
	http.describe(active, "gauge", "Open HTTP connections from callers.")
	listener := func(k *Key) string { return envoyListener(source, "envoy_http_conn_manager_prefix", k) }
	http.writeSums(active, listener, func(t *Traffic) int64 { return t.Requests.Open.Load() })
}

// writeEnvoyServer writes the metrics of the process.
func (p *State) writeEnvoyServer(w io.Writer, labels string) {
	var memory runtime.MemStats
	runtime.ReadMemStats(&memory)
	live := uint64(1)
	if p.Draining {
		live = 0
	}
	for _, m := range []struct {
		name  string
		value uint64
	}{
		{"live", live}, {"uptime", uint64(p.Uptime / time.Second)},
		{"memory_allocated", memory.HeapAlloc}, {"memory_heap_size", memory.HeapSys},
	} {
		fmt.Fprintf(w, "# TYPE envoy_server_%s gauge\nenvoy_server_%[1]s{%s} %d\n", m.name, labels, m.value)
	}
}
