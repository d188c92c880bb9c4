# What the selected checks need beside the example, into whose copy the test puts this file. They create their ECS services themselves.
variable "acceptance" {
  description = "The type request of account_test.go."
  type = object({
    mesh_services = set(string)
    targets       = map(object({ port = number, drain_seconds = number, shifted_by = string }))
    gateway       = bool
  })
}

locals {
  check_mesh     = module.control_plane.mesh
  check_clusters = [{ arn = module.cluster.arn }, { arn = aws_ecs_cluster.journey.arn }] # overrides controller_clusters
  check_groups = merge([
    for name, target in var.acceptance.targets : { for i in range(target.shifted_by == "" ? 1 : 2) : "${name}-${i}" => target }
  ]...)
}

resource "aws_security_group" "checks" {
  name_prefix = "${var.name}-checks-"
  description = "The tasks and the load balancer of the checks"
  vpc_id      = local.vpc
}

# The sidecar's port is left to the module's group.
resource "aws_vpc_security_group_ingress_rule" "checks" {
  for_each                     = { application = [9090, 9090], listeners = [8000, 8099] }
  description                  = each.key
  security_group_id            = aws_security_group.checks.id
  referenced_security_group_id = aws_security_group.checks.id
  from_port                    = each.value[0]
  to_port                      = each.value[1]
  ip_protocol                  = "tcp"
}

resource "aws_vpc_security_group_egress_rule" "checks" {
  description       = "Registries, AWS and each other"
  security_group_id = aws_security_group.checks.id
  cidr_ipv4         = "0.0.0.0/0"
  ip_protocol       = "-1"
}

resource "aws_iam_role" "check" {
  for_each             = var.acceptance.mesh_services
  name_prefix          = "${var.name}-check-"
  permissions_boundary = var.permissions_boundary
  tags                 = { "lictor.cluster" = var.name, "consul.hashicorp.com.service-name" = each.key }

  assume_role_policy = jsonencode({
    Version   = "2012-10-17"
    Statement = [{ Effect = "Allow", Principal = { Service = "ecs-tasks.amazonaws.com" }, Action = "sts:AssumeRole" }]
  })
}

resource "aws_iam_role_policy" "check" {
  for_each = var.acceptance.mesh_services
  name     = "check"
  role     = aws_iam_role.check[each.key].id

  policy = jsonencode({
    Version = "2012-10-17"
    Statement = concat(
      [{ Effect = "Allow", Action = "iam:GetRole", Resource = aws_iam_role.check[each.key].arn }],
      [for exec in [{ Effect = "Allow", Action = "ssmmessages:*", Resource = "*" }] : exec if each.key == "caller"],
    )
  })
}

module "check_execution" {
  source               = "../execution"
  name                 = "${var.name}-check"
  secrets              = [local.check_mesh.https_ca_secret]
  permissions_boundary = var.permissions_boundary
}

resource "aws_ecs_cluster" "journey" {
  name = "${var.name}-journey"
}

# The journey adds the inbound rules. Some name the group of the checks, which can be deleted only after this one.
resource "aws_security_group" "journey" {
  name_prefix = "${var.name}-journey-"
  description = "The services that move into the mesh"
  vpc_id      = aws_security_group.checks.vpc_id
}

resource "aws_vpc_security_group_egress_rule" "journey" {
  description       = "Registries, AWS and each other"
  security_group_id = aws_security_group.journey.id
  cidr_ipv4         = "0.0.0.0/0"
  ip_protocol       = "-1"
}

# The import's shared.sh adds the policy that the sidecar needs.
resource "aws_iam_role" "journey" {
  name_prefix           = "${var.name}-journey-"
  permissions_boundary  = var.permissions_boundary
  assume_role_policy    = aws_iam_role.check["caller"].assume_role_policy
  force_detach_policies = true
}

resource "aws_iam_role_policy_attachment" "journey" {
  role       = aws_iam_role.journey.name
  policy_arn = "arn:${data.aws_partition.current.partition}:iam::aws:policy/service-role/AmazonECSTaskExecutionRolePolicy"
}

resource "aws_lb" "checks" {
  count                      = length(var.acceptance.targets) > 0 ? 1 : 0
  name                       = var.name
  internal                   = true
  subnets                    = local.subnets
  security_groups            = [aws_security_group.checks.id]
  drop_invalid_header_fields = true
}

resource "aws_lb_target_group" "check" {
  for_each             = local.check_groups
  name_prefix          = "check-"
  vpc_id               = local.vpc
  port                 = 9090
  protocol             = "HTTP"
  target_type          = "ip"
  deregistration_delay = each.value.drain_seconds

  health_check {
    path                = "/health"
    interval            = 10
    healthy_threshold   = 2
    unhealthy_threshold = 10
  }
}

resource "aws_lb_listener" "check" {
  for_each          = var.acceptance.targets
  load_balancer_arn = aws_lb.checks[0].arn
  port              = each.value.port
  protocol          = "HTTP"

  # ECS shifts between two groups that the listener has, and CodeDeploy adds the second one itself.
  default_action {
    type = "forward"

    forward {
      dynamic "target_group" {
        for_each = range(each.value.shifted_by == "ECS" ? 2 : 1)

        content {
          arn    = aws_lb_target_group.check["${each.key}-${target_group.value}"].arn
          weight = target_group.value == 0 ? 100 : 0
        }
      }
    }
  }

  lifecycle {
    ignore_changes = [default_action]
  }
}

# ECS and CodeDeploy change the listeners with it.
resource "aws_iam_role" "shift" {
  name_prefix          = "${var.name}-shift-"
  permissions_boundary = var.permissions_boundary

  assume_role_policy = jsonencode({
    Version = "2012-10-17"
    Statement = [{
      Effect = "Allow", Principal = { Service = ["ecs.amazonaws.com", "codedeploy.amazonaws.com"] }, Action = "sts:AssumeRole"
    }]
  })
}

resource "aws_iam_role_policy_attachment" "shift" {
  for_each   = toset(["AmazonECSInfrastructureRolePolicyForLoadBalancers", "AWSCodeDeployRoleForECS"])
  role       = aws_iam_role.shift.name
  policy_arn = "arn:${data.aws_partition.current.partition}:iam::aws:policy/${each.key}"
}

resource "aws_codedeploy_app" "checks" {
  count            = contains(values(var.acceptance.targets)[*].shifted_by, "CodeDeploy") ? 1 : 0
  name             = var.name
  compute_platform = "ECS"
}

resource "aws_service_discovery_http_namespace" "checks" {
  name = "${var.name}-connect"
}

resource "aws_service_discovery_private_dns_namespace" "checks" {
  name = "${var.name}-checks.internal"
  vpc  = local.vpc
}

resource "aws_service_discovery_service" "check" {
  name          = "check"
  force_destroy = true

  dns_config {
    namespace_id = aws_service_discovery_private_dns_namespace.checks.id

    dns_records {
      type = "A"
      ttl  = 10
    }
  }

  health_check_custom_config {
    failure_threshold = 1 # without it the provider omits the block
  }
}

# For the servers of control-plane.yaml.
resource "aws_ecs_cluster" "stacks" {
  name = "${var.name}-cfn"
}

module "check_gateway" {
  count            = var.acceptance.gateway ? 1 : 0
  source           = "../gateway"
  kind             = "api-gateway"
  family           = "${var.name}-gateway"
  desired_count    = 1
  mesh             = module.control_plane.mesh
  cluster          = module.cluster.arn
  subnets          = local.subnets
  security_groups  = module.services.security_groups
  assign_public_ip = local.assign_public_ip
  load_balancer = {
    vpc       = local.vpc
    subnets   = local.subnets
    internal  = true
    clients   = [data.aws_vpc.selected.cidr_block]
    listeners = [{ port = 8443 }]
  }
}

output "acceptance" {
  description = "Fields of the type infrastructure of account_test.go."
  value = {
    ServerFlags = [
      "-server-addr=${local.check_mesh.server_addr}", "-server-id=${local.check_mesh.server_id}",
      "-https-ca-secret=${local.check_mesh.https_ca_secret}", "-consul-ecs-image=${local.check_mesh.consul_ecs_image}",
    ]
    Image          = "${local.images}/${var.image_prefix}consul:${var.release}"
    SidecarImage   = local.check_mesh.consul_ecs_image
    VPC            = local.vpc
    Subnets        = local.subnets
    PublicIP       = local.assign_public_ip
    MeshGroup      = local.check_mesh.task_security_group
    CheckGroup     = aws_security_group.checks.id
    Roles          = { for name, role in aws_iam_role.check : name => role.arn }
    ExecutionRole  = module.check_execution.role
    Boundary       = var.permissions_boundary
    LogGroup       = local.check_mesh.log_group
    Namespace      = aws_service_discovery_http_namespace.checks.arn
    ShiftRole      = aws_iam_role.shift.arn
    Registry       = aws_service_discovery_service.check.arn
    GatewayService = "${var.name}-gateway"
    StackCluster   = aws_ecs_cluster.stacks.arn
    JourneyGroup   = aws_security_group.journey.id
    JourneyRole    = aws_iam_role.journey.arn
    Targets = { for name, target in var.acceptance.targets : name => {
      URL      = "http://${aws_lb.checks[0].dns_name}:${target.port}/"
      Listener = aws_lb_listener.check[name].arn
      Groups   = [for i in range(target.shifted_by == "" ? 1 : 2) : aws_lb_target_group.check["${name}-${i}"].arn]
    } }
  }
}
