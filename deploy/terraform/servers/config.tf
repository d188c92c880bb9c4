locals {
  address   = "server.${var.domain}"
  files     = "/tmp/consul"
  log_group = "/ecs/${var.name}"

  # By default a cluster stays as it was created, since a change replaces all servers at once.
  logs = coalesce(var.cloudwatch_logs, try(!contains(keys(merge({}, aws_cloudwatch_log_group.consul.tags)), "lictor:logs"), false))
  log_configuration = { for key, value in { logConfiguration = {
    logDriver = "awslogs"
    options   = { "awslogs-group" = local.log_group, "awslogs-region" = split(":", var.cluster)[3], "awslogs-stream-prefix" = var.name }
  } } : key => value if local.logs }

  # What is secret comes from the environment.
  config = {
    server           = true
    bootstrap_expect = var.servers
    datacenter       = var.datacenter
    data_dir         = "/consul/data"
    client_addr      = "0.0.0.0"
    addresses        = { http = "127.0.0.1" }
    ports            = { https = 8501, grpc_tls = 8503 }
    retry_join       = [local.address]
    tls = {
      defaults     = { ca_file = "${local.files}/ca.pem", cert_file = "${local.files}/cert.pem", key_file = "${local.files}/key.pem", verify_outgoing = true }
      internal_rpc = { verify_incoming = true, verify_server_hostname = true }
    }
    auto_encrypt = { allow_tls = true }
    acl          = { enabled = true, default_policy = "deny" }
  }

  script = <<-EOT
    umask 077
    mkdir -p ${local.files}
    cd ${local.files}
    printf '%s\n' "$CA_CERT" > ca.pem
    printf '%s\n' "$SERVER_CERT" > cert.pem
    printf '%s\n' "$SERVER_KEY" > key.pem
    printf '%s' "$CONFIG" > server.json
    printf '{"encrypt": "%s", "acl": {"tokens": {"initial_management": "%s"}}}' "$GOSSIP_KEY" "$MANAGEMENT_TOKEN" > secrets.json
    unset SERVER_KEY GOSSIP_KEY MANAGEMENT_TOKEN
    exec consul agent -config-file server.json -config-file secrets.json -node "$NODE"
  EOT

  containers = [for i in range(var.servers) : merge(local.log_configuration, {
    name        = "consul"
    image       = var.consul_image
    essential   = true
    entryPoint  = ["/bin/sh", "-ec"]
    command     = [local.script]
    environment = [{ name = "CONFIG", value = jsonencode(local.config) }, { name = "NODE", value = "server-${i + 1}" }]
    secrets = [
      { name = "CA_CERT", valueFrom = var.secrets.ca_cert },
      { name = "SERVER_CERT", valueFrom = var.secrets.server_cert },
      { name = "SERVER_KEY", valueFrom = var.secrets.server_key },
      { name = "GOSSIP_KEY", valueFrom = var.secrets.gossip_key },
      { name = "MANAGEMENT_TOKEN", valueFrom = var.secrets.management_token },
    ]
    mountPoints = [{ sourceVolume = "data", containerPath = "/consul/data", readOnly = false }]
    # Any answer will do: a server without a leader has to stay, or the others never find one.
    healthCheck = { command = ["CMD", "curl", "-s", "http://127.0.0.1:8500/v1/status/leader"], interval = 10, timeout = 5, retries = 5, startPeriod = 60 }
    ulimits     = [{ name = "nofile", softLimit = 1048576, hardLimit = 1048576 }]
    stopTimeout = 60
  })]
}
