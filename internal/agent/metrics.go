package agent

import (
	"context"
	"crypto/x509"
	"encoding/pem"
	"math"
	"os"
	"slices"
	"sync"
	"time"

	"github.com/lictor/lictor/internal/agent/config"
	"github.com/lictor/lictor/internal/agent/hostinfo"
	"github.com/lictor/lictor/internal/api/operation"
	"github.com/lictor/lictor/internal/cluster/state"
	"github.com/lictor/lictor/internal/lib/telemetry"
	"github.com/lictor/lictor/internal/lib/version"
	"github.com/lictor/lictor/internal/model/catalog"
	"github.com/lictor/lictor/internal/model/configentry"
	"github.com/lictor/lictor/internal/model/peering"
)

// initialCounters exist with the value 0 from the start, so that their rates can be monitored.
var initialCounters = []string{
	"rpc.rate_limit.exceeded", "rpc.request_error", "http.bodies_refused", "audit.written", "audit.lost",
	"client.rpc", "client.rpc.failed", "client.rpc.exceeded", "xds.server.streamDrained", "dns.stale_queries",
	"acl.blocked.node.registration", "acl.blocked.service.registration", "acl.blocked.service.deregistration",
	"acl.blocked.check.registration", "acl.blocked.check.deregistration",
}

// openMetrics creates the metrics of this agent and its libraries.
func (b *base) openMetrics() error {
	cfg := telemetry.Config{
		Prefix: b.cfg.Telemetry.Prefix, Filter: metricsFilter(b.cfg.Telemetry), Retention: b.cfg.Telemetry.PrometheusRetention,
	}
	if !b.cfg.Telemetry.DisableHostname {
		var err error
		if cfg.Hostname, err = os.Hostname(); err != nil {
			return err
		}
	}
	b.metrics = telemetry.New(cfg)
	for _, name := range initialCounters {
		b.metrics.CountTo(name, 0)
	}
	return b.metrics.FromLibraries()
}

// metricsFilter returns the filter for prefix_filter and filter_default. Without rules all metrics are kept, as in all releases:
// dropping them would silence the alerts of an upgraded cluster.
func metricsFilter(t config.Telemetry) telemetry.Filter {
	return telemetry.Filter{Rules: t.PrefixFilter, DropOthers: !t.FilterDefault && len(t.PrefixFilter) > 0}
}

// metricsTargets returns the servers to which metrics are sent.
func metricsTargets(t config.Telemetry) []telemetry.Target {
	var all []telemetry.Target
	if t.StatsD != "" {
		all = append(all, telemetry.StatsD(t.StatsD))
	}
	if t.Statsite != "" {
		all = append(all, telemetry.Statsite(t.Statsite))
	}
	if t.DogStatsD != "" {
		all = append(all, telemetry.DogStatsD(t.DogStatsD, t.DogStatsDTags))
	}
	return all
}

// sendMetrics sends metrics to the configured servers until ctx ends.
func (b *base) sendMetrics(ctx context.Context) error {
	if targets := metricsTargets(b.cfg.Telemetry); len(targets) > 0 {
		b.metrics.Push(ctx, b.log, targets...)
	}
	return nil
}

// logMetrics logs the metrics of /v1/agent/metrics, one per line.
func (b *base) logMetrics() {
	sum := b.metrics.Summary()
	for _, g := range sum.Gauges {
		b.log.Info("metric", "name", g.Name, "labels", g.Labels, "value", g.Value)
	}
	for _, s := range slices.Concat(sum.Counters, sum.Samples) {
		b.log.Info("metric", "name", s.Name, "labels", s.Labels, "count", s.Count, "sum", s.Sum, "min", s.Min, "mean", s.Mean, "max", s.Max)
	}
}

// observe updates the gauges of every agent.
func (b *base) observe() {
	m := b.metrics
	m.Gauge("version", 1, telemetry.Label{Name: "version", Value: version.Consul}, telemetry.Label{Name: "pre_release", Value: ""})
	m.Gauge("lictor_version", 1,
		telemetry.Label{Name: "version", Value: version.Lictor}, telemetry.Label{Name: "commit", Value: version.Revision()})
	cert, root := b.tls.Expiry()
	b.expiry("agent.tls.cert.expiry", cert)
	b.expiry("agent.tls.ca.expiry", root)
	if b.audit != nil {
		counts := b.audit.Stats()
		m.CountTo("audit.written", float64(counts.Written))
		m.CountTo("audit.lost", float64(counts.Lost))
	}
	if b.cfg.Telemetry.HostMetrics {
		b.observeHost()
	}
	if served := b.grpcServices.Load(); served != nil {
		served.UpdateGauges()
	}
	if b.gossip == nil { // not started yet
		return
	}
	dc := telemetry.Label{Name: "datacenter", Value: b.cfg.Datacenter}
	servers := len(b.gossip.Servers())
	m.Gauge("members.servers", float64(servers), dc)
	m.Gauge("members.clients", float64(b.gossip.Size()-servers), dc)
}

// observeHost updates the available gauges of the machine.
func (b *base) observeHost() {
	m := b.metrics
	host := hostinfo.Collect(b.cfg.DataDir)
	if mem := host.Memory; mem.Total > 0 {
		m.Gauge("host.memory.total", float64(mem.Total))
		m.Gauge("host.memory.available", float64(mem.Available))
		m.Gauge("host.memory.free", float64(mem.Free))
		m.Gauge("host.memory.used", float64(mem.Used))
		m.Gauge("host.memory.used_percent", mem.UsedPercent)
	}
	if disk, at := host.Disk, (telemetry.Label{Name: "path", Value: host.Disk.Path}); disk.Total > 0 {
		m.Gauge("host.disk.size", float64(disk.Total), at)
		m.Gauge("host.disk.used", float64(disk.Used), at)
		m.Gauge("host.disk.available", float64(disk.Free), at)
		m.Gauge("host.disk.used_percent", disk.UsedPercent, at)
		if disk.InodesTotal > 0 {
			m.Gauge("host.disk.inodes_percent", float64(disk.InodesUsed)/float64(disk.InodesTotal)*100, at)
		}
	}
	b.observeProcessors()
	if host.Host.Uptime > 0 {
		m.Gauge("host.uptime", float64(host.Host.Uptime))
	}
}

// observeProcessors updates the processor usage since the last call, in percent.
func (b *base) observeProcessors() {
	b.processorWork.mu.Lock()
	defer b.processorWork.mu.Unlock()
	now := map[string]hostinfo.Work{}
	for _, w := range hostinfo.Works() {
		now[w.CPU] = w
		done, cpu := w.Since(b.processorWork.before[w.CPU]), telemetry.Label{Name: "cpu", Value: w.CPU}
		b.metrics.Gauge("host.cpu.user", done.User, cpu)
		b.metrics.Gauge("host.cpu.system", done.System, cpu)
		b.metrics.Gauge("host.cpu.idle", done.Idle, cpu)
		b.metrics.Gauge("host.cpu.iowait", done.IOWait, cpu)
		b.metrics.Gauge("host.cpu.total", done.All-done.Idle-done.IOWait, cpu)
	}
	b.processorWork.before = now
}

// expiry sets a gauge to the seconds until end.
func (b *base) expiry(name string, end time.Time) {
	if !end.IsZero() {
		b.metrics.Gauge(name, time.Until(end).Seconds())
	}
}

// observeAWSCall records the duration of a call to STS or IAM.
func (s *server) observeAWSCall(begun time.Time, service, outcome string) {
	s.metrics.Since("aws.call", begun, telemetry.Label{Name: "service", Value: service}, telemetry.Label{Name: "outcome", Value: outcome})
}

// observeResolver updates the metrics of a client agent's token cache.
func (c *client) observeResolver() {
	s := c.resolver.Stats()
	c.metrics.CountTo("acl.token.cache_hit", float64(s.Hits))
	c.metrics.CountTo("acl.token.cache_miss", float64(s.Misses))
	c.metrics.CountTo("acl.changes.received", float64(s.Changes))
	c.metrics.Gauge("acl.token.cached", float64(s.Cached))
	c.metrics.Gauge("acl.changes.live", boolValue(s.Live))
}

func boolValue(b bool) float64 {
	if b {
		return 1
	}
	return 0
}

// observeServer updates the gauges of a server.
func (s *server) observeServer(backend *operation.Backend) {
	m := s.metrics
	m.Gauge("server.isLeader", boolValue(s.raft.IsLeader()))
	m.CountTo("state.mismatch", float64(s.states.Mismatches()))
	m.Gauge("state.repairing", boolValue(s.states.Err() != nil))
	applied, last := s.raft.Indexes()
	m.Gauge("raft.applied_index", float64(applied))
	m.Gauge("raft.last_index", float64(last))
	accepted, toRaft, refused := s.port.Connections()
	m.CountTo("rpc.accept_conn", float64(accepted))
	m.CountTo("rpc.raft_handoff", float64(toRaft))
	m.CountTo("conns.refused", float64(refused), telemetry.Label{Name: "protocol", Value: "server"})
	m.Gauge("rpc.queries_blocking", float64(backend.Blocking()))
	hits, misses := backend.Resolver.Stats()
	m.CountTo("acl.token.cache_hit", float64(hits))
	m.CountTo("acl.token.cache_miss", float64(misses))
	noted, sent := s.changes.Stats()
	m.CountTo("acl.changes.noted", float64(noted))
	m.CountTo("acl.changes.told", float64(sent))
	healthy, tolerance := math.NaN(), math.NaN() // unknown on followers
	if state, ok := s.autopilot.State(); ok {
		healthy, tolerance = boolValue(state.Healthy()), float64(state.FailureTolerance())
	}
	sessions := 0
	if s.raft.IsLeader() {
		sessions = s.leader.Renewals.Len()
	}
	m.Gauge("session_ttl.active", float64(sessions))
	m.Gauge("autopilot.healthy", healthy)
	m.Gauge("autopilot.failure_tolerance", tolerance)
	s.observePeerings()
	s.observeProblems()
	s.observeState()
}

// peerGauges are the labels of the gauges about other clusters that exist, by ID of the peering.
type peerGauges struct {
	mu     sync.Mutex
	labels map[string][]telemetry.Label
}

// observePeerings updates the gauges about other clusters, which only the leader has.
func (s *server) observePeerings() {
	if s.peerings == nil {
		return
	}
	all, err := s.store.Read().AllPeerings(nil)
	if err != nil {
		return
	}
	s.metrics.Gauge("state.peerings", float64(len(all)), telemetry.Label{Name: "datacenter", Value: s.cfg.Datacenter})
	if !s.raft.IsLeader() {
		all = nil
	}
	s.peerGauges.mu.Lock()
	defer s.peerGauges.mu.Unlock()
	before := s.peerGauges.labels
	s.peerGauges.labels = make(map[string][]telemetry.Label, len(all))
	for _, p := range all {
		status, _ := s.peerings.Status(p.ID)
		labels := []telemetry.Label{{Name: "peer_name", Value: p.Name}, {Name: "peer_id", Value: p.ID}, {Name: "partition", Value: p.Partition}}
		s.metrics.Gauge("peering.healthy", boolValue(p.State == peering.Active), labels...)
		s.metrics.Gauge("peering.exported_services", float64(len(status.Exported)), labels...)
		s.peerGauges.labels[p.ID] = labels
	}
	for id, labels := range before {
		if s.peerGauges.labels[id] == nil {
			s.metrics.Gauge("peering.healthy", math.NaN(), labels...)
			s.metrics.Gauge("peering.exported_services", math.NaN(), labels...)
		}
	}
}

// observeState updates the gauges about stored objects.
func (s *server) observeState() {
	tx := s.store.Read()
	dc := telemetry.Label{Name: "datacenter", Value: s.cfg.Datacenter}
	if root, err := tx.ActiveCARoot(nil); err == nil && root != nil {
		if block, _ := pem.Decode([]byte(root.RootCert)); block != nil {
			if cert, err := x509.ParseCertificate(block.Bytes); err == nil {
				s.expiry("mesh.active-root-ca.expiry", cert.NotAfter)
				s.observeSigning(root)
			}
		}
	}
	s.metrics.Gauge("state.kv_entries", float64(tx.Pairs()), dc)
	s.observeEntries(tx, dc)
	usage, err := tx.Usage()
	if err != nil {
		return
	}
	sum := catalog.Usage{}
	mesh := map[string]int{}
	for _, kind := range catalog.MeshKinds() {
		mesh[kind] = 0
	}
	for _, u := range usage {
		sum.Nodes, sum.Services, sum.Instances, sum.Billable = sum.Nodes+u.Nodes, sum.Services+u.Services, sum.Instances+u.Instances, sum.Billable+u.Billable
		for kind, n := range u.Connect {
			mesh[kind] += n
		}
	}
	s.metrics.Gauge("state.nodes", float64(sum.Nodes), dc)
	s.metrics.Gauge("state.services", float64(sum.Services), dc)
	s.metrics.Gauge("state.service_instances", float64(sum.Instances), dc)
	s.metrics.Gauge("state.billable_service_instances", float64(sum.Billable), dc)
	for kind, n := range mesh {
		s.metrics.Gauge("state.connect_instances", float64(n), dc, telemetry.Label{Name: "kind", Value: kind})
	}
}

// observeEntries updates the number of config entries by kind.
func (s *server) observeEntries(tx *state.Tx, dc telemetry.Label) {
	rows, err := tx.Rows(state.TableConfigEntries)
	if err != nil {
		return
	}
	count := map[configentry.Kind]int{}
	for _, kind := range configentry.Kinds() {
		count[kind] = 0
	}
	for row := range rows {
		count[row.(*configentry.Entry).Kind]++
	}
	for kind, n := range count {
		s.metrics.Gauge("state.config_entries", float64(n), dc, telemetry.Label{Name: "kind", Value: string(kind)})
	}
}
