# What came with 033c1a6, and working values for settings that had no effect before.
advertise_addr_ipv4 = "@IP@"
advertise_addr_ipv6 = "::1"
server_rejoin_age_max = "168h"
discovery_max_stale = "5s"
performance { leave_drain_time = "1s" }
http_config {
  read_timeout = "20s"
  read_header_timeout = "20s"
  write_timeout = "40s"
  idle_timeout = "200s"
}
cache { entry_fetch_max_burst = 3 entry_fetch_rate = 100.0 }
locality { region = "eu-central-1" zone = "eu-central-1a" }
telemetry {
  statsd_address = "@IP@:8125"
  statsite_address = "@IP@:8126"
  dogstatsd_addr = "@IP@:8127"
  dogstatsd_tags = ["env:test"]
  certificate {
    enabled = true
    critical_threshold_days = 5
    warning_threshold_days = 20
    exclude_auto_renewable = true
    info_threshold_days = -1
    cache_duration = "long"
  }
}
