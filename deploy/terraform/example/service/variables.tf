variable "mesh" {
  description = "The mesh output of the control-plane module."
  type        = any
}

variable "name" {
  description = "Name of the service in the mesh."
  type        = string
}

variable "ecs_name" {
  description = "Name of the ECS service, and family of its task definitions."
  type        = string
}

variable "image" {
  description = "The lictor image, which has the demo service."
  type        = string
}

variable "upstreams" {
  description = "Services that the application calls on localhost."
  type        = list(string)
}

variable "cluster" {
  description = "ARN of the ECS cluster."
  type        = string
}

variable "subnets" {
  description = "Subnets of the tasks."
  type        = list(string)
}

variable "security_groups" {
  description = "The service's own security groups."
  type        = list(string)
}

variable "assign_public_ip" {
  description = "Whether to assign public IP addresses to the tasks."
  type        = bool
}
