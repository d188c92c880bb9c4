variable "mesh" {
  description = "Server address, CA and mesh image: the mesh output of the control-plane module, or an object of the type in ../mesh/variables.tf."
  type        = any
}

variable "token_secret" {
  description = "ARN of the secret with a management token. If unset, the controller logs in with its role, which the servers must list in controllers. See docs/ecs/controller.md."
  type        = string
  default     = null

  validation {
    condition     = var.token_secret == null || can(regex("\\S", var.token_secret))
    error_message = "token_secret must not be empty: set it to the ARN of a secret, or to null for a controller that logs in."
  }
}

variable "role_name" {
  description = "Name of the controller's task role. Defaults to lictor-controller-REGION-CLUSTER, and with token_secret to a generated name."
  type        = string
  default     = null

  validation {
    condition     = var.role_name == null || can(regex("^[\\w+=,.@-]+$", var.role_name))
    error_message = "role_name must be the name of an IAM role, without a path."
  }
}

variable "partition" {
  description = "Admin partition whose tasks the controller manages. If unset, partitions are not used."
  type        = string
  default     = null

  validation {
    condition     = var.partition == null || can(regex("^[a-z]([a-z0-9-]{0,61}[a-z0-9])?$", var.partition))
    error_message = "partition must contain only lower-case letters, digits and hyphens, begin with a letter, and not end with a hyphen."
  }
}

variable "role_path" {
  description = "With token_secret: IAM path of the task roles that may log in. Defaults to that of mesh."
  type        = string
  default     = null

  validation {
    condition     = var.role_path == null || can(regex("^/([!-~]+/)?$", var.role_path))
    error_message = "The IAM role path must begin and end with a slash."
  }
}

variable "cluster" {
  description = "ARN of the ECS cluster that the controller manages."
  type        = string

  validation {
    condition     = can(regex("^arn:[a-z-]+:ecs:[^:]+:[0-9]+:cluster/[^/]+$", var.cluster))
    error_message = "cluster must be the ARN of an ECS cluster, not its name."
  }
}

variable "subnets" {
  description = "Subnets of the task."
  type        = list(string)
}

variable "security_groups" {
  description = "Security groups of the task."
  type        = list(string)
}

variable "assign_public_ip" {
  description = "Whether to assign a public IP address. Without one, the task needs a NAT gateway or VPC endpoints to pull images."
  type        = bool
  default     = false
}

variable "roles" {
  description = "With token_secret: task roles that may log in without tags, at any path: their ARNs, each with its services as [GATEWAY-KIND:]service[.namespace]. See docs/access/logins.md#task-roles."
  type        = map(list(string))
  default     = {}
  nullable    = false

  validation {
    condition     = can([for arn in keys(var.roles) : regex("^arn:aws[a-z-]*:iam::[0-9]{12}:role/[^*]+$", arn)])
    error_message = "Each key of roles must be the ARN of an IAM role, without wildcards."
  }

  validation {
    condition = can([for services in var.roles : [for s in services :
      regex("^((api|mesh|ingress|terminating)-gateway:)?[a-z0-9]([a-z0-9_-]*[a-z0-9])?([.][a-z0-9]([a-z0-9-]*[a-z0-9])?)?$", s)
    ][0]])
    error_message = "Each role in roles needs at least one [GATEWAY-KIND:]service[.namespace], in lower case."
  }

  validation {
    condition     = length(jsonencode(var.roles)) <= 52000
    error_message = "roles does not fit into a task definition: list further roles in the file of lictor setup."
  }
}

variable "allow_rollback" {
  description = "Whether the controller may stop a deployment of any ECS service in its cluster, so that ECS rolls back a revision that the mesh has withdrawn. See docs/mesh/canary.md."
  type        = bool
  default     = true
  nullable    = false
}

variable "permissions_boundary" {
  description = "ARN of the IAM policy that is the permissions boundary of this module's roles, or \"\" for none. Defaults to that of mesh."
  type        = string
  default     = null
}
