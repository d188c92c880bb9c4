variable "mesh" {
  description = "Settings that all services share: the mesh output of the control-plane module."
  type        = any
}

variable "services_file" {
  description = "Path of the mesh's services.yaml, which gives each service its name_ports and rollback, or null if the mesh has no such file. See docs/ecs/day-two.md#the-services-file."
  type        = string
}

variable "cluster" {
  description = "Name or ARN of the services' ECS cluster. The plan fails unless the control plane knows it. An entry can have its own."
  type        = string
  default     = null
}

variable "vpc" {
  description = "ID of the services' VPC. The plan fails unless it is the servers'. An entry can have its own."
  type        = string
  default     = null
}

variable "services" {
  description = "An entry for each task definition, by the name of its service. An entry's keys are the variables of the module sidecar."
  type        = any # an object type would silently drop an unknown key
  nullable    = false

  # Before Terraform 1.9 a validation cannot use a local value, so it has the list twice. A test compares both with the module sidecar.
  validation {
    condition = length(flatten([for entry in var.services : [for key in keys(entry) : key if !contains([
      "mesh", "service", "services_file", "cluster", "vpc", "container_definitions", "container_map", "iam_roles", "apps", "port",
      "ports", "name_ports", "listen", "outside", "upstreams", "proxy", "transparent", "partition", "namespace", "drain",
      "rollback", "load_balancer_port", "load_balancer_port_name", "sidecar_log_group", "harden", "agents_wait", "start_timeout",
      "mesh_cpu", "reserve_memory", "environment",
    ], key)]])) == 0
    error_message = join("\n", flatten([for name, entry in var.services : [for key in keys(entry) : "${name}: unknown key \"${key}\". The keys of an entry are the variables of the module sidecar, such as container_definitions and iam_roles." if !contains([
      "mesh", "service", "services_file", "cluster", "vpc", "container_definitions", "container_map", "iam_roles", "apps", "port",
      "ports", "name_ports", "listen", "outside", "upstreams", "proxy", "transparent", "partition", "namespace", "drain",
      "rollback", "load_balancer_port", "load_balancer_port_name", "sidecar_log_group", "harden", "agents_wait", "start_timeout",
      "mesh_cpu", "reserve_memory", "environment",
    ], key)]]))
  }
}
