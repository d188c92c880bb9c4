variable "mesh" {
  description = "Server address, CA and mesh image: the mesh output of the control-plane module, or an object of the type in ../mesh/variables.tf."
  type        = any
}

variable "kind" {
  description = "Kind of gateway: api-gateway, ingress-gateway, terminating-gateway or mesh-gateway."
  type        = string

  validation {
    condition     = contains(["api-gateway", "ingress-gateway", "terminating-gateway", "mesh-gateway"], var.kind)
    error_message = "kind must be api-gateway, ingress-gateway, terminating-gateway or mesh-gateway."
  }
}

variable "family" {
  description = "Family of the task definition, and name of the ECS service."
  type        = string

  validation {
    condition     = can(regex("^[A-Za-z0-9_-]{1,255}$", var.family))
    error_message = "family must contain only letters, digits, hyphens and underscores."
  }
}

variable "service" {
  description = "Name of the gateway in the mesh and of its config entry. Defaults to the family in lower case."
  type        = string
  default     = null
}

variable "service_tags" {
  description = "Tags of the gateway in the mesh."
  type        = list(string)
  default     = []
}

variable "service_meta" {
  description = "Metadata of the gateway in the mesh."
  type        = map(string)
  default     = {}
}

variable "partition" {
  description = "Admin partition of the gateway. If only namespace is set, the partition is default."
  type        = string
  default     = null

  validation {
    condition     = var.partition == null || can(regex("^[a-z0-9]([a-z0-9-]{0,61}[a-z0-9])?$", var.partition))
    error_message = "partition must contain only lower-case letters, digits and hyphens, and must not begin or end with a hyphen."
  }
}

variable "namespace" {
  description = "Namespace of the gateway, also set as a tag on the task role. If only partition is set, the namespace is default."
  type        = string
  default     = null

  validation {
    condition     = var.namespace == null || can(regex("^[a-z0-9]([a-z0-9-]{0,61}[a-z0-9])?$", var.namespace))
    error_message = "namespace must contain only lower-case letters, digits and hyphens, and must not begin or end with a hyphen."
  }
}

variable "port" {
  description = "Port at which proxies reach a terminating or mesh gateway."
  type        = number
  default     = 8443
}

variable "wan_address" {
  description = "Address and port at which other networks reach the gateway. Defaults to the load balancer's, if the module creates one."
  type = object({
    address = string
    port    = optional(number, 8443)
  })
  default = null
}

variable "load_balancer" {
  description = "Creates a Network Load Balancer in these subnets, and opens its ports for the clients. Each listener has the load balancer's port, and gateway_port if the gateway listens on a different one. Changing gateway_port takes two applies: see the README."
  type = object({
    vpc     = string
    subnets = list(string)
    clients = list(string) # CIDR blocks
    listeners = list(object({
      port         = number
      gateway_port = optional(number)
    }))
    internal = optional(bool, false)
  })
  default = null

  validation {
    condition     = var.load_balancer == null || contains(range(1, 6), try(length(distinct(var.load_balancer.listeners[*].port)), 0))
    error_message = "load_balancer must have 1 to 5 listeners, because an ECS service has at most five target groups."
  }
}

variable "target_groups" {
  description = "Existing target groups of type ip, each with the gateway port that it forwards to. Set their health check to /ready on port 22000."
  type = list(object({
    target_group = string # ARN
    port         = number
  }))
  default = []
}

variable "trusted_hops" {
  description = "How many HTTP proxies, such as CloudFront, are in front of an API or ingress gateway. With load_balancer and without target_groups the default is 0. Otherwise envoy_gateway_trusted_hops of the proxy-defaults applies, or 1."
  type        = number
  default     = null

  validation {
    condition     = can(regex("^[0-9]+$", coalesce(var.trusted_hops, 0)))
    error_message = "trusted_hops must be a whole number, 0 or more."
  }
}

variable "envoy_image" {
  description = "Container image with Envoy."
  type        = string
  default     = "docker.io/envoyproxy/envoy:v1.40.2"
}

variable "cpu" {
  description = "CPU units of the task."
  type        = number
  default     = 256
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

variable "role_path" {
  description = "IAM path of the task role. It must be a path that the servers trust. Defaults to that of mesh."
  type        = string
  default     = null

  validation {
    condition     = var.role_path == null || can(regex("^/([!-~]+/)?$", var.role_path))
    error_message = "The IAM role path must begin and end with a slash."
  }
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
  description = "Security groups of the tasks. They must open the gateway's ports to its callers; the module opens them to the load balancer that it creates."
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
  default     = 2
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
