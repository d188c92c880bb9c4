# The task definition as `lictor task-definition -kind controller` writes it; a test holds the two together.
locals {
  logs_in = var.token_secret == null
  secrets = concat(module.mesh.init.secrets, local.logs_in ? [] : [{ name = "CONSUL_HTTP_TOKEN", valueFrom = var.token_secret }])

  # Predictable, so that the servers' stack can list the role without an output of this one.
  role_name = var.role_name != null || !local.logs_in ? var.role_name : "lictor-controller-${split(":", var.cluster)[3]}-${split("/", var.cluster)[1]}"

  config = { for key, value in {
    bootstrapDir  = "/consul"
    consulServers = module.mesh.servers
    consulLogin   = local.logs_in ? { enabled = true, serverIdHeaderValue = module.mesh.settings.server_id } : null
    controller = { for key, value in {
      iamRolePath       = local.logs_in ? null : coalesce(var.role_path, module.mesh.settings.role_path)
      partitionsEnabled = var.partition != null
      partition         = var.partition
    } : key => value if value != null }
  } : key => value if value != null }

  trust = { LICTOR_CLUSTER = local.logs_in ? null : module.mesh.settings.cluster, LICTOR_ROLES = length(var.roles) > 0 ? jsonencode(var.roles) : null }

  containers = [merge(module.mesh.logs, {
    name        = "consul-ecs-controller"
    image       = module.mesh.settings.consul_ecs_image
    essential   = true
    command     = ["controller"]
    environment = [for name, value in merge({ CONSUL_ECS_CONFIG_JSON = jsonencode(local.config) }, local.trust) : { name = name, value = value } if value != null]
    secrets     = local.secrets
  })]
}
