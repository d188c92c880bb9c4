server = true
bootstrap = false
partition = "default"
node_id = "@ID@"
auto_encrypt {
  allow_tls = true
  ip_san = []
  dns_san = []
}
connect {
  enabled = true
  ca_provider = "consul"
  ca_config { leaf_cert_ttl = "48h" }
  enable_mesh_gateway_wan_federation = true
}
raft_snapshot_threshold = 100
raft_snapshot_interval = "5s"
raft_trailing_logs = 200
session_ttl_min = "5s"
performance {
  rpc_hold_timeout = "8s"
  grpc_keepalive_interval = "20s"
  grpc_keepalive_timeout = "10s"
  raft_multiplier = 1
  leave_drain_time = "long"
}
autopilot {
  cleanup_dead_servers = true
  last_contact_threshold = "300ms"
  max_trailing_logs = 300
  min_quorum = 2
  server_stabilization_time = "5s"
  redundancy_zone_tag = "rack"
  disable_upgrade_migration = true
  upgrade_version_tag = "version"
}
tls {
  internal_rpc {
    ca_file = "@CA@"
    ca_path = "@CAS@"
    cert_file = "@CERT@"
    key_file = "@KEY@"
    tls_min_version = "TLSv1_2"
    tls_cipher_suites = "TLS_ECDHE_ECDSA_WITH_AES_256_GCM_SHA384"
    verify_outgoing = true
  }
}
config_entries {
  bootstrap = [
    {
      kind = "proxy-defaults"
      name = "global"
      config { protocol = "http" envoy_local_cluster_json = "{\"name\": \"local_app\", \"of_another_version\": 1}" }
    }
  ]
}
default_intention_policy = "deny"
