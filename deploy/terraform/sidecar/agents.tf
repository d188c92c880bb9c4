# Agents for logs and metrics. With names or redirection they start after the sidecar, since a connection that they opened earlier would
# bypass the mesh for as long as it lasts.
locals {
  intercepts    = length(local.name_ports) > 0 || var.transparent
  orders_agents = local.intercepts && var.agents_wait

  # A sidecar cannot log to a router that waits for it, and gets the router's own log. terraform-aws-modules/ecs adds one by default.
  router         = concat(local.routers, [""])[0]
  router_logs    = concat([for c in local.given : c.logconfiguration if c.name == local.router], [{}])[0]
  router_default = length([for c in local.given : c if c.name == local.router && c.enablecloudwatchlogging && length(local.given_map) > 0]) > 0
  router_driver  = try(coalesce(local.router_logs.logDriver), local.router_default ? "awslogs" : "")
  router_has_log = !contains(["", "awsfirelens"], local.router_driver)
  router_waits   = local.orders_agents && local.router != "" && (local.router_has_log || !local.logs_to_router)
  source_logs    = [local.app_logs, local.router_logs][(local.router_waits || local.router_keeps_metrics) && local.logs_to_router ? 1 : 0]

  list_router_waits = local.router_waits || local.orders_agents && local.router != "" && local.logs_to_servers

  # What follows has a value for a router that waits, and for one that does not, since container_map must not depend on logs_to_servers.
  waiting_agents = { for waits in [false, true] : waits => [for c in local.given : c.name if local.orders_agents && (
    contains(local.routers, c.name) || can(regex(local.agent_image, c.image))
  ) && (waits || !contains(local.early, c.name))] }

  # ECS starts a router before the containers that log to it only if the router has no dependencies.
  after_router = { for waits in [false, true] : waits => [for c in local.given : c.name if waits && try(c.logconfiguration.logDriver, "") == "awsfirelens" && !contains(
    concat(local.early, [for d in local.dependencies : d.container if d.containername == local.router]), c.name
  )] }
}

check "log_router" {
  assert {
    condition     = !local.orders_agents || local.router == "" || local.list_router_waits
    error_message = nonsensitive(sensitive("${var.service}: the log router starts before the sidecar, so its first connections bypass the mesh. Give it a logConfiguration of its own, such as awslogs, which the sidecar then uses too."))
  }
}
