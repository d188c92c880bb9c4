# One module sidecar for each entry.
#
# A plan may not know a role or an image yet. try and lookup would then make the whole argument unknown, with the keys that the plan
# needs, so merge supplies the defaults. null selects the default of the module sidecar.
module "sidecar" {
  source   = "../sidecar"
  for_each = var.services

  mesh                    = merge({ mesh = var.mesh }, each.value).mesh
  service                 = merge({ service = each.key }, each.value).service
  services_file           = merge({ services_file = var.services_file }, each.value).services_file
  cluster                 = merge({ cluster = var.cluster }, each.value).cluster
  vpc                     = merge({ vpc = var.vpc }, each.value).vpc
  container_definitions   = merge({ container_definitions = null }, each.value).container_definitions
  container_map           = merge({ container_map = null }, each.value).container_map
  iam_roles               = merge({ iam_roles = null }, each.value).iam_roles
  apps                    = merge({ apps = null }, each.value).apps
  port                    = merge({ port = null }, each.value).port
  ports                   = merge({ ports = null }, each.value).ports
  name_ports              = merge({ name_ports = null }, each.value).name_ports
  listen                  = merge({ listen = null }, each.value).listen
  outside                 = merge({ outside = null }, each.value).outside
  upstreams               = merge({ upstreams = null }, each.value).upstreams
  proxy                   = merge({ proxy = null }, each.value).proxy
  transparent             = merge({ transparent = null }, each.value).transparent
  partition               = merge({ partition = null }, each.value).partition
  namespace               = merge({ namespace = null }, each.value).namespace
  drain                   = merge({ drain = null }, each.value).drain
  rollback                = merge({ rollback = null }, each.value).rollback
  load_balancer_port      = merge({ load_balancer_port = null }, each.value).load_balancer_port
  load_balancer_port_name = merge({ load_balancer_port_name = null }, each.value).load_balancer_port_name
  sidecar_log_group       = merge({ sidecar_log_group = null }, each.value).sidecar_log_group
  harden                  = merge({ harden = null }, each.value).harden
  agents_wait             = merge({ agents_wait = null }, each.value).agents_wait
  start_timeout           = merge({ start_timeout = null }, each.value).start_timeout
  mesh_cpu                = merge({ mesh_cpu = null }, each.value).mesh_cpu
  reserve_memory          = merge({ reserve_memory = null }, each.value).reserve_memory
  environment             = merge({ environment = null }, each.value).environment
}
