# A service as a team may have it. The mesh adds the module sidecar, and the three lines that end in "# mesh".
locals {
  containers = [{
    name         = var.name
    image        = var.image
    essential    = true
    portMappings = [{ containerPort = 9090 }]
    entryPoint   = ["lictor", "demo-service"]
    command      = ["-name", var.name, "-upstream", "api=127.0.0.1:1234", "127.0.0.1:9090"]
    healthCheck  = { command = ["CMD", "consul-ecs", "net-dial", "127.0.0.1:9090"], interval = 10, timeout = 5, retries = 3 }
    logConfiguration = {
      logDriver = "awslogs"
      options   = { "awslogs-group" = var.mesh.log_group, "awslogs-region" = split(":", var.cluster)[3], "awslogs-stream-prefix" = var.ecs_name }
    }
  }]
}

module "sidecar" {
  source                = "../../sidecar"
  mesh                  = var.mesh
  service               = var.name
  cluster               = var.cluster
  container_definitions = local.containers
  iam_roles             = { task = aws_iam_role.service.arn, execution = module.execution.role }
  upstreams             = var.upstreams
  proxy                 = "envoy" # only for settings such as routes; it needs a Protocol (docs/mesh/proxies.md)
}

resource "aws_iam_role" "service" {
  name_prefix = "${var.name}-task-"
  tags        = module.sidecar.role_tags # mesh

  permissions_boundary = var.mesh.permissions_boundary

  assume_role_policy = jsonencode({
    Version   = "2012-10-17"
    Statement = [{ Effect = "Allow", Principal = { Service = "ecs-tasks.amazonaws.com" }, Action = "sts:AssumeRole" }]
  })
}

module "execution" {
  source               = "../../execution"
  name                 = var.name
  secrets              = []
  permissions_boundary = var.mesh.permissions_boundary
}

resource "aws_ecs_task_definition" "task" {
  family                   = var.ecs_name
  container_definitions    = module.sidecar.container_definitions # mesh
  task_role_arn            = aws_iam_role.service.arn
  execution_role_arn       = module.execution.role
  network_mode             = "awsvpc"
  requires_compatibilities = ["FARGATE"]
  cpu                      = 256
  memory                   = 512
}

resource "aws_ecs_service" "task" {
  #checkov:skip=CKV_AWS_333:Only with assign_public_ip, for a VPC without another way out.
  name            = var.ecs_name
  cluster         = var.cluster
  task_definition = aws_ecs_task_definition.task.arn
  desired_count   = 1
  launch_type     = "FARGATE"

  network_configuration {
    subnets          = var.subnets
    security_groups  = concat([var.mesh.task_security_group], var.security_groups) # mesh
    assign_public_ip = var.assign_public_ip
  }

  depends_on = [module.execution]

  lifecycle {
    ignore_changes = [name] # that of an earlier release stays
  }
}
