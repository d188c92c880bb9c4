# What the module refuses. The outputs with the containers report it.
#
# One sensitive value in the JSON text would hide every message. They have only names of containers and ports, and so drop the mark.
locals {
  task_ports = concat(local.mesh_ports, local.own_ports, local.upstream_ports, local.moved_ports)

  errors = compact(concat(
    [
      (length(local.given_list) > 0) == (length(local.given_map) > 0) ? "Set either container_definitions or container_map, with at least one container." : "",
      contains(local.names, "") ? "Each container needs a name." : "",
      length(local.names) + (var.drain && local.port != 0 ? 2 : 1) > 10 ? "ECS allows ten containers, and the mesh adds two, or one with drain = false." : "",
      length(local.names) > 0 && length(local.apps) == 0 ? "apps: cannot tell which container is the application: list it in apps." : "",
      var.port == null && length(var.ports) == 0 && length(local.app_mappings) > 0 && length(local.app_ports) != 1 ? "port: required: the application maps several ports (${join(", ", [for m in local.app_mappings : m.first == m.last ? m.first : "${m.first}-${m.last}"])}). Set port to the service's, or list them in ports." : "",
      length(distinct(local.named_ports[*].name)) < length(var.ports) || length(distinct(local.named_ports[*].port)) < length(var.ports) ? "ports: a name or a number is given twice." : "",
      length(var.ports) > 0 && !contains(local.named_ports[*].port, local.port) ? "port: ${local.port} is not among ports: add it there as name:port." : "",
      var.outside == "closed" && var.listen == "" ? "outside: \"closed\" requires an application that listens on 127.0.0.1: bind it there and set listen = \"loopback\"." : "",
      var.listen != "" && local.port == 0 ? "listen: the service has no port: remove listen, or set port." : "",
      var.transparent && (var.listen != "" || length(local.name_ports) > 0) ? "name_ports and listen cannot be combined with transparent." : "",
      var.proxy == "envoy" && var.mesh.consul_ecs_envoy_image == null && can(regex("@", var.mesh.consul_ecs_image)) ? "proxy: consul_ecs_image has a digest, so envoy requires consul_ecs_envoy_image in mesh." : "",
      local.has_log_group && var.mesh.region == null ? "sidecar_log_group: it requires region in mesh: apply the module control-plane of this release first." : "",
      contains(keys(var.environment), "CONSUL_ECS_ROLLBACK") ? "environment: CONSUL_ECS_ROLLBACK needs a health check too: use the variable rollback." : "",
      contains(keys(var.environment), "CONSUL_ECS_LOAD_BALANCER_PORT") ? "environment: CONSUL_ECS_LOAD_BALANCER_PORT needs a port mapping too: use the variable load_balancer_port." : "",
    ],
    local.rollback_errors,
    local.load_balancer_errors,
    local.port_name_errors,
    [for name in local.names : "Container \"${name}\" is already part of the mesh: pass only your own containers." if can(regex("^consul-(ecs-.*|dataplane|client)$", name))],
    [for c in local.given : "Container \"${c.name}\" is the Envoy of App Mesh: remove it, the dependencies on it, and the task definition's proxy_configuration."
    if can(regex("(^|/)aws-appmesh-envoy(:|@|$)", c.image))],
    [for c in local.given : "Container \"${c.name}\": the network mode awsvpc has no links: remove them, and call the other containers at localhost." if length(c.links) > 0],
    flatten([for i, c in local.given_list : [for key in keys(c) :
      "Container \"${local.names[i]}\": ECS has no field ${key}: write it in camel case, or use container_map for terraform-aws-modules/ecs." if can(regex("_", key))
    ]]),
    flatten([for i, c in local.given_list : [for key, values in local.spellings[i] :
      "Container \"${local.names[i]}\": ${key} is given twice, in different spellings: remove one." if length([for value in values : value if value != null]) > 1
    ]]),
    [for name in var.apps : "apps: there is no container \"${name}\"." if !contains(local.names, name)],
    [for d in local.dependencies : "apps: the log router needs container \"${d.containername}\", so it must start before the proxy: list only the others in apps."
    if contains(local.early, d.container) && contains(local.apps, d.containername) && local.logs_to_router],
    [for name in local.routers : "apps: the log router \"${name}\" must start before the proxy: remove it from apps."
    if contains(local.apps, name) && local.logs_to_router],
    flatten([for setting, ports in { port = local.own_ports, name_ports = local.name_ports, upstreams = local.upstream_ports } :
      [for port in ports : "${setting}: ${port} is not a port from 1 to 65535." if port < 1 || port > 65535 || port % 1 != 0]
    ]),
    [for port in distinct(local.task_ports) : "Port ${port} is used twice among port, ports, listen, upstreams and the mesh's ports ${join(", ", local.mesh_ports)}."
    if length([for other in local.task_ports : other if other == port]) > 1],
    [for port in concat(local.mesh_ports, local.upstream_ports) : "Container \"${local.mapped_by[port][0]}\": port ${port} belongs to the mesh or to upstreams." if length(local.mapped_by[port]) > 0],
    [for port in local.name_ports : "name_ports: port ${port} belongs to the mesh, to upstreams or to listen." if contains(concat(local.mesh_ports, local.upstream_ports, local.moved_ports), port)],
    [for port in local.shared_ports : "name_ports: a container listens on port ${port}, which the proxy needs: move it to another port, or to 127.0.0.1 with listen = \"loopback\" or \"trace\"."
    if length(local.moved_ports) > 0 || var.listen == "" && !contains(local.own_ports, port)],
    [for c in local.traced : "listen: container \"${c.name}\" listens on a port in name_ports, and is not part of the application: add it to apps." if !contains(local.apps, c.name)],
    [for c in local.traced : "listen: trace: container \"${c.name}\" has no entryPoint, and no command that begins with a program: set entryPoint to the program that it runs."
    if length(c.entrypoint) == 0 && can(regex("^$|^-|[ =]|[.](yaml|yml|json|toml|conf|jar)$", concat(c.command, [""])[0]))],
    [for c in local.traced : "listen: trace: container \"${c.name}\" has a volume at /consul, which the mesh needs: mount it elsewhere." if can(regex("\"/+consul/*\"", jsonencode(c.mountpoints)))],
  ))

  # The team has not written the name ports that come from the file.
  ports_from_file = local.has_file && var.name_ports == null
  name_ports_origin = [for ports in [join(", ", local.name_ports)] : "name_ports is [${ports}], the ports of the services that it calls in ${var.services_file}."
  if local.ports_from_file && can(regex("name_ports", join(" ", local.errors)))]

  without_entry_point = [for c in local.traced : c.name if length(c.entrypoint) == 0]

  # As UpstreamWarning in internal/task/ecsconfig.
  doubtful_upstreams = [for u in var.upstreams : u if can(regex(":[0-9]+:[0-9]+(/|$)|^localhost[.:]|^[^.]+[.]peer:|(?i::[0-9]+:(tcp|udp|tls|https?|http2|h2c|grpc)(/|$)|/(tcp|udp)$)", u)) || (
    can(regex("^[^:]*[.](consul|local|internal|com|net|org|dc|ns|ap):", u)) && !can(regex("[.]svc[.]|^[^.]+[.](service|connect|virtual)[.]consul:", u))
  )]

  # The name ports that the application holds; environment can replace both settings. This is no part of errors, so that a plan
  # reports it even if the containers are known only at apply.
  sidecar_name_ports = [for port in regexall("[0-9]+", local.variables.CONSUL_ECS_NAME_PORTS) : tonumber(port)]
  held_ports         = local.variables.CONSUL_ECS_LISTEN == "" ? [for port in local.sidecar_name_ports : port if contains(local.own_ports, port)] : []
  own_port_error     = <<-TEXT
    ${var.service}: name_ports: the service itself listens on port ${join(", ", local.held_ports)}, so its calls by name at that port would bypass the mesh. Choose one:
    - If it calls names at that port, bind it to 127.0.0.1 and set listen = "loopback", or move it to port N and set listen = "port:N".
    %{~if local.ports_from_file~}
    - Or give the services that it calls another port in ${var.services_file}, and call them there.
    %{~else~}
    - If not, give it a list of its own, which overrides that of mesh: name_ports = [${join(", ", [for port in local.sidecar_name_ports : port if !contains(local.held_ports, port)])}].
    %{~endif~}
    - A cluster that finds its peers by name needs a list without that port, and calls others at localhost, with upstreams = ["SERVICE:9191"].
  TEXT
}

check "entry_point" {
  assert {
    condition     = length(local.without_entry_point) == 0
    error_message = nonsensitive(sensitive("${var.service}: listen = \"trace\" replaces the ENTRYPOINT of the image of ${join(", ", local.without_entry_point)}. If it has one, copy it to entryPoint. If not, move command there."))
  }
}

check "upstreams" {
  assert {
    condition     = length(local.doubtful_upstreams) == 0
    error_message = nonsensitive(sensitive("${var.service}: an upstream is name[.namespace[.partition]]:LOCAL_PORT[:datacenter], and has no host name, second port or protocol. Check ${join(", ", local.doubtful_upstreams)}."))
  }
}
