# With cloudwatch_logs, servers write their log there, and the tasks of the output mesh theirs. It exists without that too, so
# that switching it off deletes no logs.
#trivy:ignore:AWS-0017 CloudWatch Logs encrypts logs with its own keys.
resource "aws_cloudwatch_log_group" "consul" {
  #checkov:skip=CKV_AWS_158:CloudWatch Logs encrypts logs with its own keys.
  #checkov:skip=CKV_AWS_338:log_days sets the retention.
  name              = local.log_group
  retention_in_days = var.log_days

  # A group without this tag is from the release in which servers always used awslogs. It never gets the tag: see local.logs.
  tags = { "lictor:logs" = "optional" }

  lifecycle {
    ignore_changes = [tags["lictor:logs"]]
  }
}

resource "aws_service_discovery_private_dns_namespace" "consul" {
  name = var.domain
  vpc  = var.vpc
}

resource "aws_service_discovery_service" "server" {
  name = "server"

  dns_config {
    namespace_id   = aws_service_discovery_private_dns_namespace.consul.id
    routing_policy = "MULTIVALUE"

    dns_records {
      ttl  = 10
      type = "A"
    }
  }

  # Deprecated, but without an argument the provider leaves the block out, and then replaces the service each time.
  health_check_custom_config {
    failure_threshold = 1
  }
}

#trivy:ignore:AWS-0099 A new description would replace the groups that exist.
resource "aws_security_group" "server" {
  #checkov:skip=CKV_AWS_23:A new description would replace the groups that exist.
  name_prefix = "${var.name}-"
  vpc_id      = var.vpc
}

locals {
  ports = { server = [8300, "tcp"], gossip = [8301, "tcp"], gossip_udp = [8301, "udp"], https = [8501, "tcp"], grpc = [8503, "tcp"] }
  open  = { for pair in setproduct(keys(local.ports), var.clients) : "${pair[0]} ${pair[1]}" => { port = local.ports[pair[0]], from = pair[1] } }
}

#trivy:ignore:AWS-0124 An upgrade of this older module changes no rule that exists.
resource "aws_vpc_security_group_ingress_rule" "clients" {
  #checkov:skip=CKV_AWS_23:An upgrade of this older module changes no rule that exists.
  for_each          = local.open
  security_group_id = aws_security_group.server.id
  cidr_ipv4         = each.value.from
  from_port         = each.value.port[0]
  to_port           = each.value.port[0]
  ip_protocol       = each.value.port[1]
}

# The servers reach each other and their disks.
#trivy:ignore:AWS-0124 An upgrade of this older module changes no rule that exists.
resource "aws_vpc_security_group_ingress_rule" "servers" {
  #checkov:skip=CKV_AWS_23:An upgrade of this older module changes no rule that exists.
  security_group_id            = aws_security_group.server.id
  referenced_security_group_id = aws_security_group.server.id
  ip_protocol                  = "-1"
}

#trivy:ignore:AWS-0104 The module cannot know the addresses of AWS's APIs, registries, identity providers and peers.
#trivy:ignore:AWS-0124 An upgrade of this older module changes no rule that exists.
resource "aws_vpc_security_group_egress_rule" "all" {
  #checkov:skip=CKV_AWS_23:An upgrade of this older module changes no rule that exists.
  security_group_id = aws_security_group.server.id
  cidr_ipv4         = "0.0.0.0/0"
  ip_protocol       = "-1"
}

resource "aws_efs_file_system" "data" {
  #checkov:skip=CKV_AWS_184:Another key would replace the file system, and lose its data.
  encrypted = true

  tags = {
    Name = "${var.name}s"
  }
}

# A mount target keeps the subnet that it was created in. EC2 lists subnets in any order, and a replacement would cut running
# servers off from their data. Keys by subnet would need a moved block for each user's order.
resource "aws_efs_mount_target" "data" {
  count           = length(var.subnets)
  file_system_id  = aws_efs_file_system.data.id
  subnet_id       = var.subnets[count.index]
  security_groups = [aws_security_group.server.id]

  lifecycle {
    ignore_changes = [subnet_id]
  }
}

# The image runs consul as this user.
resource "aws_efs_access_point" "data" {
  count          = var.servers
  file_system_id = aws_efs_file_system.data.id

  posix_user {
    uid = 65532
    gid = 65532
  }

  root_directory {
    path = "/server-${count.index + 1}"

    creation_info {
      owner_uid   = 65532
      owner_gid   = 65532
      permissions = "0700"
    }
  }
}

resource "aws_ecs_task_definition" "server" {
  count                    = var.servers
  family                   = "${var.name}-${count.index + 1}"
  container_definitions    = jsonencode([local.containers[count.index]])
  execution_role_arn       = local.create_roles ? module.execution[0].role : var.execution_role
  task_role_arn            = one(aws_iam_role.server[*].arn)
  network_mode             = "awsvpc"
  requires_compatibilities = ["FARGATE"]
  cpu                      = var.cpu
  memory                   = var.memory

  volume {
    name = "data"

    efs_volume_configuration {
      file_system_id     = aws_efs_file_system.data.id
      transit_encryption = "ENABLED"

      authorization_config {
        access_point_id = aws_efs_access_point.data[count.index].id
      }
    }
  }

  dynamic "volume" {
    for_each = aws_efs_access_point.shared

    content {
      name = "shared"

      efs_volume_configuration {
        file_system_id     = aws_efs_file_system.data.id
        transit_encryption = "ENABLED"

        authorization_config {
          access_point_id = volume.value.id
        }
      }
    }
  }

  lifecycle {
    precondition {
      condition     = local.managed || var.secrets != null && var.extra_config == null && var.restore_from == null && var.generation == 1 && length(var.alarm_actions) == 0 && var.backup_kms_key == null && !var.audit_reads
      error_message = "Set managed = true to omit secrets, or to use extra_config, restore_from, generation, alarm_actions, backup_kms_key or audit_reads: see docs/older/servers-module.md."
    }

    precondition {
      condition     = local.managed || try(var.secrets.server_cert != null && var.secrets.server_key != null, true)
      error_message = "Only managed servers sign their certificates with ca_key: set managed = true, or add server_cert and server_key to the secrets."
    }

    precondition {
      condition     = !local.managed || length([for arn in local.own_arns : arn if !can(regex("^arn:[a-z-]+:secretsmanager:[^:]+:[^:]+:secret:[^:]+$", arn))]) == 0
      error_message = "With managed servers, each entry in secrets must be the ARN of a whole Secrets Manager secret, not an SSM parameter or a JSON key."
    }

    precondition {
      condition     = var.secrets != null || var.execution_role == null || var.create_execution_roles != null
      error_message = "With execution_role, set create_execution_roles = false."
    }
  }
}

module "execution" {
  count                = local.create_roles ? 1 : 0
  source               = "../execution"
  name                 = var.name
  secrets              = [for arn in local.own_arns : arn if !local.managed]
  permissions_boundary = var.permissions_boundary
}

# One service a server. The new task of a managed server starts beside the old one, in deployments and in Fargate's
# maintenance, and waits for its turn to take the data over. Other servers must never have two tasks.
resource "aws_ecs_service" "server" {
  count                              = var.servers
  name                               = "${var.name}-${count.index + 1}"
  cluster                            = var.cluster
  task_definition                    = aws_ecs_task_definition.server[count.index].arn
  desired_count                      = 1
  launch_type                        = "FARGATE"
  deployment_minimum_healthy_percent = local.managed ? 100 : 0
  deployment_maximum_percent         = local.managed ? 200 : 100
  enable_execute_command             = local.managed && var.session_manager
  wait_for_steady_state              = local.managed

  dynamic "deployment_circuit_breaker" {
    for_each = aws_iam_role.server

    content {
      enable   = true
      rollback = true
    }
  }

  network_configuration {
    subnets          = [aws_efs_mount_target.data[count.index % length(var.subnets)].subnet_id]
    security_groups  = [aws_security_group.server.id]
    assign_public_ip = var.assign_public_ip
  }

  service_registries {
    registry_arn = aws_service_discovery_service.server.arn
  }

  lifecycle {
    precondition {
      condition     = sort(aws_efs_mount_target.data[*].subnet_id) == sort(var.subnets)
      error_message = "The mount targets would be in ${join(", ", aws_efs_mount_target.data[*].subnet_id)}, which differs from subnets. Each keeps its subnet, since servers use it. List subnets in that order, and add or remove only at the end. To move mount target N, put the new subnet in its place and apply with -replace='module.NAME.aws_efs_mount_target.data[N]'."
    }
  }

  depends_on = [
    aws_efs_mount_target.data, aws_cloudwatch_log_group.consul, module.execution, aws_iam_role_policy.server,
    aws_s3_bucket_server_side_encryption_configuration.backups, aws_s3_bucket_public_access_block.backups,
    aws_vpc_security_group_ingress_rule.servers, aws_vpc_security_group_egress_rule.all,
  ]
}
