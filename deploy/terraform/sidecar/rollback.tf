# The health check that keeps the old tasks during the probation, as rollbackHealthCheck in internal/cli/lictor/taskdefinition.
locals {
  # These containers would never start: consul-ecs-drain waits for calls, which wait for them.
  after_drain = [for d in local.dependencies : d.container if(
    d.containername == "consul-ecs-drain" && d.condition == "HEALTHY" && contains(local.synced, d.container)
  )]

  # The default yields to the settings that rollback contradicts.
  wants_rollback = var.rollback != null ? var.rollback : local.serves_http && var.drain ? length(local.after_drain) == 0 : false
  rollback       = local.wants_rollback && local.port != 0 # a task without a port gets no calls to judge it by

  check_settings = [for c in local.given : merge(
    { startperiod = 0, retries = 3, interval = 30, timeout = 5 },
    { for key, value in c.healthcheck : lower(replace(key, "_", "")) => value if value != null },
  ) if local.wants_rollback && length(c.healthcheck) > 0]
  slowest_start = max(0, [for h in local.check_settings : h.startperiod + h.retries * (h.interval + h.timeout)]...)

  # After the start period, nine intervals have to cover the rest of that start, and the 100 s of the probation.
  rollback_check = {
    command     = ["CMD", "consul-ecs", "health", "-rollback"]
    interval    = min(300, max(25, ceil((local.slowest_start + 100 - 300) / 9)))
    retries     = 10
    startPeriod = 300
  }

  rollback_errors = local.rollback ? concat(
    [var.drain ? "" : "rollback: the health check of consul-ecs-drain keeps the old tasks running: remove drain = false, or set rollback = false."],
    [for name in local.after_drain : "rollback: consul-ecs-drain becomes healthy only after the task has had calls, and those wait for container \"${name}\": remove its dependency."],
  ) : []
}
