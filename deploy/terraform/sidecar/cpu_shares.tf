# The containers' shares of CPU time, as cpu_shares.go in internal/lib/taskdef and in internal/cli/lictor/taskdefinition.
locals {
  # A plan may not know local.port, so only mesh_cpu makes the result depend on it.
  drain_cpu = var.mesh_cpu == 0 ? 0 : var.drain && local.port != 0 ? floor(var.mesh_cpu / 4) : 0

  # ECS gives two shares to a container whose cpu is missing, 0 or 1.
  running  = [for c in local.given : merge(c, { cpu = try(tonumber(c.cpu), 0) }) if !contains(local.finite, c.name)]
  with_cpu = [for c in local.running : c if c.cpu > 2]
  most_cpu = max(0, [for c in local.with_cpu : c.cpu]...)

  not_agents  = [for c in local.running : c.name if length(c.firelensconfiguration) == 0 && !can(regex(local.agent_image, c.image))]
  with_ports  = [for c in local.running : c.name if contains(local.not_agents, c.name) && length(c.portmappings) > 0]
  serving     = length(local.with_ports) > 0 ? local.with_ports : local.not_agents
  app_has_cpu = length([for c in local.with_cpu : c.name if contains(local.serving, c.name) || length(local.serving) == 0]) > 0

  # The remedy covers all cases: the module does not know the task's cpu, and a plan shows no message that depends on an unknown image.
  cpu_list    = join(", ", [for c in local.with_cpu : c.name])
  largest     = concat([for c in local.with_cpu : c.name if c.cpu == local.most_cpu], [""])[0]
  advised_cpu = floor(min(max(sum(concat([0], [for c in local.with_cpu : c.cpu])) / 8, 128), local.most_cpu / 2))
  cpu_remedy = join("", [
    "remove cpu from ${local.cpu_list}",
    ". If the application has cpu and the task itself has none, instead ",
    "set cpu of ${local.largest} to ${local.most_cpu - local.advised_cpu} and mesh_cpu to ${local.advised_cpu}",
  ])
}

check "mesh_without_cpu" {
  assert {
    condition     = var.mesh_cpu > 2 ? true : local.most_cpu <= 16
    error_message = nonsensitive(sensitive("${var.service}: cpu is set for ${local.cpu_list} but not for the mesh's containers, which get almost no CPU time in a busy task: ${local.cpu_remedy}."))
  }
}

check "application_without_cpu" {
  assert {
    condition     = var.mesh_cpu > 2 ? local.app_has_cpu : true
    error_message = nonsensitive(sensitive("${var.service}: cpu is set for the mesh's containers but not for the application, which gets almost no CPU time while they are busy: remove mesh_cpu."))
  }
}
