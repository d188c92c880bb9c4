output "container_definitions" {
  description = "JSON text for container_definitions of aws_ecs_task_definition; null if the variable of this name is not set."
  value       = length(local.given_map) == 0 ? jsonencode(local.container_list) : null

  precondition {
    condition     = length(local.given_map) > 0 || length(local.file_errors) == 0
    error_message = nonsensitive(sensitive("${var.service}: ${join("\n", local.file_errors)}"))
  }

  precondition {
    condition     = length(local.given_map) > 0 || length(local.errors) == 0
    error_message = nonsensitive(sensitive("${var.service}: ${join("\n", concat(local.errors, local.name_ports_origin))}"))
  }

  precondition {
    condition     = length(local.given_map) > 0 || length(local.held_ports) == 0
    error_message = nonsensitive(sensitive(local.own_port_error))
  }

  precondition {
    condition     = length(local.given_map) > 0 || length(local.place_errors) == 0
    error_message = nonsensitive(sensitive("${var.service}: ${join("\n", local.place_errors)}"))
  }

  depends_on = [aws_iam_role_policy.sidecar] # no task starts before its permissions
}

# It cannot wait for the policies: the root module of terraform-aws-modules/ecs creates the roles from the variable that contains it.
output "container_map" {
  description = "Value for container_definitions of terraform-aws-modules/ecs; empty if the variable container_map is not set."
  value       = { for key, c in local.container_map : key => c if length(local.given_map) > 0 }

  precondition {
    condition     = length(local.given_map) == 0 || length(local.file_errors) == 0
    error_message = nonsensitive(sensitive("${var.service}: ${join("\n", local.file_errors)}"))
  }

  precondition {
    condition     = length(local.given_map) == 0 || length(local.errors) == 0
    error_message = nonsensitive(sensitive("${var.service}: ${join("\n", concat(local.errors, local.name_ports_origin))}"))
  }

  precondition {
    condition     = length(local.given_map) == 0 || length(local.held_ports) == 0
    error_message = nonsensitive(sensitive(local.own_port_error))
  }

  precondition {
    condition     = length(local.given_map) == 0 || length(local.place_errors) == 0
    error_message = nonsensitive(sensitive("${var.service}: ${join("\n", local.place_errors)}"))
  }
}

output "load_balancer" {
  description = "container_name and container_port for the load_balancer of the ECS service: the sidecar's with a second port in load_balancer_port, or else the application's."
  value = { # one secret in the JSON text would make both sensitive
    container_name = nonsensitive(sensitive(local.target_container))
    container_port = nonsensitive(sensitive(local.target_port))
  }
}

output "role_tags" {
  description = "Tags for the task role, unless the servers list it in roles. The provider cannot tag a role from outside its resource."
  value = { for key, value in {
    "consul.hashicorp.com.service-name" = var.service
    "consul.hashicorp.com.namespace"    = var.namespace
    "lictor.cluster"                    = var.mesh.cluster
  } : key => value if value != null }
}

output "task_tags" {
  description = "Tags for the tasks, from which a controller with partitions creates the service's namespace. Empty without partition and namespace."
  value       = { for key, value in local.scope : "consul.hashicorp.com/${key}" => value }
}
