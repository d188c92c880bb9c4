# A team's stack with the guide's changes, and with each kind of role that docs/ecs/terraform.md describes. team.py adds the guide's blocks.
provider "aws" {
  skip_metadata_api_check = true
}

resource "aws_vpc" "main" {
  cidr_block           = "10.20.0.0/16"
  enable_dns_hostnames = true
}

resource "aws_subnet" "private" {
  count             = 3
  vpc_id            = aws_vpc.main.id
  availability_zone = "us-west-2${["a", "b", "c"][count.index]}"
  cidr_block        = cidrsubnet(aws_vpc.main.cidr_block, 8, count.index)
}

resource "aws_ecs_cluster" "prod" {
  name = "prod"
}

resource "aws_service_discovery_private_dns_namespace" "shop" {
  name = "shop.internal"
  vpc  = aws_vpc.main.id
}

# The first plan does not know the images.
resource "aws_ecr_repository" "shop" {
  name = "shop"
}

locals {
  worker = [{ name = "app", image = aws_ecr_repository.shop.repository_url, healthCheck = { command = ["CMD", "true"] } }]
  server = [merge(local.worker[0], { portMappings = [{ containerPort = 8080 }] })]

  services = merge(local.new_services, {
    web     = { container_definitions = local.server, iam_roles = { task = aws_iam_role.web.arn }, load_balancer_port = 20080 }
    api     = { container_definitions = local.server, iam_roles = {} }
    stock   = { container_definitions = local.server, iam_roles = {} }
    worker  = { container_definitions = local.worker, iam_roles = {} }
    reports = { container_definitions = local.server, iam_roles = { task = aws_iam_role.reports.arn } }
  })

  definitions = merge(local.new_definitions, {
    web     = { task = aws_iam_role.web.arn, execution = aws_iam_role.execution.arn }
    api     = { task = aws_iam_role.api.arn, execution = aws_iam_role.managed.arn }
    stock   = { task = aws_iam_role.stock.arn, execution = aws_iam_role.stock.arn }
    worker  = { task = aws_iam_role.worker.arn, execution = aws_iam_role.worker.arn }
    reports = { task = aws_iam_role.reports.arn, execution = aws_iam_role.reports.arn }
  })

  new_services    = {}
  new_definitions = {}
}

resource "aws_ecs_task_definition" "service" {
  for_each              = local.definitions
  family                = each.key
  container_definitions = module.mesh.services[each.key].container_definitions
  task_role_arn         = each.value.task
  execution_role_arn    = each.value.execution
  network_mode          = "awsvpc"
  memory                = 512
  skip_destroy          = true
}

# terraform-aws-modules/ecs needs the keys of the map while it plans, although the image is unknown.
module "cart" {
  source        = "../modules/sidecar"
  mesh          = merge(module.control_plane.mesh, { sidecar_log_group = module.control_plane.mesh.log_group })
  service       = "cart"
  rollback      = true
  container_map = { app = local.server[0] }
}

resource "terraform_data" "cart" {
  for_each = { for name, c in module.cart.container_map : name => c if try(c.create_cloudwatch_log_group, true) }
}
