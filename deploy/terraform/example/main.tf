# Three servers, and web, which calls api, in the default VPC. Change the region, or put a VPC of your own into the locals.
locals {
  region  = "us-west-2"
  vpc     = data.aws_vpc.default.id
  network = data.aws_vpc.default.cidr_block
  subnets = data.aws_subnets.default.ids
  account = data.aws_caller_identity.current.account_id
  images  = "${local.account}.dkr.ecr.${local.region}.${data.aws_partition.current.dns_suffix}"
  secrets = "arn:${data.aws_partition.current.partition}:secretsmanager:${local.region}:${local.account}:secret:"
}

provider "aws" {
  region = local.region
}

data "aws_partition" "current" {}
data "aws_caller_identity" "current" {}

data "aws_vpc" "default" {
  default = true
}

data "aws_subnets" "default" {
  filter {
    name   = "default-for-az"
    values = ["true"]
  }
}

resource "aws_ecs_cluster" "prod" {
  name = "prod"
}

module "servers" {
  source                 = "../servers"
  cluster                = aws_ecs_cluster.prod.arn
  vpc                    = local.vpc
  subnets                = local.subnets
  clients                = [local.network]
  assign_public_ip       = true # the default VPC has no other way out
  consul_image           = "${local.images}/consul:0.2.0"
  consul_ecs_image       = "${local.images}/consul-ecs:0.2.0"
  create_execution_roles = true
  cloudwatch_logs        = true
  secrets = {
    ca_cert          = "${local.secrets}consul-ca-cert"
    server_cert      = "${local.secrets}consul-server-cert"
    server_key       = "${local.secrets}consul-server-key"
    gossip_key       = "${local.secrets}consul-gossip-key"
    management_token = "${local.secrets}consul-management-token"
  }
}

module "controller" {
  source           = "../controller"
  mesh             = module.servers.mesh
  token_secret     = "${local.secrets}consul-management-token"
  cluster          = aws_ecs_cluster.prod.arn
  subnets          = local.subnets
  security_groups  = [aws_security_group.tasks.id]
  assign_public_ip = true
}

# Tasks reach each other's proxies.
resource "aws_security_group" "tasks" {
  name   = "consul-tasks"
  vpc_id = local.vpc
}

resource "aws_vpc_security_group_ingress_rule" "proxies" {
  security_group_id            = aws_security_group.tasks.id
  referenced_security_group_id = aws_security_group.tasks.id
  from_port                    = 20000
  to_port                      = 20000
  ip_protocol                  = "tcp"
}

# You call web from the VPC.
resource "aws_vpc_security_group_ingress_rule" "callers" {
  security_group_id = aws_security_group.tasks.id
  cidr_ipv4         = local.network
  from_port         = 9090
  to_port           = 9090
  ip_protocol       = "tcp"
}

resource "aws_vpc_security_group_egress_rule" "all" {
  security_group_id = aws_security_group.tasks.id
  cidr_ipv4         = "0.0.0.0/0"
  ip_protocol       = "-1"
}

module "service" {
  for_each         = { api = [], web = ["api:1234"] }
  source           = "../task"
  mesh             = module.servers.mesh
  family           = each.key
  upstreams        = each.value
  cluster          = aws_ecs_cluster.prod.arn
  subnets          = local.subnets
  security_groups  = [aws_security_group.tasks.id]
  assign_public_ip = true
  containers = [{
    name         = each.key
    image        = "${local.images}/lictor:0.2.0"
    essential    = true
    portMappings = [{ containerPort = 9090 }]
    entryPoint   = ["lictor", "demo-service"]
    command      = ["-name", each.key, "-upstream", "api=127.0.0.1:1234", "0.0.0.0:9090"]
  }]
}

output "address" {
  description = "Where the servers are, for CONSUL_HTTP_ADDR."
  value       = module.servers.address
}
