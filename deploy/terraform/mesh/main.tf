# What the modules gateway and controller share: the variable mesh, and the containers of the mesh.
locals {
  server = regex("^(https?)://([^/:]+)(?::([0-9]+))?$", var.mesh.server_addr)
  tls    = local.server[0] == "https"

  # consulServers in the configuration of consul-ecs. What is null is left out.
  servers = {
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

  login = { for key, value in {
    enabled             = true
    method              = "iam-ecs-service-token"
    serverIdHeaderValue = var.mesh.server_id
  } : key => value if value != null }

  logs = { for key, value in { logConfiguration = {
    logDriver = "awslogs"
    options   = { "awslogs-group" = var.mesh.log_group, "awslogs-region" = split(":", var.cluster)[3], "awslogs-stream-prefix" = var.family }
  } } : key => value if var.mesh.log_group != null }

  https_ca = var.mesh.https_ca_secret == null ? [] : [{ name = "CONSUL_HTTPS_CACERT_PEM", valueFrom = var.mesh.https_ca_secret }]
  grpc_ca  = [for arn in compact([var.mesh.ca_secret, var.mesh.https_ca_secret]) : { name = "CONSUL_GRPC_CACERT_PEM", valueFrom = arn }]

  data        = { sourceVolume = "consul_data", containerPath = "/consul" }
  initialized = [{ containerName = "consul-ecs-mesh-init", condition = "SUCCESS" }]

  # The containers, without what depends on the kind of task.
  init = {
    name            = "consul-ecs-mesh-init"
    image           = var.mesh.consul_ecs_image
    essential       = false
    command         = ["mesh-init"]
    secrets         = concat(slice(local.grpc_ca, 0, min(1, length(local.grpc_ca))), local.https_ca)
    mountPoints     = [merge(local.data, { readOnly = false })]
    linuxParameters = { initProcessEnabled = true }
  }

  proxy = {
    name        = "consul-dataplane"
    essential   = true
    entryPoint  = ["/consul/consul-ecs", "dataplane"]
    mountPoints = [merge(local.data, { readOnly = true })]
    dependsOn   = local.initialized
    healthCheck = {
      command     = ["CMD", "/consul/consul-ecs", "net-dial", "127.0.0.1:22000"]
      interval    = 5
      timeout     = 5
      retries     = 10
      startPeriod = 60
    }
    ulimits = [{ name = "nofile", softLimit = 1048576, hardLimit = 1048576 }]
  }

  health_sync = {
    name        = "consul-ecs-health-sync"
    image       = var.mesh.consul_ecs_image
    essential   = true
    command     = ["health-sync"]
    secrets     = local.https_ca
    mountPoints = [merge(local.data, { readOnly = true })]
    dependsOn   = local.initialized

    restartPolicy = { enabled = true, ignoredExitCodes = [0], restartAttemptPeriod = 60 }
  }
}
