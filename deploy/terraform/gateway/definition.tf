# The containers of a gateway: mesh-init, the dataplane and health-sync.
locals {
  service    = coalesce(var.service, lower(var.family))
  partitions = var.partition != null || var.namespace != null

  # Ports that load balancers send requests to.
  listeners = var.load_balancer == null ? [] : [for l in var.load_balancer.listeners : { port = l.port, gateway_port = coalesce(l.gateway_port, l.port) }]
  ports     = distinct(concat([var.port], local.listeners[*].gateway_port, var.target_groups[*].port))

  # A Network Load Balancer adds no X-Forwarded-For, so a trusted hop would be the client itself.
  only_own_balancer = contains(["api-gateway", "ingress-gateway"], var.kind) && var.load_balancer != null && length(var.target_groups) == 0
  trusted_hops      = var.trusted_hops == null && local.only_own_balancer ? 0 : var.trusted_hops

  # What is null is left out.
  config = { for key, value in {
    bootstrapDir  = "/consul"
    consulServers = module.mesh.servers
    consulLogin   = module.mesh.login
    gateway = { for key, value in {
      kind       = var.kind
      name       = local.service
      lanAddress = { port = var.port }
      wanAddress = local.wan
      proxy      = local.trusted_hops == null ? null : { config = { envoy_gateway_trusted_hops = local.trusted_hops } }
      tags       = length(var.service_tags) > 0 ? var.service_tags : null
      meta       = length(var.service_meta) > 0 ? var.service_meta : null
      namespace  = local.partitions ? coalesce(var.namespace, "default") : null
      partition  = local.partitions ? coalesce(var.partition, "default") : null
    } : key => value if value != null }
    transparentProxy = { enabled = false }
  } : key => value if value != null }

  # mesh-init and the proxy each limit their start.
  start_timeout = [for seconds in [var.start_timeout] : { name = "CONSUL_ECS_START_TIMEOUT", value = tostring(seconds) } if seconds != null]

  environment       = [{ name = "CONSUL_ECS_CONFIG_JSON", value = jsonencode(local.config) }]
  proxy_environment = { for key in ["environment"] : key => local.start_timeout if var.start_timeout != null }

  # On ECS only root may listen below 1024.
  low_ports = { for key, value in {
    systemControls = [{ namespace = "net.ipv4.ip_unprivileged_port_start", value = "0" }]
  } : key => value if min(local.ports...) < 1024 }

  # Load balancers check the readiness port: a listener is closed while no config entry or route needs it.
  ready_port = 22000
  ready_flag = [for word in ["-envoy-ready-bind-address", "0.0.0.0"] : word if var.load_balancer != null || length(var.target_groups) > 0]

  containers = [
    merge(module.mesh.logs, module.mesh.init, { environment = concat(local.environment, local.start_timeout) }),
    merge(module.mesh.logs, module.mesh.proxy, local.low_ports, local.proxy_environment, {
      image        = var.envoy_image
      command      = concat(["-config-file", "/consul/consul-dataplane.json", "-envoy-executable-path", "envoy"], local.ready_flag)
      portMappings = [for port in local.ports : { containerPort = port, hostPort = port, protocol = "tcp" }]
      stopTimeout  = 40
    }),
    # It logs out once the proxy has stopped.
    merge(module.mesh.logs, module.mesh.health_sync, { environment = local.environment, stopTimeout = 70 }),
  ]

  # What the execution role reads.
  secrets = distinct(flatten([for c in local.containers : [for s in try(c.secrets, []) : s.valueFrom]]))

  tags = merge(
    { "consul.hashicorp.com/mesh" = "true" },
    local.service != var.family ? { "consul.hashicorp.com/service-name" = local.service } : {},
    local.partitions ? { "consul.hashicorp.com/partition" = coalesce(var.partition, "default"), "consul.hashicorp.com/namespace" = coalesce(var.namespace, "default") } : {},
  )
}
