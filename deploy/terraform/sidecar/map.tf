# The same containers for terraform-aws-modules/ecs. Its version 5 reads keys with underscores, later ones read those of the ECS API,
# and each ignores the others, so the map has both. No key depends on an image, which a plan may not know.
locals {
  may_listen = var.port != null ? var.port != 0 : length(var.ports) + length([for m in local.tcp_mappings : m if contains(local.candidates, m.container)]) > 0

  # That module creates a log group for each container. The added ones get a setting that all of the team's containers have, or
  # that of a log router whose log they share. local.logs_to_router would depend on the images.
  firelens_users = [for c in local.given : c.name if contains(local.candidates, c.name) && try(c.logconfiguration.logDriver, "") == "awsfirelens"]
  log_sources    = local.orders_agents && local.router_has_log && length(local.firelens_users) > 0 ? local.routers : local.candidates
  log_group_values = { for key in [
    "enable_cloudwatch_logging", "create_cloudwatch_log_group", "cloudwatch_log_group_use_name_prefix", "cloudwatch_log_group_class",
    "cloudwatch_log_group_retention_in_days", "cloudwatch_log_group_kms_key_id",
    ] : key => [for i, c in [for c in local.given_map : c] : c[key] if contains(keys(c), key) && contains(local.log_sources, local.names[i])]
  }
  log_group = merge(
    { for key, all in local.log_group_values : key => all[0] if length(all) == max(1, length(local.log_sources)) },
    { for key in ["enable_cloudwatch_logging", "create_cloudwatch_log_group"] : key => false if local.has_log_group },
  )

  # Another driver must not get that module's options for awslogs.
  map_logs = merge({ for key in ["options"] : key => {} if try(coalesce(local.logs.logDriver), "awslogs") != "awslogs" }, local.logs)

  # In place of that module's defaults, and of the container_definition_defaults of version 5, which are meant for the application.
  overrides = {
    startTimeout  = 120, start_timeout = 120 # Fargate's maximum; after 30 s a throttled login would stop the task
    restartPolicy = { enabled = false }

    memory = null, environment_files = [], volumes_from = [], working_directory = null
  }

  # To Docker an empty entry point is not the image's. Version 5 drops an empty list and refuses null; later ones drop only null.
  nothing = contains(flatten([for c in local.given_map : keys(c)]), "portMappings") ? null : []
  lists   = [for fields in local.extended[local.router_waits] : { for key, list in fields : key => [local.nothing, list][min(1, length(list))] }]

  # Only the value depends on the images: the largest container already has the key.
  with_moved_cpu = { for i, key in keys(local.given_map) : key => merge(
    local.given_map[key],
    { for field in ["cpu"] : field => local.most_cpu - local.moved_cpu if local.names[i] == local.largest },
  ) }

  container_map = merge(
    var.container_map,
    local.with_moved_cpu,
    { for i, key in keys(local.given_map) : key => merge(
      local.with_moved_cpu[key],
      { dependsOn = local.lists[i].dependsOn, dependencies = local.extended[local.router_waits][i].dependsOn },
      { for field, source in { entrypoint = "entryPoint", mountPoints = "mountPoints", mount_points = "mountPoints" } : field => local.lists[i][source] if local.trace },
    ) if contains(local.candidates, local.names[i]) || local.orders_agents },
    { for c in concat([local.sidecar], [for c in [local.drain] : c if var.drain && local.may_listen]) : c.name => merge(c, local.overrides, local.log_group, {
      logConfiguration   = local.map_logs
      log_configuration  = local.map_logs
      dependencies       = c.dependsOn
      health_check       = merge({}, c.healthCheck)
      mount_points       = c.mountPoints
      port_mappings      = merge({ portMappings = [] }, c).portMappings
      linux_parameters   = merge({}, c.linuxParameters)
      memory_reservation = c.memoryReservation

      # That module's default would make the hosts file read-only.
      readonlyRootFilesystem   = c.readonlyRootFilesystem == true
      readonly_root_filesystem = c.readonlyRootFilesystem == true
    }, { for key, controls in c : "system_controls" => controls if key == "systemControls" }) },
  )
}
