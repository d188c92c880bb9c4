variable "mesh" {
  description = "Settings that all services share. Usually the mesh output of the control-plane module, into which you can merge sidecar_log_group."
  type = object({
    server_addr            = string # URL of the servers' API
    consul_ecs_image       = string
    consul_ecs_envoy_image = optional(string)           # by default consul_ecs_image, with -envoy after its repository
    cluster                = optional(string)           # name of the Lictor cluster, for role_tags
    https_ca_secret        = optional(string)           # ARN of the secret or parameter with the CA certificate; a public CA without one
    ca_secret              = optional(string)           # the same for the servers' gRPC port, if it differs
    grpc_port              = optional(number)           # 8503, or 8502 where server_addr has no TLS
    server_id              = optional(string)           # ServerIDHeaderValue of the auth method
    name_ports             = optional(list(number), []) # default of the variable name_ports
    sidecar_log_group      = optional(string)           # default of the variable sidecar_log_group
    ecs_clusters           = optional(list(string), []) # ARNs of those that have a controller; for the variable cluster
    vpc                    = optional(string)           # of the servers; for the variable vpc
    region                 = optional(string)           # for sidecar_log_group
    log_group              = optional(string)           # of the control plane, for tasks whose execution role is in iam_roles
    account                = optional(string)           # that has log_group
    execution_roles        = optional(list(string), []) # names of those with its policy; only for a warning
  })

  validation {
    condition     = can(regex("^https?://[^/:]+(:[0-9]+)?$", var.mesh.server_addr))
    error_message = "server_addr must be a URL without a path, such as https://server.lictor.internal:8501."
  }

  validation {
    condition     = var.mesh.sidecar_log_group == null || can(regex("^[\\w./#-]{1,512}$", var.mesh.sidecar_log_group))
    error_message = "sidecar_log_group must be the name of a log group, not its ARN, or none."
  }
}

variable "service" {
  description = "Name of the service in the mesh."
  type        = string

  validation {
    condition     = can(regex("^[a-z0-9]([a-z0-9_-]{0,61}[a-z0-9])?$", var.service))
    error_message = "service must have at most 63 lower-case letters, digits, hyphens and underscores, and begin and end with a letter or digit."
  }
}

variable "services_file" {
  description = "Path of the mesh's services.yaml, which gives name_ports and rollback their defaults. The plan fails if the file lacks the service, or one that it calls. See docs/ecs/day-two.md#the-services-file."
  type        = string
  default     = null
}

variable "cluster" {
  description = "Name or ARN of the service's ECS cluster. The plan fails unless the control plane knows it. Leave it out for a cluster whose controller has a management token."
  type        = string
  default     = null
}

variable "vpc" {
  description = "ID of the service's VPC. The plan fails unless it is the servers'. Leave it out for a VPC that you have connected to theirs."
  type        = string
  default     = null
}

variable "container_definitions" {
  description = "The containers of an aws_ecs_task_definition, as JSON text or as a list. The output of the same name has the result."
  type        = any
  default     = []
  nullable    = false

  validation {
    condition     = can([for c in concat(try(jsondecode(var.container_definitions), var.container_definitions), []) : keys(c)])
    error_message = "container_definitions must be a list of containers, or valid JSON text of such a list. For the map of terraform-aws-modules/ecs, use container_map."
  }
}

variable "container_map" {
  description = "The container_definitions of terraform-aws-modules/ecs, version 5, 6 or 7. The output of the same name has the result."
  type        = any
  default     = {}
  nullable    = false

  validation {
    condition     = can([for c in values(var.container_map) : keys(c)])
    error_message = "container_map must be a map of containers. For a list or JSON text, use container_definitions."
  }
}

variable "iam_roles" {
  description = "ARNs of the roles that get an inline policy: task may read its own tags, and execution may read the CA certificate and the sidecar's images, and write the sidecar's log. A role that is left out is not changed. List an execution role that services share in execution_roles of the module control-plane instead: IAM allows about 12 of these policies."
  type        = map(string) # a plan knows its keys before the roles exist
  default     = {}
  nullable    = false

  validation {
    condition     = can([for key, arn in var.iam_roles : regex("^(task|execution) arn:[a-z-]+:iam::[0-9]+:role/.+$", "${key} ${arn}")])
    error_message = "iam_roles accepts the keys task and execution, each with the ARN of a role, not its name."
  }
}

variable "apps" {
  description = "Names of the application's containers, which wait for the sidecar, and whose health checks the mesh follows. Defaults to all but log routers and well-known monitoring agents, which wait only with name_ports or transparent."
  type        = list(string)
  default     = []
  nullable    = false
}

variable "port" {
  description = "Port that the application listens on. Defaults to the first entry in ports, then to the application's only TCP port mapping, then to 0."
  type        = number
  default     = null
}

variable "ports" {
  description = "Named ports of a multi-port service, as name:port."
  type        = list(string)
  default     = []
  nullable    = false

  validation {
    condition     = length(var.ports) <= 32 && length([for p in var.ports : p if !try(tonumber(regex("^[A-Za-z0-9][A-Za-z0-9_-]{0,62}:0*([1-9][0-9]*)$", p)[0]) <= 65535, false)]) == 0
    error_message = "Each entry in ports must be name:port, with a name of 1 to 63 letters, digits, - and _, and a port from 1 to 65535. For the number of entries the limit is 32."
  }
}

variable "name_ports" {
  description = "Ports at which the application calls services by name. Defaults to all ports of the services that it calls in services_file, or without a file to those of mesh; any list replaces them, also an empty one. The service's own port requires listen. See docs/ecs/names.md."
  type        = list(number)
  default     = null
}

variable "listen" {
  description = "Where the application listens if it calls other services at its own port: loopback or port:N if you configure it that way, or trace to let consul-ecs move it to 127.0.0.1. With trace the task definition needs a volume named consul_data."
  type        = string
  default     = ""
  nullable    = false

  validation {
    condition     = contains(["", "loopback", "trace"], var.listen) || try(tonumber(regex("^port:0*([1-9][0-9]*)$", var.listen)[0]) <= 65535, false)
    error_message = "listen must be loopback, trace or port:N, with N from 1 to 65535."
  }
}

variable "outside" {
  description = "With listen: whether callers outside the mesh can reach the application's port, open (the default) or closed."
  type        = string
  default     = ""
  nullable    = false

  validation {
    condition     = contains(["", "open", "closed"], var.outside)
    error_message = "outside must be open or closed."
  }
}

variable "upstreams" {
  description = "Services that the application calls on localhost, in the syntax of lictor task-definition -upstream, such as db:5432."
  type        = list(string)
  default     = []
  nullable    = false

  validation {
    condition     = can([for u in var.upstreams : regex("^[^.:/, ]+((([.][^.:/, ]+){0,2}|[.]svc([.][^.:/, ]+[.]ns)?([.][^.:/, ]+[.](ap|dc))?):[0-9]+(:[^:/, ]+)?(/[^:/, ]+)?|([.]svc[.][^.:/, ]+[.]ns|[.][^.:/, ]+)?[.][^.:/, ]+[.]peer:[0-9]+)$", u)]) && length([for u in var.upstreams : u if can(regex("^[^.]+[.].+[.]peer:[0-9]+[:/]", u))]) == 0
    error_message = "Each upstream must be name[.namespace[.partition]]:port[/named-port] or name[.namespace].PEER.peer:port."
  }
}

variable "proxy" {
  description = "builtin, which suits HTTP, gRPC and TCP, or envoy for settings that need it, such as routes and sticky sessions."
  type        = string
  default     = "builtin"
  nullable    = false

  validation {
    condition     = contains(["builtin", "envoy"], var.proxy)
    error_message = "proxy must be builtin or envoy."
  }
}

variable "transparent" {
  description = "Whether all of the task's traffic is redirected to the proxy. It requires the launch type EC2."
  type        = bool
  default     = false
  nullable    = false
}

variable "partition" {
  description = "Admin partition of the service. If only namespace is set, the partition is default."
  type        = string
  default     = null

  validation {
    condition     = var.partition == null || can(regex("^[a-z0-9]([a-z0-9-]{0,61}[a-z0-9])?$", var.partition))
    error_message = "partition must contain only lower-case letters, digits and hyphens, and must not begin or end with a hyphen."
  }
}

variable "namespace" {
  description = "Namespace of the service. If only partition is set, the namespace is default."
  type        = string
  default     = null

  validation {
    condition     = var.namespace == null || can(regex("^[a-z0-9]([a-z0-9-]{0,61}[a-z0-9])?$", var.namespace))
    error_message = "namespace must contain only lower-case letters, digits and hyphens, and must not begin or end with a hyphen."
  }
}

variable "drain" {
  description = "Whether a service with a port gets the container consul-ecs-drain, which delays the application's SIGTERM until callers have removed the task."
  type        = bool
  default     = true
  nullable    = false
}

variable "rollback" {
  description = "Whether a new revision gets a tenth of the calls at first, and is withdrawn if it fails more often than the old one. ECS then rolls back. It skips a task without a port. Defaults to true if the service's protocol in services_file is http, http2 or grpc, unless drain is false. See docs/mesh/canary.md."
  type        = bool
  default     = null
}

variable "load_balancer_port" {
  description = "Port at which the sidecar relays and measures the calls of a load balancer, such as 20080, or with listen the service's own; 0 for none. Pass the output load_balancer to the ECS service, and admit the load balancer at this port. See docs/ecs/load-balancer.md."
  type        = number
  default     = 0
  nullable    = false
}

variable "load_balancer_port_name" {
  description = "Name of the port mapping of load_balancer_port, for VPC Lattice and others that select a port by its name."
  type        = string
  default     = ""
  nullable    = false

  validation {
    condition     = can(regex("^([a-z0-9_][a-z0-9_-]{0,63})?$", var.load_balancer_port_name))
    error_message = "load_balancer_port_name must have at most 64 lower-case letters, digits, hyphens and underscores, and not begin with a hyphen."
  }
}

variable "sidecar_log_group" {
  description = "Name of an existing CloudWatch log group for the mesh's containers, so that their metrics reach CloudWatch wherever the application logs. Defaults to sidecar_log_group of mesh, or else to its log_group if container_definitions is set and iam_roles has an execution role of the servers' account. Otherwise they log as the application does, or to a log router's own log group if that keeps the metrics. With none they log as the application does, without a warning."
  type        = string
  default     = null

  validation {
    condition     = var.sidecar_log_group == null || can(regex("^[\\w./#-]{1,512}$", var.sidecar_log_group))
    error_message = "sidecar_log_group must be the name of a log group, not its ARN, or none."
  }
}

variable "harden" {
  description = "Whether consul-ecs-drain, and a sidecar without name_ports or transparent, are read-only and not root. Otherwise both are writable, and the sidecar starts as root for a port below 1024."
  type        = bool
  default     = true
  nullable    = false
}

variable "agents_wait" {
  description = "With name_ports or transparent: whether FireLens and well-known monitoring agents start after the sidecar. Otherwise their first connections bypass the mesh, and the sidecar can log through FireLens."
  type        = bool
  default     = true
  nullable    = false
}

variable "start_timeout" {
  description = "Seconds after which a starting task stops if it cannot reach the servers or is denied; with 0 it keeps waiting. Defaults to 180."
  type        = number
  default     = null

  validation {
    condition     = var.start_timeout == null ? true : var.start_timeout >= 0 && var.start_timeout <= 86400 && var.start_timeout % 1 == 0
    error_message = "start_timeout must be from 0 to 86400 seconds, without a fraction."
  }
}

variable "mesh_cpu" {
  description = "CPU units that the mesh's containers get beside those of your containers. By default, if your containers have cpu, a part moves from the largest. Set it only if the application's container has cpu too, since a busy proxy would otherwise starve the application. ECS rejects a task whose containers together have more than its cpu."
  type        = number
  default     = 0
  nullable    = false

  validation {
    condition     = var.mesh_cpu >= 0 && var.mesh_cpu <= 196608 && var.mesh_cpu % 1 == 0
    error_message = "mesh_cpu must be from 0 to 196608 CPU units, without a fraction."
  }
}

variable "reserve_memory" {
  description = "Whether the added containers get a memoryReservation. ECS requires one if the task definition has no memory."
  type        = bool
  default     = false
  nullable    = false
}

variable "environment" {
  description = "Further variables of the sidecar, such as CONSUL_ECS_LOG_LEVEL. They override the module's, and an empty value removes one."
  type        = map(string)
  default     = {}
  nullable    = false
}
