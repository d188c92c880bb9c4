output "address" {
  description = "URL of the servers' API, as CONSUL_HTTP_ADDR takes it."
  value       = "https://${local.address}:8501"
}

output "mesh" {
  description = "The variable mesh of the modules task and controller."
  value = {
    server_addr           = "https://${local.address}:8501"
    https_ca_secret       = var.secrets.ca_cert
    execution_role        = var.execution_role
    consul_ecs_image      = var.consul_ecs_image
    create_execution_role = var.create_execution_roles
    log_group             = local.logs ? aws_cloudwatch_log_group.consul.name : null
  }
}

output "security_group" {
  description = "ID of the servers' security group."
  value       = aws_security_group.server.id
}
