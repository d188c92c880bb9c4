# What came with 1353c8e, and values that it accepts for what had no effect before.
primary_datacenter = "dc1"
acl { msp_disable_bootstrap = false }
limits { grpc_max_streams = 30000 }
ui_config { content_path = "/mesh/ui/" }
dns_config {
  max_stale = "1h"
  node_ttl = "5s"
  service_ttl { "*" = "5s" web = "5s" }
  recursor_strategy = "random"
  recursor_timeout = "5s"
  a_record_limit = 5
  udp_answer_limit = 4
  soa { refresh = 3601 retry = 601 expire = 86401 min_ttl = 1 }
}
unix_sockets { user = "0" group = "0" mode = "0660" }
http_config {
  read_timeout = "long"
  read_header_timeout = "long"
  write_timeout = "long"
  idle_timeout = "long"
}
telemetry { retry_failed_connection = true disable_per_tenancy_usage_metrics = true }
connect { enable_serverless_plugin = true }
performance { enable_xds_load_balancing = true }
enable_xds_load_balancing = true
disable_kv_key_validation = false
tls_prefer_server_cipher_suites = true
snapshot_agent { a = 1 }
reporting { snapshot_retention_time = "long" }
cloud { hostname = "a" auth_url = "b" scada_address = "c" }
