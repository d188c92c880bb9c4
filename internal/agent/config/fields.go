package config

import (
	"slices"
	"strconv"
)

// conf makes the tables readable.
type conf = Config

// fields is every setting an agent knows.
var fields = slices.Concat(agentFields, networkFields, dnsFields, accessFields, tlsFields(), httpFields, limitFields, telemetryFields, logFields, auditFields,
	raftFields, autopilotFields, serviceFields, entryFields, idleFields(), deprecatedFields)

// byKey finds fields by key, for deprecated keys and flags.
var byKey = func() map[string]*field {
	m := make(map[string]*field, len(fields))
	for i := range fields {
		m[fields[i].key] = &fields[i]
	}
	return m
}()

var rootSchema = newSchema(fields)

var agentFields = []field{
	{key: "data_dir", flag: "data-dir", into: func(c *conf) any { return &c.DataDir },
		note: "`Directory` for the agent's state. Required unless -dev is given."},
	{key: "server", flag: "server", kind: boolean, def: "false", into: func(c *conf) any { return &c.Server },
		note: "Run as a server instead of a client agent."},
	{key: "bootstrap", flag: "bootstrap", kind: boolean, def: "false", into: func(c *conf) any { return &c.Bootstrap },
		note: "Allow this server to elect itself leader of a new cluster."},
	{key: "bootstrap_expect", flag: "bootstrap-expect", kind: integer, def: "0", into: func(c *conf) any { return &c.BootstrapExpect },
		note: "`Number` of servers to wait for before the first election; 1 is the same as bootstrap."},
	{key: "datacenter", flag: "datacenter", def: "dc1", into: func(c *conf) any { return &c.Datacenter },
		note: "`Datacenter` of the agent: lower-case letters, digits, - and _."},
	{key: "primary_datacenter", defNote: "datacenter", into: func(c *conf) any { return &c.PrimaryDatacenter },
		note: "Datacenter that is authoritative for ACLs. It is always the agent's own datacenter; " +
			"any other value is ignored with a warning."},
	{key: "node_name", flag: "node", defNote: "host name", into: func(c *conf) any { return &c.NodeName },
		note: "`Name` of this node, unique in the datacenter."},
	{key: "node_id", flag: "node-id", defNote: "generated on the first start", into: func(c *conf) any { return &c.NodeID },
		note: "`UUID` of this node, stored in the data directory."},
	{key: "node_meta", reload: true, flag: "node-meta", kind: table, into: func(c *conf) any { return &c.NodeMeta },
		note: "Node metadata, as `key:value` on the command line; at most 64 pairs. Shown under Meta by /v1/agent/self."},
	{key: "partition", into: func(c *conf) any { return &c.Partition },
		note: "Admin partition of a client agent. Servers are in the default partition."},
	{key: "locality.region", into: func(c *conf) any { return &c.Locality.Region },
		note: "Region of this node, such as us-east-1. Its services inherit it unless they set their own locality; " +
			"see [zones](../mesh/routes.md#keep-calls-in-their-availability-zone)."},
	{key: "locality.zone", into: func(c *conf) any { return &c.Locality.Zone },
		note: "Availability zone of this node, within locality.region."},
	{key: "leave_on_terminate", reload: true, kind: boolean, defNote: "true on a client agent, false on a server",
		into: func(c *conf) any { return &c.LeaveOnTerminate }, note: "On SIGTERM, leave the cluster gracefully and exit with 0."},
	{key: "skip_leave_on_interrupt", reload: true, kind: boolean, defNote: "false on a client agent, true on a server",
		into: func(c *conf) any { return &c.SkipLeaveOnInt }, note: "On SIGINT, stop without leaving the cluster."},
	{key: "enable_debug", kind: boolean, def: "false", into: func(c *conf) any { return &c.EnableDebug },
		note: "Serve pprof profiles under /debug/pprof/, without authentication, on an agent without ACLs. With ACLs, " +
			"this setting is ignored and profiles need operator:read."},
	{key: "pid_file", flag: "pid-file", into: func(c *conf) any { return &c.PidFile },
		note: "`File` that holds the process id while the agent runs."},
	{key: "default_query_time", flag: "default-query-time", kind: duration, def: "300s", into: func(c *conf) any { return &c.DefaultQueryTime },
		note: "`Time` that a blocking query waits if it has no wait parameter."},
	{key: "max_query_time", flag: "max-query-time", kind: duration, def: "600s", into: func(c *conf) any { return &c.MaxQueryTime },
		note: "Maximum `time` that a blocking query may wait."},
	{key: "ui_config.enabled", flag: "ui", kind: boolean, def: "false", into: func(c *conf) any { return &c.UIEnabled },
		note: "Serve the web UI."},
	{key: "ui_config.content_path", flag: "ui-content-path", def: "/ui/", check: checkUIPath, into: func(c *conf) any { return &c.UIPath },
		note: "URL `path` at which the web UI is served. Path segments may contain letters, digits, - and _."},
	{key: "ui_config.dashboard_url_templates", kind: table, check: checkDashboards, into: func(c *conf) any { return &c.UIDashboards },
		note: "URL templates for the web UI's links to your dashboards, see [dashboards](../operate/troubleshooting.md#dashboards)."},
	{key: "auto_reload_config", flag: "auto-reload-config", kind: boolean, def: "false", into: func(c *conf) any { return &c.AutoReloadConfig },
		note: "Reload when a configuration file, certificate or key changes. " +
			"Changes to TLS verify_* settings and CA files still need `consul reload`."},
	{key: "enable_central_service_config", kind: boolean, def: "true", into: func(c *conf) any { return &c.CentralSvcConfig },
		note:           "Apply service-defaults and proxy-defaults config entries to the services registered with this agent.",
		missingFeature: "config entries are always merged into services", builtIn: true},
	{key: "connect.enabled", kind: boolean, def: "true", into: func(c *conf) any { return &c.ConnectEnabled },
		note: "Enable the service mesh CA on servers. auto_encrypt.allow_tls requires it and turns it on."},
	{key: "peering.enabled", kind: boolean, def: "true", into: func(c *conf) any { return &c.PeeringEnabled },
		note: "Enable cluster peering, see [peering.md](../mesh/peering.md). With false, stored peerings are kept but not used."},
	{key: "connect.ca_provider", def: "consul", into: func(c *conf) any { return &c.MeshCA.Provider },
		note: "Provider of the mesh CA: `consul` (built in), `aws-kms`, `aws-pca` or `vault`. Applies only to a new cluster; " +
			"change it later with `consul connect ca set-config`."},
	{key: "connect.ca_config", kind: opaque, into: func(c *conf) any { return &c.MeshCA },
		note: "Initial configuration of the mesh CA provider, such as leaf_cert_ttl and private_key_type, " +
			"see [certificates.md](../mesh/certificates.md#configuration). cluster_id is the UUID in the trust domain."},
}

var raftFields = []field{
	{key: "raft_snapshot_threshold", reload: true, kind: integer, def: "16384", into: func(c *conf) any { return &c.SnapshotThreshold },
		note: "Number of new Raft log entries after which a server takes a snapshot. " +
			"The snapshot is postponed until the total size of these entries reaches the size of the previous snapshot."},
	{key: "control_plane_bucket.name", into: func(c *conf) any { return &c.Bucket.Name },
		note: "Set by lictor ecs-control-plane on its server, like this whole block: the S3 bucket for snapshots and the journal."},
	{key: "control_plane_bucket.region", into: func(c *conf) any { return &c.Bucket.Region },
		note: "Region of the bucket."},
	{key: "control_plane_bucket.epoch", kind: integer, into: func(c *conf) any { return &c.Bucket.Epoch },
		note: "Number of the cluster's current start, which the bucket's keys begin with."},
	{key: "control_plane_bucket.days", kind: integer, def: "30", into: func(c *conf) any { return &c.Bucket.Days },
		note: "For how many days one snapshot a day is kept."},
	{key: "control_plane_bucket.snapshot_interval", kind: duration, def: "30s",
		into: func(c *conf) any { return &c.Bucket.SnapshotInterval },
		note: "Shortest time between periodic snapshots in the bucket."},
	{key: "raft_snapshot_interval", reload: true, kind: duration, def: "30s", into: func(c *conf) any { return &c.SnapshotInterval },
		note: "How often a server checks whether to take a snapshot."},
	{key: "raft_trailing_logs", reload: true, kind: integer, def: "10000", into: func(c *conf) any { return &c.TrailingLogs },
		note: "Number of Raft log entries to keep after a snapshot, so that slow followers can catch up without a snapshot."},
	{key: "session_ttl_min", kind: duration, def: "10s", into: func(c *conf) any { return &c.SessionTTLMin },
		note: "Minimum TTL of a session."},
	{key: "disable_kv_key_validation", kind: boolean, def: "true", into: func(c *conf) any { return &c.AnyKeyName },
		note: "Accept any KV key name. If false, reject new keys that begin or end with a space, or have . or .. as a path segment."},
	{key: "performance.rpc_hold_timeout", kind: duration, def: "7s", into: func(c *conf) any { return &c.RPCHold },
		note: "How long a request waits for a leader or a reachable server before it fails."},
	{key: "performance.leave_drain_time", kind: duration, def: "5s", check: checkDuration, into: func(c *conf) any { return &c.LeaveDrainTime },
		note: "How long a server that has left the cluster keeps forwarding requests to other servers before it exits."},
	{key: "server_rejoin_age_max", kind: duration, def: "0s", check: checkDuration, into: func(c *conf) any { return &c.RejoinAgeMax },
		note: "A server that has been stopped for longer than this refuses to start with its old data; 0 is no limit."},
	{key: "discovery_max_stale", kind: duration, def: "0s", check: checkDuration, into: func(c *conf) any { return &c.DiscoveryMaxStale },
		note: "Let followers serve /v1/catalog and /v1/health reads if they lag behind the leader by at most this duration. With 0, " +
			"followers serve only requests with `?stale`."},
	{key: "enable_xds_load_balancing", reload: true, kind: boolean, defNote: "false", into: func(c *conf) any { return &c.BalanceProxies },
		note: "Spread the xDS connections of proxies that connect directly to servers evenly across the servers. " +
			"A server with over 110% of the average number of proxies gradually disconnects some, which then use another server. " +
			"Traffic between services is not interrupted, and no server refuses new proxies. " +
			"Leave it off if the servers are behind a load balancer."},
	{key: "performance.enable_xds_load_balancing", reload: true, kind: boolean, defNote: "false", into: func(c *conf) any { return &c.BalanceProxies },
		note: "Alias of enable_xds_load_balancing; takes precedence if both are set."},
	{key: "performance.grpc_keepalive_interval", kind: duration, def: "30s", into: func(c *conf) any { return &c.GRPCKeepaliveInterval },
		note: "How long a proxy's gRPC connection may be idle before the agent sends a keepalive ping."},
	{key: "performance.grpc_keepalive_timeout", kind: duration, def: "20s", into: func(c *conf) any { return &c.GRPCKeepaliveTimeout },
		note: "How long to wait for the response to a gRPC keepalive ping before closing the connection."},
	{key: "performance.raft_multiplier", kind: integer, def: strconv.Itoa(DefaultRaftMultiplier),
		into: func(c *conf) any { return &c.RaftMultiplier },
		note: "Raft election timeout and leader lease, in multiples of 700 ms, from 1 to 10. Higher values tolerate slower servers, " +
			"but delay failover. Use the same value on every server."},
}

var logFields = []field{
	{key: "log_level", reload: true, flag: "log-level", def: "INFO", into: func(c *conf) any { return &c.Log.Level },
		note: "Log `level`: TRACE, DEBUG, INFO, WARN or ERROR, case-insensitive."},
	{key: "log_json", flag: "log-json", kind: boolean, def: "false", into: func(c *conf) any { return &c.Log.JSON },
		note: "Write logs as JSON, one object per line."},
	{key: "log_file", flag: "log-file", into: func(c *conf) any { return &c.Log.File },
		note: "Also log to this `file`. A trailing slash means consul.log in that directory."},
	{key: "log_rotate_bytes", flag: "log-rotate-bytes", kind: integer, def: "0", into: func(c *conf) any { return &c.Log.RotateBytes },
		note: "Size in `bytes` at which the log file is rotated; 0 means never."},
	{key: "log_rotate_duration", flag: "log-rotate-duration", kind: duration, def: "24h", into: func(c *conf) any { return &c.Log.RotateDuration },
		note: "`Age` at which the log file is rotated; 0s means never."},
	{key: "log_rotate_max_files", flag: "log-rotate-max-files", kind: integer, def: "0", into: func(c *conf) any { return &c.Log.RotateMaxFiles },
		note: "`Number` of old log files to keep; 0 keeps all, -1 none."},
	{key: "enable_syslog", flag: "syslog", kind: boolean, def: "false", into: func(c *conf) any { return &c.Log.Syslog },
		note: "Also log to the local syslog."},
	{key: "syslog_facility", def: "LOCAL0", into: func(c *conf) any { return &c.Log.SyslogFacility },
		note: "Syslog facility to log to, such as LOCAL0."},
}

type sink = AuditSink

var auditFields = []field{
	{key: "audit.enabled", kind: boolean, def: "false", into: func(c *conf) any { return &c.Audit.Enabled },
		note: "Write audit events. Requires acl.enabled."},
	{key: "audit.sink[*].type", inSink: func(s *sink) any { return &s.Type }, note: "Type of the sink: file or syslog."},
	{key: "audit.sink[*].format", inSink: func(s *sink) any { return &s.Format }, note: "Format of the audit events; only json is supported."},
	{key: "audit.sink[*].path", inSink: func(s *sink) any { return &s.Path },
		note: "Where audit events are written. For a file sink: a file, /dev/stdout, /dev/stderr or /dev/null. For a syslog sink: " +
			"unix:///socket or udp://host:port."},
	{key: "audit.sink[*].delivery_guarantee", inSink: func(s *sink) any { return &s.DeliveryGuarantee },
		note: "With best-effort, operations continue if their audit events cannot be written. " +
			"With enforced, an operation runs only after its event is on disk."},
	{key: "audit.sink[*].include", kind: list, inSink: func(s *sink) any { return &s.Include },
		note: "Patterns of the operations to log, such as GET /v1/kv/* or acl.token.*; empty means all."},
	{key: "audit.sink[*].exclude", kind: list, inSink: func(s *sink) any { return &s.Exclude },
		note: "Patterns of the operations not to log. With accepted-reports, status reports are logged only if denied or failed."},
	{key: "audit.sink[*].mode", inSink: func(s *sink) any { return &s.Mode }, note: "Permissions of the audit log file, in octal."},
	{key: "audit.sink[*].name", inSink: func(s *sink) any { return &s.Name }, missingFeature: nothing,
		note: "Deprecated: name the sink with its block label instead, as in sink \"NAME\" { ... }."},
	{key: "audit.sink[*].rotate_duration", kind: duration, inSink: func(s *sink) any { return &s.RotateDuration },
		note: "Age at which the audit log file is rotated."},
	{key: "audit.sink[*].rotate_bytes", kind: integer, inSink: func(s *sink) any { return &s.RotateBytes },
		note: "Size in bytes at which the audit log file is rotated."},
	{key: "audit.sink[*].rotate_max_files", kind: integer, inSink: func(s *sink) any { return &s.RotateMaxFiles },
		note: "Number of rotated audit log files to keep; 0 keeps all."},
}
