variable "servers" {
  description = "How many servers there are."
  type        = number
  default     = 3

  validation {
    condition     = contains([1, 3, 5], var.servers)
    error_message = "A cluster has 1, 3 or 5 servers."
  }
}

variable "name" {
  description = "What the names of task definitions and ECS services begin with. Each cluster of servers needs its own."
  type        = string
  default     = "consul-server"
}

variable "datacenter" {
  description = "Name of the datacenter, which the certificates say too."
  type        = string
  default     = "dc1"
}

variable "domain" {
  description = "Private DNS domain that is made for the servers. They are at server.<domain>, which their certificates have to name."
  type        = string
  default     = "consul.internal"
}

variable "consul_image" {
  description = "Image with consul, sh and curl."
  type        = string
}

variable "consul_ecs_image" {
  description = "Image with consul-ecs, for the output mesh."
  type        = string
}

variable "secrets" {
  description = "ARNs of the secrets with the CA certificate, the certificate of all servers and its key, the gossip key, and the management token."
  type = object({
    ca_cert          = string
    server_cert      = string
    server_key       = string
    gossip_key       = string
    management_token = string
  })

  validation {
    condition     = length([for arn in values(var.secrets) : arn if !can(regex("^arn:[a-z-]+:(secretsmanager|ssm):", arn))]) == 0
    error_message = "Each secret is the ARN of a secret of Secrets Manager or of a parameter."
  }
}

variable "execution_role" {
  description = "ARN of the role with which ECS pulls images and reads secrets, for servers and the output mesh."
  type        = string
  default     = null
}

variable "create_execution_roles" {
  description = "Whether servers, controller and each service get an execution role of their own, which reads only the secrets that they need, in place of execution_role."
  type        = bool
  default     = false
}

variable "cluster" {
  description = "ARN of the ECS cluster."
  type        = string
}

variable "vpc" {
  description = "ID of the VPC, which needs DNS support and DNS hostnames."
  type        = string
}

variable "subnets" {
  description = "A subnet for each server, best in as many availability zones. Each zone may be there once."
  type        = list(string)

  validation {
    condition     = length(var.subnets) > 0
    error_message = "Servers need a subnet."
  }
}

variable "clients" {
  description = "CIDR blocks that may reach the servers' API, gRPC, gossip and server port."
  type        = list(string)

  validation {
    condition     = length([for block in var.clients : block if !can(regex("^[0-9.]+/[0-9]+$", block))]) == 0
    error_message = "Clients are CIDR blocks of IPv4, such as 10.0.0.0/16. The servers have no IPv6 addresses."
  }
}

variable "assign_public_ip" {
  description = "Whether servers have public addresses, without which they need a NAT gateway or endpoints to pull images and ask AWS about logins."
  type        = bool
  default     = false
}

variable "cpu" {
  description = "CPU units of each server."
  type        = number
  default     = 1024
}

variable "memory" {
  description = "MiB of memory of each server."
  type        = number
  default     = 2048
}

variable "cloudwatch_logs" {
  description = "Whether servers and the tasks of the output mesh log to CloudWatch Logs. An execution_role needs logs:CreateLogStream and logs:PutLogEvents for it. The default is false, except for clusters created while the module always used awslogs. A change replaces all servers: see docs/upgrades.md."
  type        = bool
  default     = null
}

variable "log_days" {
  description = "How many days CloudWatch Logs keeps what servers and tasks write: 1, 3, 5, 7, 14, 30, 60, 90 and so on."
  type        = number
  default     = 30
}
