# A second cluster in the example's account, VPC and ECS cluster, with a gateway of the same name. It has two zones, and a separate controller.
resource "aws_acm_certificate" "second" {
  domain_name       = "lictor.example.com"
  validation_method = "DNS"
}

module "second" {
  source              = "../control-plane"
  name                = "second"
  cluster             = module.cluster.arn
  controller_clusters = []
  vpc                 = local.vpc
  subnets             = [for id in local.subnets : id if index(sort(local.subnets), id) < 2]
  agent_clients       = ["10.1.0.0/16"]
  load_balancer       = { clients = ["10.0.0.0/8"], certificate = aws_acm_certificate.second.arn }
  consul_image        = "consul:1"
  consul_ecs_image    = "${local.images}/consul-ecs:${var.release}"
  deletion_protection = false
}

resource "aws_ecs_cluster" "second" {
  name = "second"
}

module "second_ingress" {
  source          = "../gateway"
  mesh            = module.second.mesh
  kind            = "ingress-gateway"
  family          = "front"
  cluster         = aws_ecs_cluster.second.arn
  subnets         = local.subnets
  security_groups = module.services.security_groups
}

module "controller" {
  source          = "../controller"
  mesh            = module.second.mesh
  roles           = { (aws_iam_role.stock.arn) = ["stock"] }
  token_secret    = module.second.management_token_secret
  cluster         = aws_ecs_cluster.second.arn
  subnets         = local.subnets
  security_groups = module.services.security_groups
}
