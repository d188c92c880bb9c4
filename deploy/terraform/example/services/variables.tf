variable "enabled" {
  description = "Whether to run the services."
  type        = bool
}

variable "mesh" {
  description = "The mesh output of the control-plane module."
  type        = any
}

variable "image" {
  description = "The lictor image, which has the demo service."
  type        = string
}

variable "cluster" {
  description = "ARN of the ECS cluster."
  type        = string
}

variable "vpc" {
  description = "ID of the VPC."
  type        = string
}

variable "subnets" {
  description = "Subnets of the tasks."
  type        = list(string)
}

variable "assign_public_ip" {
  description = "Whether to assign public IP addresses to the tasks."
  type        = bool
}
