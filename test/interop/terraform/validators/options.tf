# The modules and settings that the guide and the examples leave out. Validators skip much of what depends on an unknown value.
locals {
  cluster = "arn:aws:ecs:us-west-2:123456789012:cluster/prod"
  subnets = ["subnet-0a", "subnet-0b", "subnet-0c"]
  mesh = {
    server_addr      = "https://server.lictor.internal:8501"
    server_id        = "lictor"
    consul_ecs_image = "consul-ecs:1"
    https_ca_secret  = "arn:aws:secretsmanager:us-west-2:123456789012:secret:ca"
  }
}

module "control_plane" {
  source           = "../control-plane"
  cluster          = local.cluster
  vpc              = "vpc-0a"
  subnets          = local.subnets
  assign_public_ip = true
  load_balancer    = { clients = ["10.0.0.0/8"] }
}

module "edge" {
  source           = "../gateway"
  kind             = "api-gateway"
  family           = "edge"
  mesh             = local.mesh
  cluster          = local.cluster
  subnets          = local.subnets
  security_groups  = ["sg-0a"]
  assign_public_ip = true
  load_balancer = {
    vpc       = "vpc-0a"
    subnets   = local.subnets
    clients   = ["0.0.0.0/0"]
    listeners = [{ port = 443, gateway_port = 8443 }]
  }
}

module "controller" {
  source           = "../controller"
  mesh             = local.mesh
  cluster          = local.cluster
  subnets          = local.subnets
  security_groups  = ["sg-0a"]
  assign_public_ip = true
}
