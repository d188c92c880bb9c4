variable "name" {
  description = "Name of this cluster of servers, unique in the account. Resources, the DNS domain and the trust of logins are named after it."
  type        = string
  default     = "lictor"

  validation {
    condition     = can(regex("^[a-z]([a-z0-9-]{0,22}[a-z0-9])?$", var.name))
    error_message = "name must have at most 24 lower-case letters, digits and hyphens, begin with a letter, and not end with a hyphen."
  }
}

variable "servers" {
  description = "Number of servers: 1, 3 or 5."
  type        = number
  default     = 3

  validation {
    condition     = contains([1, 3, 5], var.servers)
    error_message = "The number of servers must be 1, 3 or 5."
  }
}

variable "datacenter" {
  description = "Name of the datacenter. It cannot change later."
  type        = string
  default     = "dc1"
}

variable "domain" {
  description = "Private DNS domain to create. The servers are reachable at server.<domain>. Defaults to <name>.internal. It cannot change later."
  type        = string
  default     = null
}

variable "cloud_map_namespace" {
  description = "A private DNS namespace of this account to use in place of domain, as its resource or data source. Its zone must be associated with vpc. The servers are reachable at <name>.<namespace>. It cannot change later."
  type        = object({ id = string, arn = string, name = string, hosted_zone = string }) # an HTTP namespace has no hosted_zone
  default     = null
}

variable "name_ports" {
  description = "Ports at which services call each other by name, passed on in the mesh output as the default of the module sidecar. A service that listens on one of them needs listen, or a list of its own."
  type        = list(number)
  default     = []
}

variable "cluster" {
  description = "ARN of the ECS cluster in which the servers run. It cannot change later."
  type        = string

  validation {
    condition     = can(split(":", var.cluster)[4])
    error_message = "cluster must be the ARN of an ECS cluster, not its name: arn:aws:ecs:REGION:ACCOUNT:cluster/NAME."
  }
}

variable "controller_clusters" {
  description = "ECS clusters of this account for which the leader does the controller's work, each as { arn, partition }, with the admin partition of its tasks only if partitions are used. Defaults to the servers' cluster."
  type        = list(map(string)) # an object type would drop a misspelt key
  default     = null

  validation {
    condition     = var.controller_clusters == null || can([for c in var.controller_clusters : [for key in keys(c) : regex("^(arn|partition)$", key)]])
    error_message = "An entry in controller_clusters can have only the keys arn and partition."
  }

  validation {
    condition     = var.controller_clusters == null || can([for c in var.controller_clusters : regex("^[a-z]([a-z0-9-]{0,61}[a-z0-9])?$", coalesce(try(c.partition, null), "default"))])
    error_message = "A partition in controller_clusters begins with a letter, and has only lower-case letters, digits and inner hyphens."
  }

  validation {
    condition = var.controller_clusters == null ? true : length([
      for c in var.controller_clusters : c if !can(regex("^arn:[a-z-]+:ecs:[^:]+:[0-9]+:cluster/[^/]+$", c.arn))
    ]) == 0
    error_message = "Each arn in controller_clusters must be the ARN of an ECS cluster, not its name."
  }
}

variable "allow_rollback" {
  description = "Whether the servers may stop a deployment of any ECS service in controller_clusters, so that ECS rolls back a revision that the mesh has withdrawn. See docs/mesh/canary.md."
  type        = bool
  default     = true
  nullable    = false
}

variable "role_path" {
  description = "IAM path of the task roles that may log in. Defaults to /<name>/, and then the names of those roles begin with <name>-."
  type        = string
  default     = null

  validation {
    condition     = var.role_path == null || can(regex("^/([!-~]+/)?$", var.role_path))
    error_message = "The IAM role path must begin and end with a slash."
  }
}

variable "trust_tags" {
  description = "Whether task roles at any path may log in if they have a service's tag and the tag lictor.cluster = <name>. Defaults to true."
  type        = bool
  default     = null
}

variable "roles" {
  description = "Task roles that may log in without tags, at any path: their ARNs, each with its services as [GATEWAY-KIND:]service[.namespace]. A change replaces the servers one at a time. See docs/access/logins.md#task-roles."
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

variable "server_id" {
  description = "Value that tasks sign into their logins, so that no other cluster accepts them. Defaults to <name>.<region>.<account>.lictor. An empty string is for a moved cluster whose tasks sign none."
  type        = string
  default     = null
}

variable "strict" {
  description = "Whether logins of tasks are bound to this cluster and work once, and their tokens expire. By default a new cluster is strict, and an existing one stays as it is. See docs/access/logins.md."
  type        = bool
  default     = null
}

variable "published_consul_ecs" {
  description = "ARNs of the task roles that run the published consul-ecs. They get the weaker login that it needs."
  type        = list(string)
  default     = []
  nullable    = false

  validation {
    condition     = can([for arn in var.published_consul_ecs : regex("^arn:aws[a-z-]*:iam::[0-9]{12}:role/([!#-)+-Z^-~]+/)?[\\w+=,.@-]{1,64}$", arn)])
    error_message = "Each entry in published_consul_ecs must be the ARN of an IAM role, without wildcards."
  }
}

variable "admins" {
  description = "ARNs of the IAM roles and users that may do everything. Defaults to the one that first applies the module. A change of who logs in replaces the servers one at a time. See docs/access/people.md."
  type        = list(string)
  default     = null
}

variable "operators" {
  description = "ARNs of the IAM roles and users that may change intentions, routes and names, and revoke."
  type        = list(string)
  default     = []
  nullable    = false
}

variable "namespace_operators" {
  description = "Operators of some namespaces only: their ARNs, each with its namespaces as [partition/]namespace."
  type        = map(list(string))
  default     = {}
  nullable    = false

  validation {
    condition = can([for names in var.namespace_operators : [for name in names :
      regex("^([a-z]([a-z0-9-]{0,61}[a-z0-9])?/)?[a-z0-9]([a-z0-9-]{0,61}[a-z0-9])?$", name)
    ][0]])
    error_message = "Each entry in namespace_operators needs at least one [partition/]namespace, in lower case and without wildcards."
  }
}

variable "viewers" {
  description = "ARNs of the IAM roles and users that may see services, traffic and configuration."
  type        = list(string)
  default     = []
  nullable    = false
}

variable "call_as" {
  description = "Who may call services with lictor run: ARNs as in viewers, each with the names that it calls as, [[partition/]namespace/]name. Intentions decide what a name may call. See docs/access/laptop.md."
  type        = map(list(string))
  default     = {}
  nullable    = false

  validation {
    condition = can([for names in var.call_as : [for name in names :
      regex("^(([a-z]([a-z0-9-]{0,61}[a-z0-9])?/)?[a-z0-9]([a-z0-9-]{0,61}[a-z0-9])?/)?[a-z0-9]([a-z0-9_-]*[a-z0-9])?$", name)
    ][0]])
    error_message = "Each entry in call_as needs at least one [[partition/]namespace/]name, in lower case and without wildcards."
  }

  validation {
    condition     = length([for name in flatten(values(var.call_as)) : name if can(regex("-sidecar-proxy$", name))]) == 0
    error_message = "A name in call_as cannot end in -sidecar-proxy, which names the proxy of a service."
  }

  # Each name has an ACL policy, which is named after all three parts.
  validation {
    condition     = length([for name in flatten(values(var.call_as)) : name if length(name) + length("default/") * (3 - length(split("/", name))) > 113]) == 0
    error_message = "A name in call_as is too long: written as partition/namespace/name, it can have 113 characters."
  }
}

variable "controllers" {
  description = "Separate controllers, such as those of other accounts, as { role, cluster, partition }: the ARNs of each one's task role and ECS cluster, and the admin partition if partitions are used. The task roles of their accounts may log in too. See docs/ecs/controller.md."
  type        = list(map(string)) # an object type would drop a misspelt key
  default     = []
  nullable    = false

  validation {
    condition     = can([for c in var.controllers : [for key in keys(c) : regex("^(role|cluster|partition)$", key)]])
    error_message = "An entry in controllers can have only the keys role, cluster and partition."
  }

  validation {
    condition     = can([for c in var.controllers : regex("^[a-z]([a-z0-9-]{0,61}[a-z0-9])?$", coalesce(try(c.partition, null), "default"))])
    error_message = "A partition in controllers begins with a letter, and has only lower-case letters, digits and inner hyphens."
  }

  validation {
    condition = can([for c in var.controllers : [
      regex("^arn:aws[a-z-]*:iam::[0-9]{12}:role/([!#-)+-Z^-~]+/)?[\\w+=,.@-]{1,64}$", c.role),
      regex("^arn:${split(":", c.role)[1]}:ecs:[a-z0-9-]+:${split(":", c.role)[4]}:cluster/[\\w-]+$", c.cluster),
    ]])
    error_message = "Each entry in controllers needs the ARN of a role without wildcards, and that of an ECS cluster in the same account."
  }

  validation {
    condition     = length(distinct([for c in var.controllers : [try(c.cluster, ""), coalesce(try(c.partition, null), "default")]])) == length(var.controllers)
    error_message = "controllers lists an ECS cluster twice for one partition."
  }
}

variable "vpc" {
  description = "ID of the VPC, which needs DNS support and DNS hostnames. It cannot change later."
  type        = string
}

variable "check_vpc" {
  description = "Whether the plan fails unless vpc has the subnets, DNS support and DNS hostnames. A VPC that the same apply creates or changes is checked before the servers start. It needs ec2:DescribeVpcs and ec2:DescribeVpcAttribute."
  type        = bool
  default     = true
  nullable    = false
}

variable "subnets" {
  description = "Subnets for the servers, in any order. They should span at least three availability zones."
  type        = list(string)

  validation {
    condition     = length(var.subnets) > 0
    error_message = "subnets must contain at least one subnet."
  }
}

variable "assign_public_ip" {
  description = "Whether to assign public IP addresses to the servers. Without them, servers need a NAT gateway or VPC endpoints."
  type        = bool
  default     = false
}

variable "clients" {
  description = "CIDR blocks that may reach the servers' API and gRPC port."
  type        = list(string)
  default     = []

  validation {
    condition     = length([for block in var.clients : block if !can(regex("^[0-9.]+/[0-9]+$", block))]) == 0
    error_message = "clients must be IPv4 CIDR blocks, such as 10.0.0.0/16. The servers have no IPv6 addresses."
  }
}

variable "client_security_groups" {
  description = "IDs of the security groups that may reach the servers' API and gRPC port, by a name of your choice."
  type        = map(string)
  default     = {}
}

variable "service_load_balancers" {
  description = "IDs of the security groups of the services' load balancers, by a name of your choice. They may reach tasks in the mesh at port 20080, for load_balancer_port of the module sidecar. Keep an entry, and its name, until the last such task has stopped."
  type        = map(string)
  default     = {}
  nullable    = false

  validation {
    condition     = can([for id in var.service_load_balancers : regex("^([0-9]{12}/)?sg-", id)])
    error_message = "Each value of service_load_balancers must be the ID of a load balancer's security group, such as sg-0a1b."
  }

  validation {
    condition     = length(distinct(values(var.service_load_balancers))) == length(var.service_load_balancers)
    error_message = "service_load_balancers has a security group twice. List it once, however many load balancers share it."
  }
}

variable "agent_clients" {
  description = "CIDR blocks of client agents, which also need the gossip and the server port."
  type        = list(string)
  default     = []

  validation {
    condition     = length([for block in var.agent_clients : block if !can(regex("^[0-9.]+/[0-9]+$", block))]) == 0
    error_message = "agent_clients must be IPv4 CIDR blocks, such as 10.0.0.0/16. The servers have no IPv6 addresses."
  }
}

variable "load_balancer" {
  description = "As { clients, certificate }, creates an internal load balancer for the API and the web UI, at port 443 for the CIDR blocks in clients. It presents certificate, the ARN of an ACM certificate, or else passes TLS on to the servers."
  type        = any # an object type would drop a misspelt key
  default     = null

  validation {
    condition     = var.load_balancer == null || can([for key in keys(var.load_balancer) : regex("^(clients|certificate)$", key)])
    error_message = "load_balancer must be an object with only the keys clients and certificate."
  }

  validation {
    condition     = var.load_balancer == null || can(sort(var.load_balancer.clients)[0])
    error_message = "load_balancer.clients must be a list with at least one CIDR block."
  }
}

variable "cpu" {
  description = "CPU units of each server. More than 512 need more memory too."
  type        = number
  default     = 512
}

variable "memory" {
  description = "Memory of each server, in MiB. More than 4096 need more cpu too."
  type        = number
  default     = 1024
}

variable "secrets" {
  description = "ARNs of your own secrets: ca_cert, gossip_key, management_token, and either ca_key or the servers' shared server_cert and server_key. By default the first server creates the values."
  type        = map(string) # an object type would drop a misspelt key
  default     = null

  validation {
    condition     = var.secrets == null || can([for key in keys(var.secrets) : regex("^((ca|server)_(cert|key)|gossip_key|management_token)$", key)])
    error_message = "secrets can have only the keys ca_cert, ca_key, server_cert, server_key, gossip_key and management_token."
  }

  validation {
    condition     = var.secrets == null || can([for key in ["ca_cert", "gossip_key", "management_token"] : regex(".", var.secrets[key])])
    error_message = "secrets must include ca_cert, gossip_key and management_token."
  }

  validation {
    condition = var.secrets == null ? true : length([
      for arn in compact(values(var.secrets)) : arn if !can(regex("^arn:[a-z-]+:secretsmanager:[^:]+:[^:]+:secret:[^:]+$", arn))
    ]) == 0
    error_message = "Each entry in secrets must be the ARN of a whole Secrets Manager secret, not an SSM parameter or a JSON key."
  }

  validation {
    condition     = var.secrets == null || try(var.secrets.ca_key != null, false) || try(var.secrets.server_cert != null && var.secrets.server_key != null, false)
    error_message = "secrets must include either server_cert and server_key, or ca_key."
  }
}

variable "mesh_ca_arns" {
  description = "ARNs of further KMS keys and Private CAs with which the servers may sign, such as the key of a restored snapshot's mesh CA. See docs/mesh/certificates.md#ca-providers."
  type        = list(string)
  default     = []
  nullable    = false

  validation {
    condition     = can([for arn in var.mesh_ca_arns : regex("^arn:[a-z-]+:(kms:[a-z0-9-]+:[0-9]{12}:key|acm-pca:[a-z0-9-]+:[0-9]{12}:certificate-authority)/[a-z0-9-]+$", arn)])
    error_message = "Each entry in mesh_ca_arns must be the ARN of a KMS key or a Private CA, not an alias, an ID or a wildcard."
  }
}

variable "vault_address" {
  description = "URL of the Vault at which the servers may log in with their task role, for the CA provider vault."
  type        = string
  default     = null

  validation {
    condition     = var.vault_address == null || can(regex("^https?://.+", var.vault_address))
    error_message = "vault_address must be a URL, such as https://vault.example.com:8200."
  }
}

variable "extra_config" {
  description = "Additional agent configuration, as an object, which overrides the module's. It is stored in the Terraform state and the task definition, so it must not contain secrets."
  type        = any
  default     = null

  validation {
    condition     = var.extra_config == null || can(keys(var.extra_config))
    error_message = "extra_config must be an object, such as { log_level = \"debug\" }."
  }
}

variable "session_manager" {
  description = "Whether lictor connect and aws ecs execute-command can reach the servers."
  type        = bool
  default     = true
}

variable "log_days" {
  description = "Retention of server and task logs in CloudWatch Logs, in days: 1, 3, 5, 7, 14, 30, 60, 90 and so on."
  type        = number
  default     = 30
}

variable "audit_days" {
  description = "Retention of audit events in CloudWatch Logs, in days."
  type        = number
  default     = 365
}

variable "audit_reads" {
  description = "Whether the audit log also records GET requests."
  type        = bool
  default     = false
}

variable "alarm_actions" {
  description = "ARNs that alarms notify, such as SNS topics."
  type        = list(string)
  default     = []
}

variable "alarm_emails" {
  description = "E-mail addresses that alarms notify, through an SNS topic. Each has to confirm the message that AWS sends to it."
  type        = list(string)
  default     = []
  nullable    = false

  validation {
    condition     = can([for address in var.alarm_emails : regex("^[^@ ,]+@[^@ ,]+$", address)])
    error_message = "Each element of alarm_emails must be one e-mail address. ARNs belong in alarm_actions."
  }
}

variable "backup_days" {
  description = "Days for which one snapshot a day is kept. The newest one never expires."
  type        = number
  default     = 30

  validation {
    condition     = can(regex("^[1-9][0-9]*$", var.backup_days))
    error_message = "backup_days must be a whole number, at least 1."
  }
}

variable "snapshot_readers" {
  description = "ARNs of the IAM roles and users, with wildcards, that the bucket's policy does not deny reading and writing objects. A snapshot contains the management token."
  type        = list(string)
  default     = []
}

variable "restore_from" {
  description = "The snapshot that a new cluster starts from: s3://BUCKET/KEY, or a key in its own bucket. It has no effect once the bucket records a cluster."
  type        = string
  default     = null
}

variable "deletion_protection" {
  description = "Whether Terraform refuses to plan a destroy, or a change that separates the servers from their data. To lift it, also run terraform state rm on this module's terraform_data.deletion_protection. With either value, the data stays until you empty the bucket."
  type        = bool
  default     = true
}

variable "permissions_boundary" {
  description = "ARN of the IAM policy that is the permissions boundary of this module's roles, also passed on in the mesh output."
  type        = string
  default     = null
}
