# The service's ports, and the containers that listen = "trace" moves to 127.0.0.1.
locals {
  named_ports  = [for p in var.ports : { name = lower(split(":", p)[0]), port = tonumber(split(":", p)[1]) }]
  app_mappings = length(local.required_mappings) > 0 ? local.required_mappings : local.all_app_mappings
  app_ports    = distinct([for m in local.app_mappings : m.first if m.first == m.last])
  port         = var.port != null ? var.port : length(var.ports) > 0 ? local.named_ports[0].port : concat(local.app_ports, [0])[0]
  own_ports    = distinct([for port in concat([local.port], local.named_ports[*].port) : port if port != 0])

  # The application runs without its containers that are not essential. Their ports, and those of agents, do not decide the health.
  essential_apps    = [for c in local.given : c.name if c.essential && contains(local.apps, c.name)]
  optional          = [for c in local.given : c.name if !c.essential && length(local.essential_apps) > 0]
  all_app_mappings  = [for m in local.tcp_mappings : m if contains(local.apps, m.container)]
  required_mappings = [for m in local.all_app_mappings : m if !contains(local.optional, m.container)]
  other_agents = [for c in local.given : c.name if(
    !contains(local.apps, c.name) && (contains(local.routers, c.name) || can(regex(local.agent_image, c.image)))
  )]
  optional_ports = [for port in local.own_ports : port if(
    port == local.port
    ? contains(local.optional, concat(local.mapped_by[port], [""])[0]) && var.load_balancer_port == 0
    : contains(concat(local.optional, local.other_agents), concat(local.mapped_by[port], [""])[0])
  )]

  default_name_ports = [for port in(local.has_file ? local.called_ports : var.mesh.name_ports) : port if !var.transparent]
  name_ports = [ # sort compares strings
    for text in sort(distinct([for port in coalesce(var.name_ports, local.default_name_ports) : tostring(100000 + port)])) : tonumber(text) - 100000
  ]

  upstream_ports = [for u in var.upstreams : tonumber(regex(":([0-9]+)", u)[0])]
  moved_ports    = [for port in [trimprefix(var.listen, "port:")] : tonumber(port) if port != var.listen]
  mesh_ports     = [19000, 20000, 20300, try(tonumber(var.environment.CONSUL_ECS_HEALTH_PORT), 22000)]

  # The containers that map a port.
  mapped_by = { for port in distinct(concat([local.port], local.own_ports, local.name_ports, local.upstream_ports, local.mesh_ports, local.second_ports)) :
    tostring(port) => [for m in local.tcp_mappings : m.container if m.first <= port && port <= m.last]
  }

  # The name ports at which the task listens too, beside the service's default port.
  shared_ports = [for port in local.name_ports : port if port != local.port && (length(local.mapped_by[port]) > 0 || contains(local.own_ports, port))]

  # A port without a mapping is the first application's.
  trace          = var.listen == "trace"
  loopback_ports = distinct(concat(local.shared_ports, [local.port], [for port in local.own_ports : port if var.outside == "closed"]))
  first_app      = concat([for name in local.apps : name if !contains(local.finite, name)], [""])[0]
  traced_ports   = { for port in local.loopback_ports : concat(local.mapped_by[port], [local.first_app])[0] => tostring(port)... if local.trace }
  traced         = [for c in local.given : c if contains(keys(local.traced_ports), c.name)]
}
