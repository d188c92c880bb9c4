package proxymetrics

import (
	"fmt"
	"io"
	"maps"
	"slices"
	"time"

	"github.com/lictor/lictor/internal/mesh/proxycfg"
	"github.com/lictor/lictor/internal/model/ca"
)

// State is what the metrics show of a proxy besides its counters.
type State struct {
	Snapshot *proxycfg.Snapshot
	Service  ca.ServiceID // the zero value for a mesh gateway
	Uptime   time.Duration
	Draining bool

	IdleLinks int // to upstreams
}

// Expose writes all metrics in the Prometheus text format.
func (m *Counters) Expose(w io.Writer, proxy State) {
	e := &exposition{w, m.countersWithUnused(proxy.Snapshot)}
	e.writeOwn()
	e.describe("lictor_proxy_idle_tls_connections", "gauge", "TLS connections to upstreams that wait for the next connection.")
	fmt.Fprintln(e, "lictor_proxy_idle_tls_connections", proxy.IdleLinks)
	proxy.writeEnvoyMetrics(e)
}

// exposition writes counters in the Prometheus text format.
type exposition struct {
	io.Writer
	counters map[Key]*Traffic
}

func (e *exposition) describe(name, kind, help string) {
	fmt.Fprintf(e, "# HELP %s %s\n# TYPE %[1]s %[3]s\n", name, help, kind)
}

// writeSums writes the sum of the values for each set of labels.
func (e *exposition) writeSums(name string, labels func(*Key) string, value func(*Traffic) int64) {
	sums := map[string]int64{}
	for k, t := range e.counters {
		sums[labels(&k)] += value(t)
	}
	e.write(name, sums)
}

// write writes a line for each set of labels.
func (e *exposition) write(name string, values map[string]int64) {
	for _, l := range slices.Sorted(maps.Keys(values)) {
		fmt.Fprintf(e, "%s{%s} %d\n", name, l, values[l])
	}
}

// writeOwn writes the metrics of this proxy. The destinations of an upstream are added up.
func (e *exposition) writeOwn() {
	about := func(k *Key) string {
		id := k.Service.ID
		return labels("direction", k.Direction, "service", id.Service, "namespace", id.Namespace, "partition", id.Partition)
	}
	for _, m := range []struct {
		name, kind, help string
		of               func(*Traffic) int64
	}{
		{"connections_total", "counter", "Connections forwarded.", func(t *Traffic) int64 { return t.Forwarded.Load() }},
		{"connections_reused_total", "counter", "Connections opened on an idle TLS connection, without a handshake.",
			func(t *Traffic) int64 { return t.Reused.Load() }},
		{"connections_refused_total", "counter", "Connections denied by intentions.", func(t *Traffic) int64 { return t.Denied.Load() }},
		{"connections_failed_total", "counter", "Connections that failed to connect or to authenticate.",
			func(t *Traffic) int64 { return t.Failed.Load() }},
		{"connections_open", "gauge", "Open connections.", func(t *Traffic) int64 { return t.Open.Load() }},
		{"received_bytes_total", "counter", "Bytes received from clients.", func(t *Traffic) int64 { return t.Received.Load() }},
		{"sent_bytes_total", "counter", "Bytes sent to clients.", func(t *Traffic) int64 { return t.Sent.Load() }},
	} {
		e.describe("lictor_proxy_"+m.name, m.kind, m.help)
		e.writeSums("lictor_proxy_"+m.name, about, m.of)
	}
}
