output "address" {
  description = "URL of the servers' API, for CONSUL_HTTP_ADDR."
  value       = local.url
}

output "mesh" {
  description = "Value for the mesh variable of the sidecar, gateway and controller modules. Tasks join its task_security_group."
  value = {
    server_addr           = local.url
    https_ca_secret       = local.secrets.ca_cert
    consul_ecs_image      = local.consul_ecs_image
    create_execution_role = true
    permissions_boundary  = var.permissions_boundary
    log_group             = aws_cloudwatch_log_group.tasks.name
    role_path             = local.role_path
    role_prefix           = var.role_path == null ? "${var.name}-" : ""
    server_id             = local.server_id == "" ? null : local.server_id
    cluster               = local.cluster_tag
    name_ports            = var.name_ports
    task_security_group   = aws_security_group.tasks.id
    account               = local.account
    region                = local.region
    vpc                   = var.vpc
    ecs_clusters          = concat([for c in local.controlled : c.arn], [for c in var.controllers : c.cluster])
    execution_roles       = local.execution_roles
  }

  depends_on = [
    aws_ecs_service.server, terraform_data.first_leader, # the first server writes the CA's certificate
    aws_vpc_security_group_ingress_rule.from_service_load_balancers,
  ]
}

# The two policies are not part of mesh, which waits for the servers. So a role can have them although the servers' settings refer to it.
output "execution_policy" {
  description = "JSON text of the policy that execution_roles get, for an execution role that you leave out there. See docs/ecs/terraform.md."
  value       = local.execution_policy
}

# A role's inline_policy cannot refer to the role's own ARN, so the tags select it, as in the template for CloudFormation.
output "task_policy" {
  description = "JSON text of a policy that lets a task role read its own two tags, for a role that you leave out of iam_roles of the module sidecar."
  value = jsonencode({
    Version = "2012-10-17"
    Statement = [{
      Effect = "Allow", Action = ["iam:GetRole"], Resource = ["arn:${data.aws_partition.current.partition}:iam::*:role/*"]
      Condition = { StringEquals = {
        "iam:ResourceTag/lictor.cluster"                    = var.name
        "iam:ResourceTag/consul.hashicorp.com.service-name" = "$${aws:PrincipalTag/consul.hashicorp.com.service-name}"
      } }
    }]
  })
}

output "pipeline_settings" {
  description = "Settings that all services share, for a pipeline: as JSON, they are the file of lictor task-definition -config."
  value = {
    kind              = "sidecar"
    server_addr       = local.url
    server_id         = local.server_id
    https_ca_secret   = local.secrets.ca_cert
    consul_ecs_image  = local.consul_ecs_image
    name_ports        = var.name_ports
    sidecar_log_group = aws_cloudwatch_log_group.tasks.name
    region            = local.region
  }

  depends_on = [aws_ecs_service.server, terraform_data.first_leader] # a failed upgrade of the servers leaves the old image here
}

output "load_balancer" {
  description = "DNS name and hosted zone of the load balancer, for an alias record; null without one."
  value       = one([for lb in aws_lb.api : { dns_name = lb.dns_name, zone_id = lb.zone_id }])
}

output "hosted_zone" {
  description = "ID of the private hosted zone with the servers' name, to associate with other VPCs."
  value       = one(concat(aws_service_discovery_private_dns_namespace.server[*].hosted_zone, var.cloud_map_namespace[*].hosted_zone))
}

output "security_group" {
  description = "ID of the servers' security group."
  value       = aws_security_group.server.id
}

output "admins" {
  description = "ARNs of the IAM roles and users that the module makes admins."
  value       = local.admins
}

output "login_server_id" {
  description = "Value for lictor login -server-id, at the servers' address or the load balancer."
  value       = "${var.cluster}/${var.name}"
}

output "management_token_secret" {
  description = "ARN of the secret with the management token, for emergencies. Its use fires an alarm."
  value       = local.secrets.management_token
}

output "backup_bucket" {
  description = "Name of the bucket with the cluster's record, snapshots and journal."
  value       = aws_s3_bucket.state.id
}

output "task_role_arn" {
  description = "ARN of the servers' task role. Attach the permissions that extra_config or the KMS key of your own secrets needs."
  value       = aws_iam_role.server.arn
}

output "mesh_ca_key" {
  description = "ARN of the KMS key for the mesh CA. A new cluster uses it; an existing one after a rotation."
  value       = aws_kms_key.mesh_ca.arn
}
