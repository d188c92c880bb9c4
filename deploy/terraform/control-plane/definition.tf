# The containers of a server's task. Nothing here depends on the number of servers, so a new count replaces no task.
locals {
  partition = split(":", var.cluster)[1]
  region    = split(":", var.cluster)[3]
  account   = split(":", var.cluster)[4]
  domain    = coalesce(var.domain, "${var.name}.internal")
  address   = var.cloud_map_namespace == null ? "server.${local.domain}" : "${var.name}.${var.cloud_map_namespace.name}"
  url       = "https://${local.address}:8501"
  role_path = coalesce(var.role_path, "/${var.name}/")
  server_id = var.server_id == null ? "${var.name}.${local.region}.${local.account}.lictor" : var.server_id
  files     = "/tmp/consul"

  controlled = var.controller_clusters == null ? [{ arn = var.cluster }] : var.controller_clusters

  cluster_tag = var.trust_tags == false ? null : var.name
  trust       = { LICTOR_CLUSTER = local.cluster_tag, LICTOR_ROLES = length(var.roles) > 0 ? jsonencode(var.roles) : null }
  variables   = merge(local.trust, { LICTOR_ACCESS = jsonencode(local.access), LICTOR_MESH_CA_KEY = aws_kms_key.mesh_ca.arn, VAULT_ADDR = var.vault_address })

  # lictor ecs-control-plane adds the node's name, the secrets and the other servers.
  agent = {
    server      = true
    datacenter  = var.datacenter
    client_addr = "0.0.0.0"
    addresses   = { http = "127.0.0.1" }
    ports       = { https = 8501, grpc_tls = 8503 }
    tls = {
      defaults     = { ca_file = "${local.files}/ca.pem", cert_file = "${local.files}/cert.pem", key_file = "${local.files}/key.pem", verify_outgoing = true }
      internal_rpc = { verify_incoming = true, verify_server_hostname = true }
    }
    auto_encrypt = { allow_tls = true }
    acl          = { enabled = true, default_policy = "deny" }
    ui_config    = { enabled = true }
    audit = {
      enabled = true
      sink    = { stdout = local.audit_sink }
    }
  }

  # PlaneConfig in internal/task/ecsserver.
  config = {
    Datacenter = var.datacenter
    DNSName    = local.address
    DataDir    = "/consul/data"
    FilesDir   = local.files
    AuditDir   = "/consul/audit"
    Secrets = {
      CACert     = local.secrets.ca_cert, CAKey = local.secrets.ca_key
      ServerCert = local.secrets.server_cert, ServerKey = local.secrets.server_key
      GossipKey  = local.secrets.gossip_key, ManagementToken = local.secrets.management_token
    }
    CreateSecrets = var.secrets == null
    Bucket        = aws_s3_bucket.state.id
    BackupDays    = var.backup_days
    RestoreFrom   = var.restore_from
    Join          = [] # as in 0.7.0, so that the task definition stays the same
    Controller    = [for c in local.controlled : { ARN = c.arn, Partition = try(c.partition, null), RolePath = local.role_path, ServerID = local.server_id }]
    Agent         = local.agent
    Overlay       = var.extra_config
  }

  container = {
    image           = local.consul_image
    entryPoint      = ["lictor", "ecs-control-plane"]
    environment     = [{ name = "LICTOR_CONTROL_PLANE", value = jsonencode(local.config) }]
    linuxParameters = { initProcessEnabled = true }
    restartPolicy   = { enabled = true, restartAttemptPeriod = 60 }

    # Only a path that the image declares as a volume belongs to the image's user.
    mountPoints = [{ sourceVolume = "data", containerPath = "/consul", readOnly = false }]
  }

  log_options = { "awslogs-region" = local.region, "awslogs-stream-prefix" = var.name }

  containers = [
    merge(local.container, {
      name         = "consul"
      essential    = true
      environment  = concat(local.container.environment, [for name, value in local.variables : { name = name, value = value } if value != null])
      portMappings = [{ containerPort = 8501, hostPort = 8501, protocol = "tcp" }]
      dependsOn    = [{ containerName = "audit", condition = "START" }] # so that it stops last
      healthCheck  = { command = ["CMD", "lictor", "ecs-control-plane", "-check"], interval = 10, timeout = 5, retries = 10, startPeriod = 300 }
      ulimits      = [{ name = "nofile", softLimit = 1048576, hardLimit = 1048576 }]
      stopTimeout  = 120 # Fargate's maximum, for the handover and the last snapshot

      # An outage of CloudWatch Logs must not block the servers.
      logConfiguration = { logDriver = "awslogs", options = merge(local.log_options, { "awslogs-group" = local.log_group, mode = "non-blocking", "max-buffer-size" = "25m" }) }
    }),
    # A container has one log group. This one is not essential, so that its failure stops no server.
    merge(local.container, {
      name             = "audit"
      essential        = false
      command          = ["-audit"]
      logConfiguration = { logDriver = "awslogs", options = merge(local.log_options, { "awslogs-group" = local.audit_group, mode = "blocking" }) }
    }),
  ]
}
