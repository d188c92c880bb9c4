# A role that a service already has, beside the example.
resource "aws_iam_role" "stock" {
  name = "stock"
  path = "/lictor/"
  tags = { "consul.hashicorp.com.service-name" = "stock" }
  assume_role_policy = jsonencode({
    Version   = "2012-10-17"
    Statement = [{ Effect = "Allow", Principal = { Service = "ecs-tasks.amazonaws.com" }, Action = "sts:AssumeRole" }]
  })
}

# Gateways of all kinds: with a load balancer of its own, with a target group that exists, and without.
resource "aws_lb_target_group" "front" {
  name        = "front"
  port        = 8080
  protocol    = "HTTP"
  target_type = "ip"
  vpc_id      = local.vpc
}

module "gateway" {
  source           = "../gateway"
  for_each         = { api = { port = 443, gateway_port = 8443 }, mesh = { port = 8443 } }
  mesh             = module.control_plane.mesh
  kind             = "${each.key}-gateway"
  family           = "${each.key}-gateway"
  cluster          = module.cluster.arn
  check_cluster    = true
  vpc              = local.vpc
  subnets          = local.subnets
  security_groups  = module.services.security_groups
  assign_public_ip = true
  load_balancer    = { vpc = local.vpc, subnets = local.subnets, clients = ["0.0.0.0/0"], listeners = [each.value] }
}

module "ingress" {
  source          = "../gateway"
  mesh            = module.control_plane.mesh
  kind            = "ingress-gateway"
  family          = "front"
  cluster         = module.cluster.arn
  subnets         = local.subnets
  security_groups = module.services.security_groups
  target_groups   = [{ target_group = aws_lb_target_group.front.arn, port = 8080 }]
}

module "terminating" {
  source          = "../gateway"
  mesh            = module.control_plane.mesh
  kind            = "terminating-gateway"
  family          = "out"
  wan_address     = { address = "203.0.113.7" }
  cluster         = module.cluster.arn
  subnets         = local.subnets
  security_groups = module.services.security_groups
}
