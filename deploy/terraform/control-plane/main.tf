# One ECS service whose tasks use their own disks: docs/decisions/0096-control-plane.md.
data "aws_partition" "current" {}
data "aws_caller_identity" "current" {}

module "execution" {
  source               = "../execution"
  name                 = var.name
  secrets              = [] # the servers read theirs with the task role
  permissions_boundary = var.permissions_boundary
}

#trivy:ignore:AWS-0036 LICTOR_CONTROL_PLANE has the ARNs of the secrets, not their values.
resource "aws_ecs_task_definition" "server" {
  #checkov:skip=CKV_AWS_336:ECS Exec, which lictor connect uses, does not support a read-only root file system.
  family                   = var.name
  container_definitions    = jsonencode(local.containers)
  execution_role_arn       = module.execution.role
  task_role_arn            = aws_iam_role.server.arn
  network_mode             = "awsvpc"
  requires_compatibilities = ["FARGATE"]
  cpu                      = var.cpu
  memory                   = var.memory

  volume {
    name = "data"
  }

  # The previous revision stays active during a deployment, so that ECS can roll back to it.
  lifecycle {
    create_before_destroy = true

    precondition {
      condition     = length(var.roles) == 0 || length(local.controlled) + length(var.controllers) > 0
      error_message = "roles has no effect while controller_clusters and controllers are empty: set it in the module controller."
    }

    # These two are not in terraform_data.access: the output admins depends on that, and call_as may be made from this output.
    precondition {
      condition     = length(local.invalid_callers) == 0
      error_message = "Not the ARN of an IAM role or user: ${join(", ", local.invalid_callers)}. The only wildcard is that in role/AWSReservedSSO_PERMISSION-SET_*."
    }

    precondition {
      condition     = length(jsonencode([var.roles, var.admins, var.operators, var.namespace_operators, var.viewers, var.call_as, local.controllers, var.published_consul_ecs])) <= 52100
      error_message = "The lists of roles, people and controllers do not fit into a task definition: move some to the file of lictor setup."
    }

    # Only the pairs that a default can cause, since AWS adds sizes.
    precondition {
      condition     = !(var.cpu > 512 && var.memory == 1024) && !(var.cpu == 512 && var.memory > 4096)
      error_message = "Fargate has no task with cpu = ${var.cpu} and memory = ${var.memory}. Set both cpu and memory, such as to 1024 and 2048. Their defaults are 512 and 1024."
    }
  }
}

resource "aws_ecs_service" "server" {
  #checkov:skip=CKV_AWS_332:Without platform_version ECS uses the latest. A later plan shows what ECS has reported.
  #checkov:skip=CKV_AWS_333:Only with assign_public_ip, for a VPC without another way out.
  name                          = var.name
  cluster                       = var.cluster
  task_definition               = aws_ecs_task_definition.server.arn
  desired_count                 = var.servers
  launch_type                   = "FARGATE"
  availability_zone_rebalancing = "ENABLED"
  enable_execute_command        = var.session_manager
  propagate_tags                = "SERVICE"
  wait_for_steady_state         = true

  # Room for exactly one more task. ECS rounds the maximum down, so 133 % of three would be none.
  deployment_minimum_healthy_percent = 100
  deployment_maximum_percent         = ceil(100 * (var.servers + 1) / var.servers)

  # A new task may wait for a recovery before it listens.
  health_check_grace_period_seconds = var.load_balancer == null ? 0 : 300

  deployment_circuit_breaker {
    enable   = true
    rollback = true
  }

  network_configuration {
    subnets          = var.subnets
    security_groups  = [aws_security_group.server.id]
    assign_public_ip = var.assign_public_ip
  }

  service_registries {
    registry_arn = aws_service_discovery_service.server[0].arn
  }

  dynamic "load_balancer" {
    for_each = aws_lb_target_group.api

    content {
      target_group_arn = load_balancer.value.arn
      container_name   = "consul"
      container_port   = 8501
    }
  }

  timeouts {
    create = "30m"
    update = "60m"
  }

  # All that a task needs exists before it starts, and until it has stopped.
  depends_on = [
    module.execution, aws_iam_role_policy.server, aws_cloudwatch_log_group.server, aws_cloudwatch_log_group.audit,
    aws_cloudwatch_log_group.tasks, aws_iam_role_policy_attachment.sidecar, data.aws_vpc.checked,
    aws_s3_bucket_server_side_encryption_configuration.state, aws_s3_bucket_versioning.state, aws_s3_bucket_policy.state,
    aws_vpc_security_group_ingress_rule.servers, aws_vpc_security_group_egress_rule.all, aws_lb_listener.api,
    aws_vpc_security_group_ingress_rule.from_load_balancer, aws_vpc_security_group_egress_rule.to_servers,
    aws_vpc_security_group_ingress_rule.from_proxies, aws_vpc_security_group_egress_rule.to_proxies,
    aws_vpc_security_group_ingress_rule.tasks, aws_vpc_security_group_egress_rule.tasks,
  ]

  lifecycle {
    # After a rollback the service is steady too.
    postcondition {
      condition     = self.task_definition == aws_ecs_task_definition.server.arn
      error_message = "The new servers did not become healthy, and ECS rolled the deployment back. Their log has the reason."
    }
  }
}

# Terraform checks prevent_destroy while it plans, so a refused destroy has deleted nothing, in any module. The triggers extend that
# to changes that would replace the data, or separate the servers from it.
resource "terraform_data" "deletion_protection" {
  count            = var.deletion_protection ? 1 : 0
  triggers_replace = [var.name, var.cluster, var.datacenter, aws_s3_bucket.state.id, aws_kms_key.state.id, [for arn in local.secret_arns : arn if var.secrets == null]]

  depends_on = [aws_ecs_service.server, terraform_data.first_leader] # the servers of a first apply that failed can be destroyed

  lifecycle {
    prevent_destroy      = true
    replace_triggered_by = [terraform_data.network, terraform_data.mesh_ca]
  }
}

# A change would delete the servers' rules and DNS name. More triggers above would block every plan of an existing state.
resource "terraform_data" "network" {
  triggers_replace = concat([var.vpc, local.domain], var.cloud_map_namespace[*].id)

  lifecycle {
    precondition {
      condition     = var.cloud_map_namespace == null || var.domain == null
      error_message = "cloud_map_namespace determines the servers' name, so it cannot be combined with domain."
    }

    # The provider creates a service in a namespace that is shared through RAM, but then cannot read it.
    precondition {
      condition     = length([for arn in var.cloud_map_namespace[*].arn : arn if !can(regex(":${local.region}:${local.account}:namespace/", arn))]) == 0
      error_message = "cloud_map_namespace must be in the account and region of cluster. Create one there, and associate its hosted zone with the VPC."
    }
  }
}

# The provider plans a new key while this one is pending deletion. The servers would lose their permission for the root's key.
resource "terraform_data" "mesh_ca" {
  triggers_replace = [aws_kms_key.mesh_ca.id]
}
