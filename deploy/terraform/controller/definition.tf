# The task definition as `lictor task-definition -kind controller` writes it; a test holds the two together.
locals {
  secrets = concat(module.mesh.init.secrets, [{ name = "CONSUL_HTTP_TOKEN", valueFrom = var.token_secret }])

  config = {
    bootstrapDir  = "/consul"
    consulServers = module.mesh.servers
    controller = { for key, value in {
      iamRolePath       = coalesce(var.role_path, module.mesh.settings.role_path)
      partitionsEnabled = var.partition != null
      partition         = var.partition
    } : key => value if value != null }
  }

  trust = { LICTOR_CLUSTER = module.mesh.settings.cluster, LICTOR_ROLES = length(var.roles) > 0 ? jsonencode(var.roles) : null }

  containers = [merge(module.mesh.logs, {
    name        = "consul-ecs-controller"
    image       = module.mesh.settings.consul_ecs_image
    essential   = true
    command     = ["controller"]
    environment = [for name, value in merge({ CONSUL_ECS_CONFIG_JSON = jsonencode(local.config) }, local.trust) : { name = name, value = value } if value != null]
    secrets     = local.secrets
  })]
}
