# The log of the mesh's containers, as logs.go in internal/cli/lictor/taskdefinition. It has their metrics for CloudWatch.
locals {
  sidecar_log_group = var.sidecar_log_group != null ? var.sidecar_log_group : var.mesh.sidecar_log_group

  has_log_group = local.sidecar_log_group != null && local.sidecar_log_group != "none"
  group_logs = { for key, group in { own = local.sidecar_log_group, servers = var.mesh.log_group } : key => {
    logDriver = "awslogs"
    options   = { "awslogs-group" = group, "awslogs-region" = var.mesh.region, "awslogs-stream-prefix" = "lictor/${var.service}" }
  } }

  # The multiline options describe the lines of another container, and would merge the mesh's log and metric lines.
  copied_logs = merge(local.source_logs, { for key, options in local.source_logs : key => {
    for name, value in options : name => value if !contains(["awslogs-multiline-pattern", "awslogs-datetime-format"], name)
  } if key == "options" && options != null })

  logs = [local.copied_logs, local.group_logs.own][local.has_log_group ? 1 : 0]

  # A task does not start unless it can write its log. So the servers' group is the default only if this module grants that, and only in
  # their account, where it exists. container_map cannot have this default: it must not depend on the roles (outputs.tf).
  logs_to_servers = contains([for key, arn in var.iam_roles : split(":", arn)[4] == var.mesh.account
  if key == "execution" && local.sidecar_log_group == null && length(local.given_map) == 0], true)
  list_logs = [local.logs, local.group_logs.servers][local.logs_to_servers ? 1 : 0]

  log_driver = try(coalesce(local.logs.logDriver), "awslogs")

  # FireLens wraps a line in other JSON, unless log_key selects it.
  forwards_metrics = try(contains(["cloudwatch", "cloudwatch_logs"], local.app_logs.options.Name) && local.app_logs.options.log_key == "log", false)

  # The execution role may already write to the router's own group.
  router_has_group     = try(local.router_logs.logDriver == "awslogs" && local.router_logs.options["awslogs-group"] != "", false)
  router_keeps_metrics = local.sidecar_log_group == null && var.agents_wait && local.router_has_group && !local.forwards_metrics
}

check "metrics" {
  assert {
    condition     = local.sidecar_log_group != null || local.logs_to_servers || local.log_driver == "awslogs" || local.log_driver == "awsfirelens" && local.forwards_metrics
    error_message = nonsensitive(sensitive("${var.service}: the sidecar logs with ${local.log_driver}, so its metrics do not reach CloudWatch. Set sidecar_log_group to a log group, such as mesh.log_group, or to \"none\" if you do not use them."))
  }
}
