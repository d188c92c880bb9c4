# The task definition as `lictor task-definition -kind dataplane` writes it; a test holds the two together.
locals {
  # What is null is not there, as if it had been left out.
  given = [for c in var.containers : merge(module.mesh.logs, { for key, value in c : key => value if value != null })]

  service    = coalesce(var.service, lower(var.family))
  partitions = var.partition != null || var.namespace != null
  ports      = distinct(flatten([for c in local.given : [for m in try(c.portMappings, []) : m.containerPort if can(m.containerPort) && try(m.protocol, "") != "udp"]]))
  app_ports  = distinct(flatten([for c in local.given : [for m in try(c.portMappings, []) : m.containerPort if can(m.containerPort) && try(m.protocol, "") != "udp"] if contains(local.apps, c.name)]))
  port       = var.port != null ? var.port : try(local.named_ports[0].port, length(local.app_ports) == 1 ? local.app_ports[0] : 0)
  listening  = concat([19000, 20000, 20300, 22000], distinct(concat(local.ports, local.named_ports[*].port, [for port in [var.port] : port if port != null])), local.upstreams[*].localBindPort)
  apps       = length([for name in local.others : name if !contains(concat([""], local.finite), name)]) > 0 ? local.others : concat([for c in local.candidates : c.name if can(regex(local.agent_image, c.image))], local.others)
  most       = var.launch_type == "FARGATE" ? 120 : 2147483647 # seconds that ECS waits for a container
  stop       = max(30, [for c in local.given : try(c.stopTimeout, 30)]...)
  synced     = [for c in local.given : c.name if can(c.healthCheck) && try(c.essential, true)]
  app_logs   = { for c in local.given : "logConfiguration" => c.logConfiguration... if c.name == local.apps[0] && contains(keys(c), "logConfiguration") }

  # The multiline options describe the application's lines, and would merge the mesh's log and metric lines.
  logs = { for field, all in local.app_logs : field => merge(all[0], { for key, options in all[0] : key => {
    for name, value in options : name => value if !contains(["awslogs-multiline-pattern", "awslogs-datetime-format"], name)
  } if lower(key) == "options" && options != null }) }

  # Log routers, what they wait for, and agents for monitoring are not the application.
  agent_image = "(^|/)(datadog/agent|datadoghq/agent|datadoghq[.]com/agent|datadog-agent|cws-instrumentation|aws-xray-daemon|aws-otel-collector|opentelemetry-collector(-contrib)?|splunk-otel-collector|cloudwatch-agent|aws-for-fluent-bit|fluent-bit|fluentd|nri-ecs|newrelic/infrastructure(-bundle)?|jaeger-agent|grafana/(agent|alloy)|ecs-exporter|amazon-ssm-agent|falcon-sensor)(:|@|$)"
  early       = flatten([for c in local.given : concat([c.name], [for d in try(c.dependsOn, []) : d.containerName]) if can(c.firelensConfiguration)])
  candidates  = [for c in local.given : c if !contains(concat([""], local.early), c.name)]
  finite      = flatten([for c in local.given : [for d in try(c.dependsOn, []) : d.containerName if contains(["SUCCESS", "COMPLETE"], d.condition)]])
  others      = [for c in local.candidates : c.name if !can(regex(local.agent_image, c.image))]

  # What is null is left out.
  config = { for key, value in {
    bootstrapDir         = "/consul"
    consulServers        = module.mesh.servers
    consulLogin          = module.mesh.login
    healthSyncContainers = length(local.synced) > 0 ? local.synced : null
    service = { for key, value in {
      name      = local.service
      port      = local.port
      ports     = length(local.named_ports) > 0 ? local.named_ports : null
      tags      = length(var.service_tags) > 0 ? var.service_tags : null
      meta      = length(var.service_meta) > 0 ? var.service_meta : null
      namespace = local.partitions ? coalesce(var.namespace, "default") : null
      partition = local.partitions ? coalesce(var.partition, "default") : null
    } : key => value if value != null }
    proxy            = { for key, value in { upstreams = local.upstreams } : key => value if length(value) > 0 }
    transparentProxy = { enabled = false }
    names            = length(local.name_ports) > 0 ? { ports = local.name_ports } : null
    application      = var.listen != "" ? local.application : null
  } : key => value if value != null }

  upstream_parts = [for u in var.upstreams : try(
    regex("^(?P<name>[^.:]+)[.](?:service|connect|virtual)[.]consul:(?P<port>[0-9]+)(?::(?P<dc>[^:]+))?$", u),
    regex("^(?P<name>[^.:]+)(?:[.]svc|[.](?P<ns>[^.:]+))?[.](?P<peer>[^.:]+)[.]peer:(?P<port>[0-9]+)$", u),
    regex("^(?P<name>[^.:]+)(?:[.](?P<ns>[^.:]+)(?:[.](?P<ap>[^.:]+))?)?:(?P<port>[0-9]+)(?::(?P<dc>[^:]+))?$", u),
    regex("^(?P<name>[^.:]+)[.]svc(?:[.](?P<ns>[^.:]+)[.]ns)?(?:[.](?P<ap>[^.:]+)[.]ap|[.](?P<peer>[^.:]+)[.]peer|[.](?P<dc>[^.:]+)[.]dc)?:(?P<port>[0-9]+)$", u),
  )]
  upstreams = [for u in local.upstream_parts : { for key, value in {
    destinationName      = u.name
    destinationNamespace = try(u.ns, null)
    destinationPartition = try(u.ap, null)
    destinationPeer      = try(u.peer, null)
    datacenter           = try(u.dc, null)
    localBindPort        = tonumber(u.port)
  } : key => value if value != null }]

  # The proxy is not root, and on ECS only root may listen below 1024.
  lowest_port = min(concat([1024], local.upstreams[*].localBindPort, local.name_ports, [for port in [local.port, local.local_port] : port if var.listen != ""])...)
  low_ports = { for key, value in {
    systemControls = [{ namespace = "net.ipv4.ip_unprivileged_port_start", value = "0" }]
  } : key => value if local.lowest_port < 1024 }

  # mesh-init and the proxy each limit their start.
  start_timeout = [for seconds in [var.start_timeout] : { name = "CONSUL_ECS_START_TIMEOUT", value = tostring(seconds) } if seconds != null]

  environment = [{ name = "CONSUL_ECS_CONFIG_JSON", value = jsonencode(local.config) }]
  ready = concat(module.mesh.proxy.dependsOn, length(local.await) == 0 ? [{ containerName = "consul-dataplane", condition = "HEALTHY" }] : [
    { containerName = "consul-dataplane", condition = "START" }, { containerName = "consul-ecs-ready", condition = "COMPLETE" },
  ])

  # Without it ECS would take a task for healthy once its proxy is, and stop the old tasks of a deployment too early.
  finishing = flatten([for c in local.given : [for d in try(c.dependsOn, []) : d.containerName if can(regex("^(SUCCESS|COMPLETE)$", d.condition))]])
  unchecked = [for c in local.given : c.name if contains(local.apps, c.name) && !can(c.healthCheck) && !contains(concat([""], local.finishing), c.name)]
  port_checked = flatten([for c in local.given : [
    for m in try(c.portMappings, []) : c.name if try(tonumber(m.containerPort) == local.port, false) && try(m.protocol, "") != "udp"
  ] if contains(local.apps, c.name) && can(c.healthCheck) && try(c.essential, true)])
  port_check = { for key, value in { healthCheck = {
    command     = ["CMD", "/consul/consul-ecs", "net-dial", "127.0.0.1:${local.local_port}"]
    interval    = 10
    timeout     = 10
    retries     = 10
    startPeriod = 300
  } } : key => value if local.port != 0 && length(local.unchecked) > 0 && length(local.port_checked) == 0 }

  # As divideMeshCPU in internal/cli/lictor/taskdefinition.
  health_sync_cpu = { for units in [floor(var.mesh_cpu / 4)] : "cpu" => units if units > 0 }
  proxy_cpu       = { for units in [var.mesh_cpu - floor(var.mesh_cpu / 4)] : "cpu" => units if units > 0 }
  own_cpu         = sum([for c in local.given : try(tonumber(c.cpu), 0)])

  helpers = [
    merge(module.mesh.init, local.init_user, { environment = concat(local.environment, local.start_timeout) }),
    merge(module.mesh.proxy, local.low_ports, local.proxy_user, local.proxy_cpu, {
      image       = coalesce(var.envoy_image, module.mesh.settings.consul_ecs_image)
      command     = concat(["-config-file", "/consul/consul-dataplane.json"], var.envoy_image == null ? [] : ["-envoy-executable-path", "envoy"])
      environment = concat([{ name = "CONSUL_ECS_APP_CONTAINERS", value = join(",", local.apps) }], local.start_timeout)
      stopTimeout = min(local.stop + 10, local.most)
    }),
    # It logs out once the proxy has stopped.
    merge(module.mesh.health_sync, local.port_check, local.health_sync_cpu, { environment = local.environment, stopTimeout = min(local.stop + 40, local.most) }),
  ]

  # ECS stops it before the application, so that callers have removed the instance by then. A task has at most 10 containers.
  drain = [for c in [{
    name      = "consul-ecs-drain"
    image     = module.mesh.settings.consul_ecs_image
    essential = false
    command   = ["drain"]
    dependsOn = [for name in local.apps : { containerName = name, condition = "START" }]
  }] : c if local.port != 0 && length(local.given) + length(local.helpers) < 10]

  # It ends when the proxy is ready, about 5 s before the proxy's first health check. Images of 0.1 lack the command.
  await = [for c in [{
    name      = "consul-ecs-ready"
    image     = module.mesh.settings.consul_ecs_image
    essential = false
    command   = ["await-proxy", "127.0.0.1:22000"]
    dependsOn = [{ containerName = "consul-dataplane", condition = "START" }]
  }] : c if !can(regex(":v?0[.]1[.][0-9]+[^/]*$", c.image)) && length(local.given) + length(local.helpers) + length(local.drain) < 10]

  containers = concat(
    [for c in local.given : merge(c, try(local.traced[c.name], {}), { for key, value in { dependsOn = concat(try(c.dependsOn, []), local.ready) } : key => value if contains(local.apps, c.name) })],
    [for c in concat(local.helpers, local.drain, local.await) : merge(
      { for key, value in c : key => value if key != "secrets" || try(length(value), 1) > 0 },
      local.logs,
    )],
  )

  # What the execution role reads.
  secrets = distinct(flatten([for c in local.containers : concat(
    try([for s in c.secrets : s.valueFrom], []),
    try([for s in c.logConfiguration.secretOptions : s.valueFrom], []),
    try(compact([c.repositoryCredentials.credentialsParameter]), []),
  )]))
  environment_files = distinct(flatten([for c in local.given : try([for file in c.environmentFiles : file.value], [])]))

  tags = merge(
    { "consul.hashicorp.com/mesh" = "true" },
    local.service != var.family ? { "consul.hashicorp.com/service-name" = local.service } : {},
    local.partitions ? { "consul.hashicorp.com/partition" = coalesce(var.partition, "default"), "consul.hashicorp.com/namespace" = coalesce(var.namespace, "default") } : {},
  )
}
