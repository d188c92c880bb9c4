# The containers of a gateway: those of the module task without an application.
locals {
  server = regex("^(https?)://([^/:]+)(?::([0-9]+))?$", var.mesh.server_addr)
  tls    = local.server[0] == "https"

  service    = coalesce(var.service, lower(var.family))
  partitions = var.partition != null || var.namespace != null

  https_ca = var.mesh.https_ca_secret == null ? [] : [{ name = "CONSUL_HTTPS_CACERT_PEM", valueFrom = var.mesh.https_ca_secret }]
  grpc_ca  = [for arn in compact([var.mesh.ca_secret, var.mesh.https_ca_secret]) : { name = "CONSUL_GRPC_CACERT_PEM", valueFrom = arn }]

  # Ports that load balancers send requests to.
  listeners = var.load_balancer == null ? [] : [for l in var.load_balancer.listeners : { port = l.port, gateway_port = coalesce(l.gateway_port, l.port) }]
  ports     = distinct(concat([var.port], local.listeners[*].gateway_port, var.target_groups[*].port))

  # What is null is left out.
  config = { for key, value in {
    bootstrapDir = "/consul"
    consulServers = {
      hosts = local.server[1]
      http = { for key, value in {
        port  = local.server[2] != null ? tonumber(local.server[2]) : (local.tls ? 8501 : 8500)
        https = local.tls ? null : false
      } : key => value if value != null }
      grpc = { for key, value in {
        port = var.mesh.grpc_port != null ? var.mesh.grpc_port : (local.tls ? 8503 : 8502)
        tls  = local.tls ? null : false
      } : key => value if value != null }
    }
    consulLogin = { enabled = true, method = "iam-ecs-service-token" }
    gateway = { for key, value in {
      kind       = var.kind
      name       = local.service
      lanAddress = { port = var.port }
      wanAddress = local.wan
      tags       = length(var.service_tags) > 0 ? var.service_tags : null
      meta       = length(var.service_meta) > 0 ? var.service_meta : null
      namespace  = local.partitions ? coalesce(var.namespace, "default") : null
      partition  = local.partitions ? coalesce(var.partition, "default") : null
    } : key => value if value != null }
    transparentProxy = { enabled = false }
  } : key => value if value != null }

  environment = [{ name = "CONSUL_ECS_CONFIG_JSON", value = jsonencode(local.config) }]
  data        = { sourceVolume = "consul_data", containerPath = "/consul" }
  initialized = [{ containerName = "consul-ecs-mesh-init", condition = "SUCCESS" }]
  logs = { for key, value in { logConfiguration = {
    logDriver = "awslogs"
    options   = { "awslogs-group" = var.mesh.log_group, "awslogs-region" = split(":", var.cluster)[3], "awslogs-stream-prefix" = var.family }
  } } : key => value if var.mesh.log_group != null }

  # On ECS only root may listen below 1024.
  low_ports = { for key, value in {
    systemControls = [{ namespace = "net.ipv4.ip_unprivileged_port_start", value = "0" }]
  } : key => value if min(local.ports...) < 1024 }

  containers = [
    merge(local.logs, {
      name            = "consul-ecs-mesh-init"
      image           = var.mesh.consul_ecs_image
      essential       = false
      command         = ["mesh-init"]
      environment     = local.environment
      secrets         = concat(slice(local.grpc_ca, 0, min(1, length(local.grpc_ca))), local.https_ca)
      mountPoints     = [merge(local.data, { readOnly = false })]
      linuxParameters = { initProcessEnabled = true }
    }),
    merge(local.logs, local.low_ports, {
      name         = "consul-dataplane"
      image        = var.envoy_image
      essential    = true
      entryPoint   = ["/consul/consul-ecs", "dataplane"]
      command      = ["-config-file", "/consul/consul-dataplane.json", "-envoy-executable-path", "envoy"]
      portMappings = [for port in local.ports : { containerPort = port, hostPort = port, protocol = "tcp" }]
      mountPoints  = [merge(local.data, { readOnly = true })]
      dependsOn    = local.initialized
      healthCheck = {
        command     = ["CMD", "/consul/consul-ecs", "net-dial", "127.0.0.1:22000"]
        interval    = 5
        timeout     = 5
        retries     = 10
        startPeriod = 60
      }
      ulimits     = [{ name = "nofile", softLimit = 1048576, hardLimit = 1048576 }]
      stopTimeout = 40
    }),
    merge(local.logs, {
      name        = "consul-ecs-health-sync"
      image       = var.mesh.consul_ecs_image
      essential   = true
      command     = ["health-sync"]
      environment = local.environment
      secrets     = local.https_ca
      mountPoints = [merge(local.data, { readOnly = true })]
      dependsOn   = local.initialized
      stopTimeout = 70 # it logs out once the proxy has stopped

      restartPolicy = { enabled = true, ignoredExitCodes = [0], restartAttemptPeriod = 60 }
    }),
  ]

  # What the execution role reads.
  secrets = distinct(flatten([for c in local.containers : [for s in try(c.secrets, []) : s.valueFrom]]))

  tags = merge(
    { "consul.hashicorp.com/mesh" = "true" },
    local.service != var.family ? { "consul.hashicorp.com/service-name" = local.service } : {},
    local.partitions ? { "consul.hashicorp.com/partition" = coalesce(var.partition, "default"), "consul.hashicorp.com/namespace" = coalesce(var.namespace, "default") } : {},
  )
}
