# The role's path and tags say which service a task may register.
resource "aws_iam_role" "task" {
  count = var.create_task_role ? 1 : 0
  name  = "${module.mesh.settings.role_prefix}${var.family}-task"
  path  = coalesce(var.role_path, module.mesh.settings.role_path)

  permissions_boundary = local.permissions_boundary

  assume_role_policy = jsonencode({
    Version   = "2012-10-17"
    Statement = [{ Effect = "Allow", Principal = { Service = "ecs-tasks.amazonaws.com" }, Action = "sts:AssumeRole" }]
  })
  tags = merge(
    { "consul.hashicorp.com.service-name" = local.service },
    local.partitions ? { "consul.hashicorp.com.namespace" = coalesce(var.namespace, "default") } : {},
  )
}

# Before there were roles that exist already.
moved {
  from = aws_iam_role.task
  to   = aws_iam_role.task[0]
}

moved {
  from = aws_iam_role_policy.login
  to   = aws_iam_role_policy.login[0]
}

resource "aws_iam_role_policy" "login" {
  count = length(aws_iam_role.task)
  name  = "login"
  role  = aws_iam_role.task[0].id
  policy = jsonencode({
    Version   = "2012-10-17"
    Statement = [{ Effect = "Allow", Action = "iam:GetRole", Resource = aws_iam_role.task[0].arn }]
  })
}

resource "aws_iam_role_policy" "application" {
  count  = var.role_policy == null ? 0 : 1
  name   = "application"
  role   = var.create_task_role ? aws_iam_role.task[0].id : reverse(split("/", var.task_role))[0]
  policy = var.role_policy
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
  objects              = local.environment_files
  permissions_boundary = local.permissions_boundary
}

resource "aws_ecs_task_definition" "task" {
  family                   = var.family
  container_definitions    = jsonencode(local.containers)
  task_role_arn            = var.create_task_role ? aws_iam_role.task[0].arn : var.task_role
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

  dynamic "volume" {
    for_each = var.volumes

    content {
      name      = volume.value.name
      host_path = volume.value.host_path

      dynamic "efs_volume_configuration" {
        for_each = volume.value.efs[*]

        content {
          file_system_id     = efs_volume_configuration.value.file_system
          root_directory     = efs_volume_configuration.value.directory
          transit_encryption = "ENABLED"

          dynamic "authorization_config" {
            for_each = efs_volume_configuration.value.access_point[*]

            content {
              access_point_id = authorization_config.value
            }
          }
        }
      }
    }
  }

  lifecycle {
    precondition {
      condition     = var.port != null || length(var.ports) > 0 || length(local.app_ports) <= 1
      error_message = "The application has several port mappings: set port to the service's port."
    }

    precondition {
      condition     = length(distinct(local.listening)) == length(local.listening)
      error_message = "Port conflict: the application's ports and its upstreams must differ from each other and from the mesh's ports 19000, 20000, 20300 and 22000."
    }

    precondition {
      condition     = var.mesh_cpu == 0 || var.cpu == null ? true : local.own_cpu + var.mesh_cpu <= var.cpu
      error_message = "mesh_cpu and the cpu of your containers are more than the task's cpu, which ECS rejects: lower them, or remove both."
    }

    precondition {
      condition     = length(local.name_errors) == 0
      error_message = join("\n", local.name_errors)
    }
  }
}

resource "aws_ecs_service" "task" {
  name            = var.family
  cluster         = var.cluster
  task_definition = aws_ecs_task_definition.task.arn
  desired_count   = var.desired_count
  launch_type     = var.launch_type
  propagate_tags  = "TASK_DEFINITION"

  network_configuration {
    subnets          = var.subnets
    security_groups  = var.security_groups
    assign_public_ip = var.launch_type == "FARGATE" && var.assign_public_ip
  }

  dynamic "load_balancer" {
    for_each = var.load_balancer[*]

    content {
      target_group_arn = load_balancer.value.target_group
      container_name   = coalesce(load_balancer.value.container, local.apps[0])
      container_port   = coalesce(load_balancer.value.port, local.port)
    }
  }

  depends_on = [aws_iam_role_policy.login, module.execution]
}
