# The role's path and tags say which gateway a task may register, and what its kind may read.
resource "aws_iam_role" "task" {
  name = "${module.mesh.settings.role_prefix}${var.family}-task"
  path = coalesce(var.role_path, module.mesh.settings.role_path)

  permissions_boundary = local.permissions_boundary

  assume_role_policy = jsonencode({
    Version   = "2012-10-17"
    Statement = [{ Effect = "Allow", Principal = { Service = "ecs-tasks.amazonaws.com" }, Action = "sts:AssumeRole" }]
  })
  tags = merge(
    { "consul.hashicorp.com.service-name" = local.service, "consul.hashicorp.com.gateway-kind" = var.kind },
    local.partitions ? { "consul.hashicorp.com.namespace" = coalesce(var.namespace, "default") } : {},
  )
}

resource "aws_iam_role_policy" "login" {
  name = "login"
  role = aws_iam_role.task.id
  policy = jsonencode({
    Version   = "2012-10-17"
    Statement = [{ Effect = "Allow", Action = "iam:GetRole", Resource = aws_iam_role.task.arn }]
  })
}

module "mesh" {
  source  = "../mesh"
  mesh    = var.mesh
  cluster = var.cluster
  family  = var.family

  check_cluster = var.check_cluster
  vpc           = var.vpc
}

locals {
  permissions_boundary = var.permissions_boundary == null ? module.mesh.settings.permissions_boundary : var.permissions_boundary
}

module "execution" {
  count                = module.mesh.settings.create_execution_role ? 1 : 0
  source               = "../execution"
  name                 = var.family
  secrets              = local.secrets
  permissions_boundary = local.permissions_boundary
}

resource "aws_ecs_task_definition" "gateway" {
  family                   = var.family
  container_definitions    = jsonencode(local.containers)
  task_role_arn            = aws_iam_role.task.arn
  execution_role_arn       = module.mesh.settings.create_execution_role ? module.execution[0].role : module.mesh.settings.execution_role
  network_mode             = "awsvpc"
  requires_compatibilities = [var.launch_type]
  cpu                      = var.cpu
  memory                   = var.memory
  tags                     = local.tags

  runtime_platform {
    operating_system_family = "LINUX"
    cpu_architecture        = var.architecture
  }

  volume {
    name = "consul_data"
  }

  lifecycle {
    precondition {
      condition     = length([for port in local.ports : port if contains([19000, 20300, 22000], port)]) == 0
      error_message = "Ports 19000, 20300 and 22000 are reserved by the gateway; use another port for the listener."
    }
  }
}

resource "aws_ecs_service" "gateway" {
  #checkov:skip=CKV_AWS_333:Only with assign_public_ip, for a VPC without another way out.
  name            = var.family
  cluster         = var.cluster
  task_definition = aws_ecs_task_definition.gateway.arn
  desired_count   = var.desired_count
  launch_type     = var.launch_type
  propagate_tags  = "TASK_DEFINITION"

  health_check_grace_period_seconds = length(local.ready_flag) > 0 ? 120 : null

  network_configuration {
    subnets          = var.subnets
    security_groups  = concat(var.security_groups, aws_security_group.gateway[*].id)
    assign_public_ip = var.launch_type == "FARGATE" && var.assign_public_ip
  }

  dynamic "load_balancer" {
    for_each = concat([for port, l in local.balancers : { target_group = aws_lb_target_group.gateway[port].arn, port = l.gateway_port }], var.target_groups)

    content {
      target_group_arn = load_balancer.value.target_group
      container_name   = "consul-dataplane"
      container_port   = load_balancer.value.port
    }
  }

  depends_on = [aws_iam_role_policy.login, module.execution, aws_lb_listener.gateway]
}
