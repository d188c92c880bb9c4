variable "mesh" {
  description = "Server address, CA and mesh image: the mesh output of the control-plane module, or an object of the type in ../mesh/variables.tf."
  type        = any
}

variable "family" {
  description = "Family of the task definition, and name of the ECS service."
  type        = string

  validation {
    condition     = can(regex("^[A-Za-z0-9_-]{1,255}$", var.family))
    error_message = "family must contain only letters, digits, hyphens and underscores."
  }
}

variable "containers" {
  description = "The application's containers, in the format of ECS containerDefinitions."
  type        = any

  validation {
    condition     = contains(range(1, 8), try(length([for c in var.containers : "${c.name} ${c.image}"]), 0))
    error_message = "Provide 1 to 7 containers, each with a name and an image: the mesh adds three, and ECS allows ten."
  }
}

variable "service" {
  description = "Name of the service in the mesh. Defaults to the family in lower case."
  type        = string
  default     = null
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
  description = "Ports of the name table at which the application calls services by name. See docs/ecs/names.md."
  type        = list(number)
  default     = []
  nullable    = false

  validation {
    condition     = length([for port in var.name_ports : port if !try(port >= 1 && port <= 65535 && port % 1 == 0, false)]) == 0
    error_message = "Each entry in name_ports must be a port from 1 to 65535."
  }
}

variable "listen" {
  description = "Where the application listens if its own port is in name_ports: loopback or port:N if you configure it that way, or trace to let consul-ecs move it to 127.0.0.1."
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
  description = "Services that the application calls on localhost, as name[.namespace[.partition]]:port[:datacenter], or name[.namespace].PEER.peer:port for the service of a peer."
  type        = list(string)
  default     = []

  validation {
    condition     = length([for u in var.upstreams : u if can(regex("^[^.]+[.].+[.]peer:[0-9]+:", u)) || !can(regex("^[^.:]+(([.][^.:]+){0,2}:[0-9]+(:[^:]+)?|([.][^.:]+){2}[.]peer:[0-9]+|[.]svc([.][^.:]+[.]ns)?([.][^.:]+[.](ap|peer|dc))?:[0-9]+)$", u))]) == 0
    error_message = "Each upstream must be name[.namespace[.partition]]:port[:datacenter] or name[.namespace].PEER.peer:port."
  }
}

variable "service_tags" {
  description = "Tags of the service in the mesh."
  type        = list(string)
  default     = []
}

variable "service_meta" {
  description = "Metadata of the service in the mesh."
  type        = map(string)
  default     = {}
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
  description = "Namespace of the service, also set as a tag on the task role. If only partition is set, the namespace is default."
  type        = string
  default     = null

  validation {
    condition     = var.namespace == null || can(regex("^[a-z0-9]([a-z0-9-]{0,61}[a-z0-9])?$", var.namespace))
    error_message = "namespace must contain only lower-case letters, digits and hyphens, and must not begin or end with a hyphen."
  }
}

variable "envoy_image" {
  description = "Container image with Envoy. If unset, the task runs the built-in proxy, which suits HTTP, gRPC and TCP."
  type        = string
  default     = null
}

# tflint-ignore: terraform_unused_declarations # It exists for the message of its validation.
variable "rollback" {
  description = "Must be false: only the tasks of the module sidecar support it."
  type        = bool
  default     = false
  nullable    = false

  validation {
    condition     = !var.rollback
    error_message = "rollback requires the module sidecar, whose tasks keep the old ones running during a deployment: see docs/older/dataplane-tasks.md."
  }
}

# tflint-ignore: terraform_unused_declarations # It exists for the message of its validation.
variable "load_balancer_port" {
  description = "Must be 0: only the tasks of the module sidecar support it."
  type        = number
  default     = 0
  nullable    = false

  validation {
    condition     = var.load_balancer_port == 0
    error_message = "load_balancer_port requires the module sidecar, whose tasks relay the calls of a load balancer: see docs/older/dataplane-tasks.md."
  }
}

variable "cpu" {
  description = "CPU units of the task."
  type        = number
  default     = 256
}

variable "mesh_cpu" {
  description = "CPU units that the mesh's containers divide among themselves. Set it only if the application's container has cpu too, since a busy proxy would otherwise starve the application."
  type        = number
  default     = 0
  nullable    = false

  validation {
    condition     = var.mesh_cpu >= 0 && var.mesh_cpu <= 196608 && var.mesh_cpu % 1 == 0
    error_message = "mesh_cpu must be from 0 to 196608 CPU units, without a fraction."
  }
}

variable "memory" {
  description = "Memory of the task, in MiB."
  type        = number
  default     = 512
}

variable "architecture" {
  description = "CPU architecture: X86_64 or ARM64. The images must support it."
  type        = string
  default     = "X86_64"

  validation {
    condition     = contains(["X86_64", "ARM64"], var.architecture)
    error_message = "The CPU architecture must be X86_64 or ARM64."
  }
}

variable "task_role" {
  description = "ARN of the task role if create_task_role is false. It needs the path, the tags and the policy that docs/ecs/roles.md describes."
  type        = string
  default     = null
}

variable "create_task_role" {
  description = "Whether the module creates the task role."
  type        = bool
  default     = true
}

variable "role_path" {
  description = "IAM path of the task role. It must be a path that the servers trust. Defaults to that of mesh."
  type        = string
  default     = null

  validation {
    condition     = var.role_path == null || can(regex("^/([!-~]+/)?$", var.role_path))
    error_message = "The IAM role path must begin and end with a slash."
  }
}

variable "role_policy" {
  description = "IAM policy document, in JSON, with the application's AWS permissions."
  type        = string
  default     = null
}

variable "volumes" {
  description = "Volumes for mountPoints of the containers: a directory on the EC2 host, an EFS file system, or an empty volume that is deleted with the task."
  type = list(object({
    name      = string
    host_path = optional(string)
    efs = optional(object({
      file_system  = string           # ID
      access_point = optional(string) # ID
      directory    = optional(string)
    }))
  }))
  default = []

  validation {
    condition     = length([for v in var.volumes : v if v.name == "consul_data" || v.host_path != null && v.efs != null]) == 0
    error_message = "A volume must not have both host_path and efs, and the name consul_data is reserved for the mesh."
  }
}

variable "load_balancer" {
  description = "Target group of type ip for the tasks, with the container and port that it forwards to; these default to the first container and the service's port. Its requests bypass the mesh, which does not see its health check either: if the application listens before it is ready, give its container a healthCheck."
  type = object({
    target_group = string # ARN
    container    = optional(string)
    port         = optional(number)
  })
  default = null
}

variable "launch_type" {
  description = "ECS launch type: FARGATE or EC2."
  type        = string
  default     = "FARGATE"

  validation {
    condition     = contains(["FARGATE", "EC2"], var.launch_type)
    error_message = "launch_type must be FARGATE or EC2."
  }
}

variable "cluster" {
  description = "ARN of the ECS cluster."
  type        = string
}

variable "check_cluster" {
  description = "Whether the plan fails unless the control plane knows the ECS cluster. Set it unless that cluster's controller has a management token."
  type        = bool
  default     = false
  nullable    = false
}

variable "vpc" {
  description = "ID of the VPC of subnets. The plan fails unless it is the servers'. Leave it out if you have connected the two VPCs."
  type        = string
  default     = null
}

variable "subnets" {
  description = "Subnets of the tasks."
  type        = list(string)
}

variable "security_groups" {
  description = "Security groups of the tasks. Port 20000 has to be open to other tasks."
  type        = list(string)
}

variable "assign_public_ip" {
  description = "Whether to assign public IP addresses to Fargate tasks. Without them, tasks need a NAT gateway or VPC endpoints to pull images."
  type        = bool
  default     = false
}

variable "desired_count" {
  description = "Number of tasks to run."
  type        = number
  default     = 1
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

variable "permissions_boundary" {
  description = "ARN of the IAM policy that is the permissions boundary of this module's roles, or \"\" for none. Defaults to that of mesh."
  type        = string
  default     = null
}
