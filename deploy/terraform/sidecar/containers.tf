# The containers as `lictor task-definition -kind sidecar` writes them; a test holds the two together.
locals {
  image_parts = regex("^((?:.*/)?[^/:@]*)(.*)$", var.mesh.consul_ecs_image) # repository, and tag or digest
  images = {
    builtin = var.mesh.consul_ecs_image
    envoy   = coalesce(var.mesh.consul_ecs_envoy_image, join(can(regex("-envoy$", local.image_parts[0])) ? "" : "-envoy", local.image_parts))
  }

  scope = { for key, value in { partition = var.partition, namespace = var.namespace } :
    key => coalesce(value, "default") if var.partition != null || var.namespace != null
  }

  port_list = [for port in local.own_ports : concat([for p in local.named_ports : "${p.name}:${port}" if p.port == port], [tostring(port)])[0]]
  variables = merge({
    CONSUL_HTTP_ADDR       = var.mesh.server_addr
    CONSUL_ECS_GRPC_PORT   = tostring(var.mesh.grpc_port)
    CONSUL_ECS_SERVER_ID   = var.mesh.server_id
    CONSUL_ECS_SERVICE     = var.service
    CONSUL_ECS_NAMESPACE   = try(local.scope.namespace, "")
    CONSUL_ECS_PARTITION   = try(local.scope.partition, "")
    CONSUL_ECS_PORT        = join(",", local.port_list)
    LICTOR_OPTIONAL_PORTS  = join(",", local.optional_ports)
    CONSUL_ECS_NAME_PORTS  = join(",", local.name_ports)
    CONSUL_ECS_LISTEN      = var.listen
    CONSUL_ECS_OUTSIDE     = var.outside == "closed" ? "closed" : ""
    CONSUL_ECS_UPSTREAMS   = join(",", var.upstreams)
    CONSUL_ECS_HEALTH_SYNC = join(",", local.synced)
    CONSUL_ECS_ROLLBACK    = local.rollback ? "true" : ""
    CONSUL_ECS_PROXY       = var.proxy == "envoy" || local.images.builtin == local.images.envoy ? var.proxy : ""
    CONSUL_ECS_TRANSPARENT = var.transparent ? "true" : ""
    CONSUL_ECS_BINARY_DIR  = local.trace ? local.volume.containerPath : ""

    CONSUL_ECS_LOAD_BALANCER_PORT = var.load_balancer_port != 0 ? tostring(var.load_balancer_port) : ""
    CONSUL_ECS_START_TIMEOUT      = tostring(var.start_timeout)

    LICTOR_MOVED_CPU = local.moved_cpu > 0 ? "${local.largest}:${local.moved_cpu}" : "" # for lictor leave
  }, var.environment, { CONSUL_ECS_CONFIG_JSON = length(local.config) > 0 ? jsonencode(local.config) : "" })

  # The sidecar knows the service's ports, but not the name ports at which other containers listen.
  config = merge(
    { for key in ["application"] : key => { ports = local.shared_ports } if length([for port in local.shared_ports : port if !contains(local.own_ports, port)]) > 0 },
    [for name, text in var.environment : jsondecode(text) if name == "CONSUL_ECS_CONFIG_JSON" && text != ""]...
  )

  grpc_ca = var.mesh.ca_secret == var.mesh.https_ca_secret ? null : var.mesh.ca_secret
  secrets = [for s in [
    { name = "CONSUL_GRPC_CACERT_PEM", valueFrom = local.grpc_ca },
    { name = local.grpc_ca == null ? "CONSUL_CACERT_PEM" : "CONSUL_HTTPS_CACERT_PEM", valueFrom = var.mesh.https_ca_secret },
  ] : s if s.valueFrom != null]

  volume = { sourceVolume = "consul_data", containerPath = "/consul" }

  # Only root may write the task's hosts file, and the sidecar then changes its user. Ports below 1024 need root or a kernel parameter.
  port_start  = "net.ipv4.ip_unprivileged_port_start"
  reserved    = length([for s in local.controls : s if try(s.namespace == local.port_start && tostring(s.value) != "0", false)]) > 0
  bound_ports = concat(local.upstream_ports, local.moved_ports, local.second_ports, [for port in local.own_ports : port if var.listen != ""])
  low_ports   = min(1024, local.bound_ports...) < 1024
  root        = local.intercepts || local.low_ports && (local.reserved || !var.harden)
  image_user  = var.harden ? "65532" : null # AWS Config takes a container without a user for root
  read_only   = var.harden ? true : null

  # ECS returns an empty drop, and the provider would replace a definition without it in each plan.
  net_admin = { capabilities = { add = ["NET_ADMIN"], drop = [] } }

  # Without harden the containers lack the key, so that the defaults of terraform-aws-modules/ecs apply.
  allow_low_ports  = [for s in [{ namespace = local.port_start, value = "0" }] : s if local.low_ports && !local.root]
  sidecar_controls = { for key in ["systemControls"] : key => local.allow_low_ports if var.harden }
  drain_controls   = { for key in ["systemControls"] : key => [] if var.harden }

  # Without the check ECS would count a task as healthy once its sidecar is, and stop the old tasks of a deployment too early.
  unchecked  = [for name in local.apps : name if !contains(concat(local.checked, local.finite), name)]
  check_port = local.port != 0 && length(local.unchecked) > 0 && length([for name in local.mapped_by[local.port] : name if contains(local.synced, name) && contains(local.apps, name)]) == 0
  port_check = { command = ["CMD", "consul-ecs", "health", "-application"], interval = 10, retries = 10, startPeriod = 300 }

  # A field that is null or an empty list is left out.
  sidecar = merge({ for key in ["portMappings"] : key => local.second_mappings if var.load_balancer_port != 0 }, local.sidecar_controls, {
    name              = "consul-ecs-sidecar"
    image             = local.images[var.proxy]
    essential         = true
    command           = ["sidecar"]
    user              = local.root ? "0" : local.image_user
    environment       = [for name, value in local.variables : { name = name, value = value } if value != null && value != ""]
    secrets           = local.secrets
    dependsOn         = []
    healthCheck       = { command = ["CMD", "consul-ecs", "health"], interval = 5, retries = 10, startPeriod = 60 }
    mountPoints       = [for m in [local.volume] : merge(m, { readOnly = false }) if local.trace]
    linuxParameters   = var.transparent ? local.net_admin : null
    cpu               = local.mesh_cpu > 0 ? local.mesh_cpu - local.drain_cpu : null
    memoryReservation = var.reserve_memory ? { builtin = 48, envoy = 144 }[var.proxy] : null

    readonlyRootFilesystem = local.intercepts ? null : local.read_only
  })

  # ECS stops it before the application.
  drain = merge(local.drain_controls, {
    name              = "consul-ecs-drain"
    image             = local.images[var.proxy]
    essential         = true
    command           = ["drain"]
    user              = local.image_user
    environment       = [for v in local.sidecar.environment : v if v.name == "CONSUL_ECS_HEALTH_PORT"]
    secrets           = []
    dependsOn         = [for name in local.apps : { containerName = name, condition = "START" }]
    healthCheck       = local.rollback ? local.rollback_check : local.check_port ? local.port_check : null
    mountPoints       = []
    linuxParameters   = null
    cpu               = local.drain_cpu > 0 ? local.drain_cpu : null
    memoryReservation = var.reserve_memory ? 16 : null

    readonlyRootFilesystem = local.read_only
  })

  # What each of the team's containers gains: its entry point at the front, the other lists at the end. The key is whether the log
  # router waits.
  additions = { for waits in [false, true] : waits => [for name in local.names : {
    dependsOn = concat(
      [for logger in local.after_router[waits] : { containerName = local.router, condition = "START" } if logger == name],
      [for waiter in distinct(concat(local.apps, local.waiting_agents[waits])) : { containerName = local.sidecar.name, condition = "HEALTHY" } if waiter == name],
    )
    mountPoints = [for app, ports in local.traced_ports : merge(local.volume, { readOnly = true }) if app == name]
    entryPoint  = flatten([for app, ports in local.traced_ports : ["/consul/consul-ecs", "app-entrypoint", "-loopback-ports=${join(",", ports)}"] if app == name])
  }] }
  extended = { for waits, added in local.additions : waits => [for i, c in local.given : {
    dependsOn   = concat(c.dependson, c.dependencies, added[i].dependsOn)
    mountPoints = concat(c.mountpoints, added[i].mountPoints)
    entryPoint  = concat(added[i].entryPoint, c.entrypoint)
  }] }
  changes = [for i, fields in local.extended[local.list_router_waits] : merge(
    { for key, value in fields : key => value if length(local.additions[local.list_router_waits][i][key]) > 0 },
    { for key in ["cpu"] : key => local.most_cpu - local.moved_cpu if local.names[i] == local.largest && local.moved_cpu > 0 },
  )]

  container_list = concat(
    [for i, c in local.given_list : merge(
      { for key, value in c : key => value if !contains([for changed in keys(local.changes[i]) : lower(changed)], lower(key)) },
      local.changes[i],
    )],
    [for c in concat([local.sidecar], [for c in [local.drain] : c if var.drain && local.port != 0]) : merge(
      # tflint-ignore: terraform_empty_list_equality # Some values are numbers or booleans, which have no length.
      { for key, value in c : key => value if value != null && value != [] },
      { for key, value in { logConfiguration = local.list_logs } : key => value if length(value) > 0 },
    )],
  )
}
