locals {
  task_roles = {
    Roles = {
      "arn:aws:iam::123456789012:role/ci" = ["ci"]
    }
  }
}

resource "consul_acl_auth_method" "services" {
  name          = "iam-ecs-service-token"
  type          = "aws-iam"
  description   = "AWS IAM auth method for ECS service tokens"
  config_json   = jsonencode({ BoundIAMPrincipalARNs = ["arn:aws:iam::000000000000:role/none"], EnableIAMEntityDetails = true, IAMEntityTags = ["consul.hashicorp.com.service-name"], LeaseMetaKey = "consul.hashicorp.com/task-id", ServerIDHeaderValue = "a.lictor", SingleUseTokens = true, TaskRoles = { "lictor setup" = local.task_roles } })
  max_token_ttl = "4h0m0s"
}

resource "consul_acl_binding_rule" "services" {
  auth_method = consul_acl_auth_method.services.name
  bind_type   = "service"
  bind_name   = "$${entity_tags.consul.hashicorp.com.service-name}"
  description = "Bind a service identity from IAM role tag for ECS"
}
